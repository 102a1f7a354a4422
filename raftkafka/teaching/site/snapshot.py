"""Prepares Python for a memory snapshot when the site is built, and completes the setup in the browser.

A snapshot cannot contain native extensions. At build time, their packages are imported with a stub in place of the extension. In the
browser, where the extension is available, each package's `__init__` runs again.
"""

from __future__ import annotations

import importlib
import pkgutil
import sys
from collections.abc import Callable
from importlib.machinery import SourceFileLoader
from types import CodeType, ModuleType

from raftkafka.base import texts

NATIVE_EXTENSIONS = {"msgpack": "msgpack._cmsgpack", "xxhash": "xxhash._xxhash"}
"""The name of the native extension of each package that has one."""
PROGRAMS = ("raftkafka.teaching.site.tab", "raftkafka.teaching.site.lab_tab")
STAND_INS = ("crc32c",)
IMPORTED_LATE = ("raftkafka.unsafe_decisions",)
"""Modules outside the packages of `PROGRAM` that only some runs import."""

_init_code: dict[str, CodeType] = {}


def freeze(program: str) -> None:
    """Loads every module and catalogue that a run might need, because the snapshot keeps memory but no files."""
    for name, part in NATIVE_EXTENSIONS.items():
        sys.modules[part] = stub = ModuleType(part)
        stub.__dict__["__getattr__"] = lambda _: None
        loader = importlib.import_module(name).__loader__
        assert isinstance(loader, SourceFileLoader)
        init_code = loader.get_code(name)
        assert init_code is not None
        _init_code[name] = init_code
    for name in (*PROGRAMS, *STAND_INS, *IMPORTED_LATE):
        importlib.import_module(name)
    # Some modules are imported lazily, so import every module of each package that is in use. The exception is `teaching`, of which only
    # the entry modules run in the browser.
    needed = tuple({".".join(name.split(".")[:2]) + "." for name in sys.modules if name.startswith("raftkafka.")} - {"raftkafka.teaching."})
    for module in pkgutil.walk_packages([program]):
        if module.name.startswith(needed):
            importlib.import_module(module.name)
    for path in texts.FOLDER.glob("*.toml"):
        texts.catalogue(path.stem)
    for place in [place for place in sys.path_importer_cache if place.startswith(program)]:
        del sys.path_importer_cache[place]  # In the browser, this path contains different files.


def complete(checksum: Callable[[object], int]) -> None:
    """Loads the native extensions, whose files now exist, and installs `checksum` as the CRC-32C function."""
    for name, part in NATIVE_EXTENSIONS.items():
        del sys.modules[part]
        exec(_init_code[name], vars(sys.modules[name]))
    sys.modules["crc32c"].__dict__["checksum"] = checksum
