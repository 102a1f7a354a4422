"""Changes the files of a simulated disk as `cp`, `mv` and `rm` would."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.disk_cases.cases import LOG_DIR, TOPIC


class SmallDisk(SimDisk):
    """A disk on which the topic's segments and their copies may need only `limit_bytes`. A deletion frees space."""

    limit_bytes: int | None = None

    def used_bytes(self) -> int:
        return sum(len(self.stored_bytes(path)) for path in SimulatedFiles(self).below(LOG_DIR) if _is_segment(path))

    def take_space(self, path: str, size_bytes: int) -> None:
        self.capacity_bytes = max(self.limit_bytes - self.used_bytes(), 0) if self.limit_bytes is not None and _is_segment(path) else None
        super().take_space(path, size_bytes)


def _is_segment(path: str) -> bool:
    return path.startswith(f"{LOG_DIR}/{TOPIC}-0") and ".log" in path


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
