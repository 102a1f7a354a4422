"""The browser that the tests marked `browser` drive."""

import shutil

CHROMIUM = shutil.which("chromium-headless-shell") or shutil.which("chromium") or shutil.which("google-chrome")
"""The headless shell renders pages as the full browser does, but spends no CPU time on a window for each of them."""
