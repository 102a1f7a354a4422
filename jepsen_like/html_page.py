"""The parts of the HTML reports. A page is self-contained, and every function escapes the text that it gets."""

from __future__ import annotations

import html
from collections.abc import Collection, Iterable, Sequence
from urllib.parse import quote

from raftkafka.base.printable import printable

_STYLE = """
body{font:15px/1.5 system-ui,sans-serif;color:#1c1c1c;background:#fff;max-width:1100px;margin:2rem auto;padding:0 1rem}
td,li,h2,pre{overflow-wrap:anywhere}
h1{font-size:1.6rem;margin:0}h2{font-size:1.2rem;margin:2rem 0 .5rem;border-bottom:1px solid #ddd}h3{font-size:1rem;margin:.6rem 0 .2rem}
.verdict{color:#fff;background:#57606a;border-radius:6px;padding:.6rem 1rem;font-size:1.1rem}
.passed{background:#1a7f37}.failed{background:#b3261e}.unknown{background:#8a6d00}
.finding{border-left:4px solid;padding:.1rem 1rem;margin:1rem 0}
.error{border-color:#b3261e;background:#fdf3f2}.warning{border-color:#8a6d00;background:#fdf9e8}
.allowed{border-color:#57606a;background:#f6f6f6}
table{border-collapse:collapse;margin:.4rem 0}td,th{padding:.15rem 1.2rem .15rem 0;text-align:left;vertical-align:top}th{white-space:nowrap}
.n{text-align:right;font-variant-numeric:tabular-nums}thead+tbody tr:nth-child(odd){background:#f6f6f6}
pre{background:#f6f6f6;padding:.7rem;white-space:pre-wrap;font-size:12.5px;line-height:1.4}.quiet{color:#666}
details{margin:.4rem 0}summary{cursor:pointer}svg{display:block;max-width:100%;height:auto}
"""


def page(title: str, parts: Iterable[str]) -> str:
    """Returns the document. Only `parts` is HTML already."""
    head = f'<meta charset=utf-8><meta name=viewport content="width=device-width"><title>{escaped(title)}</title><style>{_STYLE}</style>'
    return f"<!doctype html><html lang=en>{head}<body>{''.join(parts)}</body></html>\n"


def banner(status: str, label: str, reason: str) -> str:
    """Returns a verdict. It is green if `status` is "passed", red if "failed", yellow if "unknown", and otherwise grey."""
    return f'<p class="verdict {escaped(status)}"><b>{escaped(label)}.</b> {escaped(reason)}</p>'


def html_table(rows: Sequence[Sequence[object]], *, right: Collection[int] = ()) -> str:
    """Returns a table whose first row is the heading. The columns in `right` are right-aligned."""

    def row(tag: str, cells: Sequence[object]) -> str:
        return "<tr>" + "".join(f"<{tag}{' class=n' if column in right else ''}>{escaped(cell)}" for column, cell in enumerate(cells))

    return f"<table><thead>{row('th', rows[0])}<tbody>{''.join(row('td', each) for each in rows[1:])}</table>"


def labelled(lines: Iterable[tuple[str, str]]) -> str:
    return "<table>" + "".join(f"<tr><th>{escaped(label)}<td>{escaped(text)}" for label, text in lines) + "</table>"


def preformatted(lines: Iterable[str]) -> str:
    return "<pre>" + "\n".join(escaped(line) for each in lines for line in each.split("\n")) + "</pre>"


def file_links(names: Iterable[str]) -> str:
    return "<p>" + " · ".join(f'<a href="{quote(name)}">{escaped(name)}</a>' for name in names) + "</p>"


def escaped(text: object) -> str:
    return html.escape(printable(str(text)))
