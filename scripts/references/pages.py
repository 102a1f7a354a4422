"""The generated pages, each with the function that returns its current text."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from scripts.references import chaos_toml, commands, kafka_tools, testing_api

FOLDER = Path(__file__).parents[2] / "docs" / "reference"

PAGES: dict[Path, Callable[[], str]] = {
    FOLDER / "commands.md": commands.page,
    FOLDER / "tool-options.md": kafka_tools.page,
    FOLDER / "testing-api.md": testing_api.page,
    FOLDER / "chaos-toml.md": lambda: chaos_toml.with_current_keys((FOLDER / "chaos-toml.md").read_text(encoding="utf-8")),
}
