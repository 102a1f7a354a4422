"""Prints pip requirements that pin each runtime dependency to the lowest version that pyproject.toml allows."""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
for requirement in project["dependencies"]:
    found = re.match(r"([\w.-]+)(?:\[.*\])?>=([\w.]+)", requirement)
    if found is None:
        sys.exit(f"pyproject.toml declares no lowest version in {requirement!r}. Write it as NAME>=VERSION.")
    sys.stdout.write(f"{found[1]}=={found[2]}\n")
