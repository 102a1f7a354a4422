"""Writes a wheel that installs this checkout in editable mode into the given directory.

`pip install --editable .` has the same result, but first installs the build backend into a temporary environment. That takes longer than
installing all runtime dependencies.
"""

from __future__ import annotations

import sys
import tomllib
import zipfile
from pathlib import Path


def write_wheel(checkout: Path, directory: Path) -> None:
    project = tomllib.loads((checkout / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    release = f"{project['name']}-{project['version']}"
    info = f"{release}.dist-info"
    entry_points = {"console_scripts": project["scripts"], **project["entry-points"]}
    files = {
        f"_{project['name']}.pth": [str(checkout)],
        f"{info}/METADATA": [
            "Metadata-Version: 2.1",
            f"Name: {project['name']}",
            f"Version: {project['version']}",
            f"Requires-Python: {project['requires-python']}",
            *(f"Requires-Dist: {requirement}" for requirement in project["dependencies"]),
        ],
        f"{info}/WHEEL": ["Wheel-Version: 1.0", "Generator: editable_wheel.py", "Root-Is-Purelib: true", "Tag: py3-none-any"],
        f"{info}/entry_points.txt": [
            line for group, names in entry_points.items() for line in (f"[{group}]", *(f"{name} = {names[name]}" for name in names))
        ],
    }
    files[f"{info}/RECORD"] = [f"{name},," for name in (*files, f"{info}/RECORD")]
    path = directory / f"{release}-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        for name, lines in files.items():
            wheel.writestr(name, "".join(f"{line}\n" for line in lines))


if __name__ == "__main__":
    write_wheel(Path(__file__).resolve().parent.parent, Path(sys.argv[1]))
