"""Python imports this module at startup when its directory is on PYTHONPATH."""

import os
import traceback

try:
    import emulated_macos

    emulated_macos.install()
except Exception:
    # Python would only print the error and continue, and a test would then pass without the emulation.
    traceback.print_exc()
    os._exit(70)
