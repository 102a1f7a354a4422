"""The program as it is frozen when the site is built, and completed in the browser.

What is compiled cannot be frozen. Its packages are imported around a hollow part, and begin again in the browser, where the part is there.
"""

from __future__ import annotations

import importlib
import pkgutil
import sys
from collections.abc import Callable
from importlib.machinery import SourceFileLoader
from types import CodeType, ModuleType

COMPILED = {"msgpack": "msgpack._cmsgpack", "xxhash": "xxhash._xxhash"}
"""Packages, and their compiled parts."""
PROGRAM = "raftkafka.teaching.site.tab"
STAND_INS = ("crc32c",)

_beginnings: dict[str, CodeType] = {}


def freeze(program: str) -> None:
    """Imports all that a run could import. Only memory is kept, and no file."""
    for name, part in COMPILED.items():
        sys.modules[part] = hollow = ModuleType(part)
        hollow.__dict__["__getattr__"] = lambda _: None
        loader = importlib.import_module(name).__loader__
        assert isinstance(loader, SourceFileLoader)
        beginning = loader.get_code(name)
        assert beginning is not None
        _beginnings[name] = beginning
    for name in (PROGRAM, *STAND_INS):
        importlib.import_module(name)
    # Some modules are imported when they are first used: all those of packages that are needed anyway come along. Of `teaching` the program
    # is all that runs there.
    needed = tuple({".".join(name.split(".")[:2]) + "." for name in sys.modules if name.startswith("raftkafka.")} - {"raftkafka.teaching."})
    for module in pkgutil.walk_packages([program]):
        if module.name.startswith(needed):
            importlib.import_module(module.name)
    for place in [place for place in sys.path_importer_cache if place.startswith(program)]:
        del sys.path_importer_cache[place]  # In the browser other files lie there.


def complete(checksum: Callable[[object], int]) -> None:
    """The files are there now, with the compiled parts; `checksum` is CRC-32C."""
    for name, part in COMPILED.items():
        del sys.modules[part]
        exec(_beginnings[name], vars(sys.modules[name]))
    sys.modules["crc32c"].__dict__["checksum"] = checksum
