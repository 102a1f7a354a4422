"""Writes the generated pages."""

from scripts.references.pages import PAGES

for path, render in PAGES.items():
    path.write_text(render(), encoding="utf-8")
