"""Derives the manual's navigation from docs/README.md, which is the only list of the pages.

Each `##` heading there begins a section, and each link in the section adds a page to it. A page that is not listed fails the build.
"""

from __future__ import annotations

import posixpath
import re
import shutil
from pathlib import Path

from sphinx.application import Sphinx
from sphinx.util import logging

CONTENTS = "docs/README"
_PAGE_LINK = re.compile(r"\]\(([^):#\s]+)\.md\)")

logger = logging.getLogger(__name__)


def setup(app: Sphinx) -> None:
    app.connect("source-read", _add_navigation)
    app.connect("build-finished", _write_index_page)


def sections_of(contents: str) -> dict[str, list[str]]:
    """Returns the pages under each heading, as paths from the root without `.md`. Only the first link to a page counts."""
    sections: dict[str, list[str]] = {}
    listed = {"README", CONTENTS}
    for section in re.split(r"(?m)^## ", contents)[1:]:
        heading, _, body = section.partition("\n")
        sections[heading] = []
        for link in _PAGE_LINK.findall(body):
            page = posixpath.normpath(f"docs/{link}")
            if page not in listed:
                listed.add(page)
                sections[heading].append(page)
    return sections


def _add_navigation(app: Sphinx, page: str, source: list[str]) -> None:
    """Appends the navigation to the start page, where Sphinx expects it."""
    if page != app.config.root_doc:
        return
    sections = sections_of(Path(app.srcdir, f"{CONTENTS}.md").read_text(encoding="utf-8"))
    source[0] += _toctree(["Overview <self>", f"All pages <{CONTENTS}>"])
    for heading, pages in sections.items():
        source[0] += _toctree(pages, caption=heading)

    listed = {page, CONTENTS}.union(*sections.values())
    for forgotten in sorted(app.env.found_docs - listed):
        logger.warning("This page is missing from the navigation. Add a link to it to %s.md.", CONTENTS, location=forgotten)


def _toctree(entries: list[str], *, caption: str = "") -> str:
    options = [":hidden:", f":caption: {caption}"] if caption else [":hidden:"]
    return "\n".join(["", "```{toctree}", *options, "", *entries, "```", ""])


def _write_index_page(app: Sphinx, error: Exception | None) -> None:
    """Copies the start page to the name that web servers look for."""
    if error is None:
        shutil.copy(app.outdir / f"{app.config.root_doc}.html", app.outdir / "index.html")
