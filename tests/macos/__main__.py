"""Runs a command under the macOS emulation."""

from __future__ import annotations

import os
import sys

from tests.macos import emulating

if len(sys.argv) < 2:
    sys.exit("usage: python -m tests.macos COMMAND [ARGUMENT ...]")
if sys.platform != "linux":
    sys.exit("The macOS emulation runs on Linux only. Run the command directly.")
try:
    os.execvpe(sys.argv[1], sys.argv[1:], emulating(os.environ))
except OSError as error:
    sys.exit(f"Cannot run {sys.argv[1]}: {error.strerror}.")
