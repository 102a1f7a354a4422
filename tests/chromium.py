"""The browser that the tests marked `browser` drive."""

import shutil

CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")
