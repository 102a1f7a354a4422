"""Gets Protobuf file descriptors from `.proto` texts, from the user's descriptor files, and from the well-known types."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path, PurePosixPath
from typing import Any

import confluent_kafka.schema_registry.protobuf  # noqa: F401  # registers the well-known types, which a registry does not list as references
from google.protobuf import descriptor_pb2, descriptor_pool

Files = Mapping[str, Any]
"""A `FileDescriptorProto` for each file name."""

_COMPILE_TIMEOUT_S = 30


def read_descriptor_set(data: bytes) -> dict[str, Any]:
    """Returns the files of a `FileDescriptorSet`, which `protoc --descriptor_set_out` writes."""
    return {file.name: file for file in descriptor_pb2.FileDescriptorSet.FromString(data).file}


def with_imports(names: Iterable[str], files: Files) -> dict[str, Any]:
    """Returns the named files, each after its imports. Raises `ValueError` if one is neither in `files` nor well known."""
    found: dict[str, Any] = {}
    for name in names:
        try:
            file = files.get(name) or descriptor_pb2.FileDescriptorProto.FromString(
                descriptor_pool.Default().FindFileByName(name).serialized_pb
            )
        except KeyError:
            raise ValueError(f"the imported file {name} is missing") from None
        found |= {**with_imports(file.dependency, files), name: file}
    return found


def compile_texts(texts: Mapping[str, str], files: Files) -> dict[str, Any]:
    """Compiles `.proto` texts by file name. They may import `files`. Raises `ValueError` with the compiler's message."""
    # A name in quotes may be an import. The compiler needs those files, and ignores the others.
    quoted = {part for text in texts.values() for part in text.replace("'", '"').split('"') if part.endswith(".proto")} - texts.keys()
    imports: dict[str, Any] = {}
    for name in sorted(quoted):
        try:
            imports |= with_imports([name], files)
        except ValueError:
            continue  # the compiler reports a missing import with its line
    with tempfile.TemporaryDirectory() as folder:
        for name, text in texts.items():
            if PurePosixPath(name).is_absolute() or ".." in PurePosixPath(name).parts or name.startswith(("-", "@")):
                raise ValueError(f"{name!r} is not a valid name for an imported file")
            path = Path(folder, "texts", name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        Path(folder, "in").write_bytes(descriptor_pb2.FileDescriptorSet(file=imports.values()).SerializeToString())
        options = ["--proto_path=texts", "--descriptor_set_in=in", "--descriptor_set_out=out", "--include_imports"]
        # The compiler reports errors only on stderr, so it runs in a process of its own.
        command = [sys.executable, "-m", "grpc_tools.protoc", *options, *texts]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=_COMPILE_TIMEOUT_S, check=False)
        if done.returncode:
            raise ValueError(done.stderr.strip())
        return read_descriptor_set(Path(folder, "out").read_bytes())
