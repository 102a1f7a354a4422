"""The console's application: the addresses of all its parts. GET only reads; every change is a POST."""

from __future__ import annotations

from importlib import resources

from starlette.applications import Starlette
from starlette.routing import Route

from raftkafka.console import balance, exporter, faults, groups, messages, settings, topics, trace, workload
from raftkafka.console.answers import answering
from raftkafka.console.console import Console
from raftkafka.console.page_files import PageFiles, own_pages

PARTS = (topics, messages, settings, groups, faults, workload, trace, balance, exporter)
"""Each has a function `routes(console)`."""


def application(console: Console) -> Starlette:
    """The routes of the console, for the guard to stand before."""
    pages = PageFiles({"": own_pages(), "film/": resources.files("raftkafka.trace") / "viewer"})
    return Starlette(
        routes=[
            Route("/api/session", answering(console.session)),
            Route("/api/live", console.live),
            *(route for part in PARTS for route in part.routes(console)),
            Route("/{path:path}", pages.answer),
        ]
    )
