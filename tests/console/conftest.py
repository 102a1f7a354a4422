"""The fixtures of the browser tests. Each test module gets its own cluster and browser."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from tests.console.browser import Running

# The fixtures import `browser` themselves, because it skips its importer where playwright is missing.


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    from tests.console.browser import running_cluster

    with running_cluster(tmp_path_factory.mktemp("clusters")) as running:
        running.create_topic("orders")
        yield running


@pytest.fixture(scope="module")
def chromium() -> Iterator[Any]:
    from tests.chromium import CHROMIUM
    from tests.console.browser import TIMEOUT_MS, playwright

    playwright.expect.set_options(timeout=TIMEOUT_MS)
    with playwright.sync_playwright() as starter:
        browser = starter.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        yield browser
        browser.close()
    playwright.expect.set_options(timeout=None)


@pytest.fixture
def page(cluster: Running, chromium: Any) -> Iterator[Any]:
    """Opens the console, and fails the test if the page raises a JavaScript error or treats a user's text as HTML."""
    from tests.console.browser import TIMEOUT_MS

    credentials = None if cluster.password is None else {"username": "admin", "password": cluster.password}
    context = chromium.new_context(
        base_url=cluster.address, locale="en", viewport={"width": 1280, "height": 900}, accept_downloads=True, http_credentials=credentials
    )
    context.set_default_timeout(TIMEOUT_MS)
    errors: list[str] = []
    page = context.new_page()
    page.on("pageerror", lambda error: errors.append(str(error)))
    # The content security policy would stop the script of `MARKUP`, so the request for its image is the sign.
    page.on("request", lambda request: errors.append("a text became an image") if request.url.endswith("/x") else None)
    page.goto("/")
    yield page
    context.close()
    assert errors == []
