"""Imports the top-level `cluster/` folder of a checkout as the package `raftkafka.cluster`.

A wheel contains that folder as `raftkafka/cluster/` and omits this file (see pyproject.toml). A symbolic link cannot do this job, because
zip archives and Git on Windows turn links into text files.
"""

import importlib.util
import sys
from pathlib import Path

_spec = importlib.util.spec_from_file_location(__name__, Path(__file__).parents[1] / "cluster" / "__init__.py")
assert _spec is not None and _spec.loader is not None
sys.modules[__name__] = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(sys.modules[__name__])
