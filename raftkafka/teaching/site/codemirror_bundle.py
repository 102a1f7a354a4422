"""Bundles CodeMirror, the editor of the page for labs, into one script.

`codemirror/package-lock.json` pins every package with its checksum. The bundler is the WebAssembly build of esbuild, which is the same on
every platform and has no installation script. To update a package, change `package.json` and run this command in that folder:

    npm install --package-lock-only --omit-lockfile-registry-resolved
"""

from __future__ import annotations

import hashlib
import json
import tempfile
from pathlib import Path

import attrs

from raftkafka.teaching.site.programs import require_node, run_program

SOURCES = Path(__file__).with_name("codemirror")
SOURCE_FILES = ("package.json", "package-lock.json", "exports.js")
BUNDLER = "node_modules/esbuild-wasm"
BUNDLER_OPTIONS = ("--bundle", "--minify", "--format=iife", "--global-name=CodeMirror", "--log-level=error")


@attrs.frozen(kw_only=True)
class Bundle:
    """The script, and the license of each package in it."""

    script: str
    licenses: str


def codemirror_bundle(cache: Path) -> Bundle:
    """Returns the bundle. Unless it is cached, downloads the packages and builds it. Raises `BuildError`."""
    sources = {name: (SOURCES / name).read_text(encoding="utf-8") for name in SOURCE_FILES}
    digest = hashlib.sha256(json.dumps([sources, BUNDLER_OPTIONS]).encode()).hexdigest()
    cached = cache / f"codemirror-{digest[:16]}.json"
    if not cached.exists():
        # The installed package may be read-only, so npm works on a copy. An interrupted build leaves no partial file in the cache.
        with tempfile.TemporaryDirectory(dir=cache) as temporary:
            folder = Path(temporary)
            for name, text in sources.items():
                (folder / name).write_text(text, encoding="utf-8")
            fresh = folder / cached.name
            fresh.write_text(json.dumps(attrs.asdict(_build(folder))), encoding="utf-8")
            fresh.replace(cached)
    return Bundle(**json.loads(cached.read_text(encoding="utf-8")))


def _build(folder: Path) -> Bundle:
    require_node()
    install = ["npm", "ci", "--ignore-scripts", "--no-bin-links", "--no-audit", "--no-fund"]
    run_program(install, "npm could not download CodeMirror", folder=folder)
    bundle = ["node", f"{BUNDLER}/bin/esbuild", "exports.js", "--outfile=bundle.js", *BUNDLER_OPTIONS]
    run_program(bundle, "esbuild could not bundle CodeMirror", folder=folder)
    return Bundle(script=(folder / "bundle.js").read_text(encoding="utf-8"), licenses=_licenses(folder))


def _licenses(folder: Path) -> str:
    packages = json.loads((folder / "package-lock.json").read_text(encoding="utf-8"))["packages"]
    sections = []
    for path, package in packages.items():
        if path not in ("", BUNDLER):
            text = (folder / path / "LICENSE").read_text(encoding="utf-8")
            sections.append(f"--- {path.removeprefix('node_modules/')} {package['version']} ---\n\n{text.strip()}\n")
    return "\n".join(sections)
