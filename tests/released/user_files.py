"""Packs the lessons, labs, solutions, plans, profiles and `chaos.toml` files of a release from the git history.

    .venv/bin/python -m tests.released.user_files 0.4.0 99e4e3bd

The result is `VERSION/user-files.tar.xz`, with one folder for each kind of file. The files are packed so that a developer does not update
them along with the product: they stand for the copies that users have made.
"""

from __future__ import annotations

import io
import json
import re
import subprocess
import sys
import tarfile
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).parent
ARCHIVE_NAME = "user-files.tar.xz"

COPIED = (
    ("lessons", "raftkafka/teaching/lessons", "*.txt"),
    ("labs", "raftkafka/teaching/labs/builtin", "*/*"),
    ("solutions", "tests/labs/projects/solutions", "*.py"),
    ("solutions", "tests/teaching/labs/projects/solutions", "*.py"),
    ("profiles", "configs/simulation", "*.toml"),
    ("simulator-plans", "raftkafka/simulation/counterexamples", "*.txt"),
    ("simulator-plans", "tests/simulation/counterexamples", "*.txt"),
    ("chaos", "tests/applications", "*/*.toml"),
    ("chaos", "tests/jepsen_like/buggy_services", "*/*.toml"),
    ("chaos", "examples", "**/chaos*.toml"),
    ("chaos", "examples", "*/*.jsonl"),
)
"""The folder in the archive, the folder in the release, and the files to copy. A folder that has moved is listed under each name."""

EVALUATED = (
    ("solutions/{}.py", "tests/labs/solutions.py", "from tests.labs.solutions import CORRECT as texts"),
    ("solutions/{}.py", "tests/teaching/labs/solutions.py", "from tests.teaching.labs.solutions import CORRECT as texts"),
    (
        "real-plans/{}.plan",
        "cluster/faults/scenarios.py",
        "from raftkafka.cluster.faults.scenarios import SCENARIOS; texts = {name: each.plan for name, each in SCENARIOS.items()}",
    ),
)
"""Files that a release has as strings: their path in the archive, the module that has them, and code that sets `texts`."""

_DOCUMENTED_PLAN = re.compile(r"(?:^ {4}\d+ ms \+\d+ .*\n)+", re.MULTILINE)
_EXPLANATION = re.compile(r" {3,}\w.*")


def pack(version: str, commit: str) -> None:
    """Writes the archive of a release."""
    source = subprocess.run(["git", "archive", commit], cwd=HERE.parents[1], check=True, capture_output=True).stdout
    with tempfile.TemporaryDirectory() as folder, tarfile.open(fileobj=io.BytesIO(source)) as checkout:
        checkout.extractall(folder, filter="data")
        files = dict(_files_of(Path(folder)))
    (HERE / version).mkdir(exist_ok=True)
    with tarfile.open(HERE / version / ARCHIVE_NAME, "w:xz") as archive:
        for name, data in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))


def _files_of(checkout: Path) -> Iterator[tuple[str, bytes]]:
    for kind, folder, pattern in COPIED:
        for path in (checkout / folder).glob(pattern):
            yield f"{kind}/{path.relative_to(checkout / folder)}", path.read_bytes()
    for name, module, code in EVALUATED:
        if (checkout / module).exists():
            command = [sys.executable, "-c", f"import json; {code}; print(json.dumps(texts))"]
            texts = json.loads(subprocess.run(command, cwd=checkout, check=True, stdout=subprocess.PIPE).stdout)
            yield from ((name.format(key), text.encode()) for key, text in texts.items())
    for page in [*checkout.glob("docs/chaos.md"), *checkout.glob("docs/chaos/*.md")]:
        for number, plan in enumerate(_DOCUMENTED_PLAN.findall(page.read_text(encoding="utf-8")), start=1):
            yield f"real-plans/docs-{page.stem}-{number}.plan", _EXPLANATION.sub("", textwrap.dedent(plan)).encode()


if __name__ == "__main__":
    pack(*sys.argv[1:])
