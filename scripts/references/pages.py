"""The generated pages, each with the function that returns its current text."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from raftkafka.cli.rules import rules_document
from raftkafka.testing.http_api import openapi
from scripts.references import chaos_toml, commands, kafka_tools, protocol_table, testing_api

DOCS = Path(__file__).parents[2] / "docs"
FOLDER = DOCS / "reference"

PAGES: dict[Path, Callable[[], str]] = {
    FOLDER / "commands.md": commands.page,
    FOLDER / "tool-options.md": kafka_tools.page,
    FOLDER / "testing-api.md": testing_api.page,
    FOLDER / "chaos-toml.md": lambda: chaos_toml.with_current_keys((FOLDER / "chaos-toml.md").read_text(encoding="utf-8")),
    FOLDER / "protocol.md": lambda: protocol_table.with_current_table((FOLDER / "protocol.md").read_text(encoding="utf-8")),
    DOCS / "learn" / "rules.md": rules_document,
    DOCS / "testing" / "openapi.json": openapi.document_text,
}
