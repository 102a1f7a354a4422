"""Finds a solution that uses raftkafka's own code, which contains the answer to every lab.

The source is only read, so this also works in a browser. It finds imports, and the means of reaching a module without an import
statement. It does not find code that was copied.
"""

from __future__ import annotations

import ast
import re
import warnings
from collections.abc import Iterator, Mapping

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say
from raftkafka.teaching.labs.report import Report, paragraph

FLAGGED = "flagged"
_PRODUCT = re.compile(r"\braftkafka[./\\]\w|(?:^|[/\\])raftkafka[./\\]?$")
"""A module name or a path, as opposed to a sentence about the `raftkafka` command."""
_MODULES = frozenset({"raftkafka", "builtins", "__main__", "ctypes", "gc", "inspect", "pkgutil", "pydoc", "runpy", "site", "zipimport"})
"""The product, and the modules that load other modules or reach the grader's objects."""
_PARTLY_ALLOWED = ("sys", "importlib")
_LOADERS = frozenset({"__import__", "import_module", "exec", "eval"})
_INTERNALS = re.compile(
    r"__(?:builtins|closure|globals|self|subclasses|count_step)__|_getframe|_current_frames|f_(?:back|globals|builtins)"
)


def find_product_use(source: str) -> int | None:
    """Returns the number of the first line that uses raftkafka or hides which module it uses. Invalid Python has no such line."""
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(source)
    except (SyntaxError, ValueError, RecursionError, MemoryError):
        return None
    return min((node.lineno for node in _uses(tree)), default=None)


def with_product_use_flagged(report: Report, source: str, language: str) -> Report:
    """Returns the report for a source, or one with the status `flagged` if `find_product_use` finds a line in it."""
    line = find_product_use(source)
    if line is None:
        return report
    code = re.split(r"\r\n?|\n", source)[line - 1].strip()[:200]
    return flagged(report, say("labs.uses-product", language, line=line, code=code), language)


def flagged(report: Report, reason: str, language: str) -> Report:
    """Returns a report without points. It states the score of the checks, so that a lecturer who disagrees can restore it."""
    if report.case is not None:  # A single run has no score to withhold.
        reason = printable_lines(reason)
        return Report(lab=report.lab, status=FLAGGED, summary=reason, text=paragraph(reason), case=report.case)
    summary = printable_lines(f"{reason} {say('labs.flagged-score', language, score=report.score)}")
    text = f"{paragraph(summary)}\n\n{say('labs.score', language, score=0)}"
    return Report(lab=report.lab, status=FLAGGED, summary=summary, text=text)


def _uses(tree: ast.Module) -> Iterator[ast.stmt | ast.expr]:
    nodes = list(ast.walk(tree))
    imported = {node.asname or node.name: node.name for node in nodes if isinstance(node, ast.alias) and node.name in _PARTLY_ALLOWED}
    harmless = {part for node in nodes for part in _harmless_parts(node, imported)}
    own_names = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    for node in nodes:
        if not isinstance(node, ast.stmt | ast.expr) or node in harmless:
            continue
        match node:
            case ast.Import(names):
                is_use = any(_is_off_limits(each.name) for each in names)
            case ast.ImportFrom(module, names):
                is_use = any(_is_off_limits(f"{module}.{each.name}") or (each.name in _LOADERS and each.asname) for each in names)
            case ast.Constant(str(text)):
                is_use = bool(_PRODUCT.search(text) or _INTERNALS.fullmatch(text)) or text == "__import__"
            case ast.Constant(bytes(data)):
                is_use = _PRODUCT.search(data.decode("latin-1")) is not None
            case ast.Name(name, ast.Load()):
                is_use = name in imported or name in _LOADERS - own_names or _INTERNALS.fullmatch(name) is not None
            case ast.Attribute(_, name):
                is_use = name in ("sys", "__import__", "import_module") or _INTERNALS.fullmatch(name) is not None
            case _:
                is_use = False
        if is_use:
            yield node


def _harmless_parts(node: ast.AST, imported: Mapping[str, str]) -> Iterator[ast.AST]:
    """Yields the parts of a node that look like a use and are none, such as a docstring or the `sys` in `sys.stderr`."""
    match node:
        case ast.Expr(ast.Constant() as docstring):
            yield docstring
        case ast.Attribute(ast.Name(name) as owner, attribute) if name in imported and not _is_off_limits(f"{imported[name]}.{attribute}"):
            yield owner
        case ast.Call(ast.Name("__import__" | "import_module") | ast.Attribute(_, "import_module") as loader, [ast.Constant(str(module))]):
            if not _is_off_limits(module) and module not in _PARTLY_ALLOWED:
                yield loader


def _is_off_limits(name: str) -> bool:
    """Returns whether a dotted name is a use, whatever the code does with it."""
    package, _, rest = name.partition(".")
    if package == "importlib":
        return rest not in ("", "import_module")
    return package in _MODULES or (package == "sys" and rest in ("modules", "meta_path", "_getframe", "__dict__", "*"))
