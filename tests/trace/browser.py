"""Opens a page in a real browser and checks it for errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.chromium import CHROMIUM

playwright = pytest.importorskip("playwright.sync_api", reason="playwright is not installed")
expect: Any = playwright.expect

TIMEOUT_MS = 60_000
PHONE = {"width": 400, "height": 860}
LAPTOP = {"width": 1280, "height": 800}


@contextmanager
def opened(
    address: str, *, size: dict[str, int] = LAPTOP, locale: str = "en", scheme: str = "light", offline: bool = False
) -> Iterator[Any]:
    """Yields a page. Afterwards, asserts that it had no JavaScript errors and sent requests only to its own server."""
    errors: list[str] = []
    requested: list[str] = []
    with playwright.sync_playwright() as starter:
        browser = starter.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        context = browser.new_context(viewport=size, locale=locale, color_scheme=scheme, has_touch=size is PHONE, accept_downloads=True)
        page = context.new_page()
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("request", lambda request: requested.append(request.url))
        page.set_default_timeout(TIMEOUT_MS)
        expect.set_options(timeout=TIMEOUT_MS)  # An assertion has its own default of 5 s, which a busy machine exceeds.
        page.goto(address)
        yield page
        browser.close()
    assert errors == []
    own = address.partition("#")[0].rpartition("/")[0]
    assert [url for url in requested if not url.startswith((own, "data:", "blob:"))] == []
