"""Gives the manual a page for each source file and directory to which a Markdown page links.

On GitHub, a relative link such as `../raftkafka/raft/election.py#L20` opens the file at that line. The manual does not know the address of
the repository and must work offline, so it contains these files, with the same line anchors. A link may also name a function or a class,
as in `election.py#become_leader`: the manual then opens the line of its definition, and GitHub opens the top of the file. A link to a line
or a name that a file does not have fails the build. MyST checks all other links.
"""

from __future__ import annotations

import html
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from docutils import nodes
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_for_filename
from pygments.util import ClassNotFound
from sphinx.application import Sphinx
from sphinx.util import logging

from scripts.manual.definitions import line_of_definition

_SCHEME = "source"
"""Marks a link that MyST must leave alone, because it would drop the line anchor."""
_RELATIVE_LINK = re.compile(r"\]\((?P<path>[^):#\s]+)(?:#(?P<anchor>[^)\s]*))?\)")
_LINE_ANCHOR = re.compile(r"L(?P<first>[1-9]\d*)(?:-L(?P<last>[1-9]\d*))?")
_BUILD_PRODUCTS = {"__pycache__", "node_modules", "target", "reports"}

logger = logging.getLogger(__name__)


def setup(app: Sphinx) -> None:
    app.config.myst_url_schemes = ["http", "https", "mailto", _SCHEME]
    linked: set[Path] = set()
    app.connect("source-read", _mark_links)
    app.connect("doctree-read", lambda app, tree: linked.update(_resolve_links(app, tree)))
    app.connect("html-collect-pages", lambda app: _pages(app, linked))


def _mark_links(app: Sphinx, page: str, source: list[str]) -> None:
    """Replaces each link to a source file or a directory with a `source:` URL that has its path from the root."""
    root = Path(app.srcdir)

    def marked(link: re.Match[str]) -> str:
        target = Path(os.path.normpath((root / page).parent / unquote(link["path"])))
        if not target.is_relative_to(root) or not _has_source_page(app, target):
            return link[0]
        url = f"{_SCHEME}:{quote(target.relative_to(root).as_posix())}"
        if link["anchor"] is None:
            return f"]({url})"
        line = _line_of_anchor(target, link["anchor"])
        if line is None:
            logger.warning("%s has no line #%s.", link["path"], link["anchor"], location=page)
            return f"]({url})"
        return f"]({url}#L{line})"

    source[0] = _RELATIVE_LINK.sub(marked, source[0])


def _line_of_anchor(path: Path, anchor: str) -> int | None:
    """Returns the first line that an anchor such as `L20`, `L20-L30` or `become_leader` names, or None if the file lacks it."""
    if path.is_dir():
        return None
    lines = _LINE_ANCHOR.fullmatch(anchor)
    if lines is None:
        return line_of_definition(path, anchor)
    return int(lines["first"]) if int(lines["last"] or lines["first"]) <= _line_count(path) else None


def _resolve_links(app: Sphinx, tree: nodes.document) -> Iterator[Path]:
    """Points each `source:` URL at the page of its file, and yields the file."""
    for link in tree.findall(nodes.reference):
        scheme, _, target = link.get("refuri", "").partition(":")
        if scheme == _SCHEME:
            name, mark, anchor = target.partition("#")
            path = Path(app.srcdir, unquote(name))
            link["refuri"] = app.builder.get_relative_uri(app.env.docname, _page_of(app, path)) + mark + anchor
            link["internal"] = True
            yield path


def _pages(app: Sphinx, linked: set[Path]) -> Iterator[tuple[str, dict[str, Any], str]]:
    """Yields the name, the context and the template of a page for each linked path, and for everything in a linked directory."""
    waiting = sorted(linked)
    known = set(linked)
    while waiting:
        path = waiting.pop()
        if path.is_dir():
            entries = _entries_of(app, path)
            waiting += [entry for entry in entries if entry not in known]
            known.update(entries)
            content = _listing(app, path, entries)
        else:
            content = _numbered_lines(path)
        title = html.escape(path.relative_to(app.srcdir).as_posix())
        yield _page_of(app, path), {"title": title, "body": f"<h1>{title}</h1>\n{content}"}, "page.html"


def _has_source_page(app: Sphinx, path: Path) -> bool:
    """Whether a path is a directory or a text file, and neither a page of the manual nor a picture."""
    if path.is_dir():
        return True
    if not path.is_file() or path.suffix == ".svg" or app.env.path2doc(path) in app.env.found_docs:
        return False
    try:
        return "\0" not in path.read_text(encoding="utf-8")
    except UnicodeDecodeError:
        return False


def _page_of(app: Sphinx, path: Path) -> str:
    """Returns the name of a path's page. No part of it begins with a dot, because GitHub Pages leaves such files out."""
    parts = [re.sub(r"^\.", "dot-", part) for part in path.relative_to(app.srcdir).parts]
    return "/".join(["source", *parts])


def _line_count(path: Path) -> int:
    return len(path.read_bytes().splitlines())


def _entries_of(app: Sphinx, directory: Path) -> list[Path]:
    visible = [entry for entry in sorted(directory.iterdir()) if not entry.name.startswith(".") and entry.name not in _BUILD_PRODUCTS]
    return [entry for entry in visible if not entry.is_symlink() and _has_source_page(app, entry)]


def _listing(app: Sphinx, directory: Path, entries: list[Path]) -> str:
    items = []
    for entry in entries:
        url = app.builder.get_relative_uri(_page_of(app, directory), _page_of(app, entry))
        name = f"{entry.name}/" if entry.is_dir() else entry.name
        items.append(f'<li><a href="{html.escape(url)}">{html.escape(name)}</a></li>')
    return "\n".join(["<ul>", *items, "</ul>"])


def _numbered_lines(path: Path) -> str:
    """Returns a file as highlighted HTML, in which line 20 has the anchor `L20`."""
    try:
        lexer = get_lexer_for_filename(path.name, stripnl=False)
    except ClassNotFound:
        lexer = TextLexer(stripnl=False)
    formatter = HtmlFormatter(linenos="inline", linespans="L", cssclass="highlight source-file")
    return highlight(path.read_text(encoding="utf-8"), lexer, formatter).replace('<span id="L-', '<span id="L')
