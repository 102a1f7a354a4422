"""Builds the console's ASGI application from the routes of its modules. GET requests only read; every change is a POST."""

from __future__ import annotations

import json
from importlib import resources

from starlette.applications import Starlette
from starlette.routing import Route

from raftkafka.base.texts import LANGUAGES, catalogue
from raftkafka.console.console import Console
from raftkafka.console.handlers import json_handler
from raftkafka.console.page_files import PageFiles, own_pages
from raftkafka.console.routes import (
    acls,
    balance,
    brokers,
    exporter,
    faults,
    groups,
    messages,
    produce,
    quotas,
    settings,
    topics,
    trace,
    transactions,
    users,
    workload,
)
from raftkafka.console.streams import stream_routes
from raftkafka.trace.page import CATALOGUE_SCRIPT, viewer_file

MODULES = (
    topics,
    messages,
    produce,
    settings,
    groups,
    transactions,
    brokers,
    acls,
    users,
    quotas,
    faults,
    workload,
    trace,
    balance,
    exporter,
)
"""Each of these modules has a function `routes(console)`."""


def application(console: Console) -> Starlette:
    """Returns the application with all routes. It has no access control, so the caller must wrap it in a `Guard`."""
    generated = {f"film/{CATALOGUE_SCRIPT}": viewer_file(CATALOGUE_SCRIPT)}
    for language in LANGUAGES:
        generated[f"texts/{language}.json"] = json.dumps({key: each[language] for key, each in catalogue("console").items()})
    pages = PageFiles({"": own_pages(), "film/": resources.files("raftkafka.trace") / "viewer"}, generated)
    return Starlette(
        routes=[
            Route("/api/session", json_handler(console.session)),
            *stream_routes("/api/live", console.live),
            *(route for part in MODULES for route in part.routes(console)),
            Route("/{path:path}", pages.serve_file),
        ]
    )
