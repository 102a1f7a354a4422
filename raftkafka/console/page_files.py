"""Serves the static files of the page. The files are listed at startup, so a request path cannot reach any other file."""

from __future__ import annotations

from collections.abc import Mapping
from importlib import resources
from importlib.resources.abc import Traversable

from starlette.requests import Request
from starlette.responses import Response

_TYPES = {
    "html": "text/html; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
    "css": "text/css; charset=utf-8",
    "json": "application/json",
    "svg": "image/svg+xml",
}
INDEX = "index.html"


class PageFiles:
    """Serves the files in the given folders by their relative paths. The empty path serves the index.

    `generated` holds the contents of further files by path.
    """

    def __init__(self, folders: Mapping[str, Traversable], generated: Mapping[str, str]) -> None:
        self._files: dict[str, Traversable | str] = dict(generated)
        for prefix, folder in folders.items():
            self._add(prefix, folder)

    def _add(self, prefix: str, folder: Traversable) -> None:
        for entry in folder.iterdir():
            if entry.is_dir():
                self._add(f"{prefix}{entry.name}/", entry)
            elif entry.name.rpartition(".")[2] in _TYPES:
                self._files[f"{prefix}{entry.name}"] = entry

    async def serve_file(self, request: Request) -> Response:
        path = request.path_params.get("path") or INDEX
        file = self._files.get(path)
        if file is None:
            return Response("Page not found.\n", 404, media_type="text/plain")
        content = file if isinstance(file, str) else file.read_bytes()
        return Response(content, 200, {"cache-control": "no-cache"}, _TYPES[path.rpartition(".")[2]])


def own_pages() -> Traversable:
    """Returns the folder with the console's static files."""
    return resources.files("raftkafka.console") / "pages"
