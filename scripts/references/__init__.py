"""Generates reference pages from the code. `make references` writes them, and tests/manual/test_references.py checks that they are current.

The pages are committed, so that they can be read on GitHub. They must not depend on the machine, or on the version of Python or click.
`pages` lists them. The Makefile also runs the few generators that are in `tests/`, beside the tests of their pages.
"""
