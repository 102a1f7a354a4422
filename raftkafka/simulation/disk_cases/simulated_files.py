"""Changes the files of a simulated disk as `cp`, `mv` and `rm` would."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.simulation.disk import SimDisk


class SimulatedFiles:
    """The `Files` of a simulated disk. `changed` is called after a file was removed or moved."""

    def __init__(self, disk: SimDisk, changed: Callable[[], None] = lambda: None) -> None:
        self._disk = disk
        self._changed = changed

    def below(self, path: str) -> list[str]:
        directory = path.rpartition("/")[0]
        if directory and path in self._disk.files_in(directory):
            return [path]
        return sorted(self._walk(path))

    def read(self, path: str) -> bytes:
        return self._disk.stored_bytes(path)

    def write(self, path: str, data: bytes) -> None:
        self._disk.make_dir(path.rpartition("/")[0])
        if not self._disk.exists(path):
            self._disk.replace_file(path, data)
            return
        if len(data) < len(self._disk.stored_bytes(path)):
            self._disk.shorten_externally(path, len(data))
        self._disk.overwrite_externally(path, 0, data)

    def remove(self, path: str) -> None:
        self._disk.remove_externally(path)
        self._changed()

    def move(self, path: str, new_path: str) -> None:
        self._disk.make_dir(new_path.rpartition("/")[0])
        self._disk.rename(path, new_path)
        self._changed()

    def _walk(self, directory: str) -> list[str]:
        files = self._disk.files_in(directory)
        subdirectories = [path for name in self._disk.list_dir(directory) if (path := f"{directory}/{name}") not in files]
        return [*files, *(path for each in subdirectories for path in self._walk(each))]
