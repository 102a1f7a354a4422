"""Tests of the rendered manual and of its reference pages."""
