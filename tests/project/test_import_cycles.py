"""No module of the product depends on itself. Imports inside functions and under `TYPE_CHECKING` count too."""

from __future__ import annotations

import ast
import graphlib
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = {"raftkafka": "raftkafka", "cluster": "raftkafka.cluster", "jepsen_like": "jepsen_like"}
"""The name under which each folder is imported. `cluster/` replaces the stub `raftkafka/cluster.py`."""


def product_sources() -> dict[str, str]:
    return {
        ".".join((package, *path.relative_to(ROOT / folder).with_suffix("").parts)).removesuffix(".__init__"): path.read_text()
        for folder, package in PACKAGES.items()
        for path in sorted((ROOT / folder).rglob("*.py"))
    }


def imported_modules(source: str, modules: Mapping[str, str]) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0 and node.module is not None, "this test does not follow relative imports"
            for alias in node.names:
                submodule = f"{node.module}.{alias.name}"
                yield submodule if submodule in modules else node.module


def find_cycle(sources: Mapping[str, str]) -> list[str]:
    graph = {name: sorted(set(imported_modules(source, sources)) - {name}) for name, source in sources.items()}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return []


@pytest.mark.slow
def test_product_has_no_import_cycle() -> None:
    sources = product_sources()
    assert {"raftkafka.broker.node", "raftkafka.cluster.layout", "jepsen_like.checker"} <= sources.keys()
    cycle = find_cycle(sources)
    assert not cycle, " imports ".join(cycle)


@pytest.mark.parametrize(
    "source", ["import p.a", "from p import a", "def f():\n from p.a import x", "if TYPE_CHECKING:\n from p.a import X"]
)
def test_cycle_is_found_in_every_form_of_import(source: str) -> None:
    assert set(find_cycle({"p": "", "p.a": "import p.b", "p.b": source})) == {"p.a", "p.b"}
