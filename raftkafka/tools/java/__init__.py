"""Reproduces Java's error messages, number formats and hash order, so that scripts can parse the same output. Start with `errors`."""
