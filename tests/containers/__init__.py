"""Tests on a real container engine, which `make test-containers` runs. Start with `conftest.py`, which builds the image."""
