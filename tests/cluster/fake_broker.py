"""A fake broker for process management tests. It holds its ports, exits on SIGTERM, and copies its faults file to seen.json on SIGUSR1."""

from __future__ import annotations

import json
import signal
import sys
from pathlib import Path


def main() -> None:
    properties = Path(sys.argv[sys.argv.index("broker") + 1])
    settings = dict(line.split("=", 1) for line in properties.read_text().splitlines() if "=" in line and not line.startswith("#"))
    faults = Path(settings["log.dirs"]) / "faults.json"

    def show_faults(*_: object) -> None:
        seen = json.loads(faults.read_text()) if faults.exists() else {}
        (properties.parent / "seen.tmp").write_text(json.dumps(seen))
        (properties.parent / "seen.tmp").rename(properties.parent / "seen.json")

    signal.signal(signal.SIGUSR1, show_faults)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    print("fake broker started", flush=True)
    while True:
        signal.pause()


if __name__ == "__main__":
    main()
