"""Files on macOS: names are case-insensitive, /proc does not exist, and F_FULLFSYNC takes the place of fdatasync.

The module `posix` keeps the original functions, and this module uses it to reach the real file system.
"""

import builtins
import errno
import fcntl
import functools
import io
import os
import posix
import sys
from collections.abc import Callable
from typing import Any

from emulated_macos import trace

F_FULLFSYNC = 51
_UIO_MAXIOV = 1024

_MISSING_PATHS = ("/proc/", "/sys/", "/dev/shm/", "/dev/full/")
_MISSING_IN_OS = (
    "fdatasync posix_fadvise posix_fallocate copy_file_range splice memfd_create eventfd pipe2 "
    "getxattr setxattr listxattr removexattr O_DIRECT O_NOATIME O_PATH O_TMPFILE"
)
_TAKE_ONE_PATH = "open stat lstat access listdir scandir mkdir rmdir unlink remove readlink chmod chdir utime truncate statvfs"


def install() -> None:
    for name in _MISSING_IN_OS.split():
        vars(os).pop(name, None)
    for name in _TAKE_ONE_PATH.split():
        _replace_in_os(name, _with_stored_path(getattr(os, name)))
    for name in ("rename", "replace", "link"):
        _replace_in_os(name, _with_two_stored_paths(getattr(os, name)))
    for name in ("pwritev", "preadv", "writev", "readv"):
        setattr(os, name, _with_buffer_count(getattr(os, name)))
    builtins.open = io.open = _with_stored_path(io.open)
    fcntl.F_FULLFSYNC = F_FULLFSYNC
    fcntl.fcntl = _with_full_fsync(fcntl.fcntl)


def _replace_in_os(name: str, replacement: Callable[..., Any]) -> None:
    """shutil and pathlib look functions up in these sets to learn which arguments they accept."""
    for supported in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks, os.supports_effective_ids):
        if getattr(os, name) in supported:
            supported.add(replacement)
    setattr(os, name, replacement)


def _with_stored_path(call: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(call)
    def wrapper(*arguments: Any, **options: Any) -> Any:
        if arguments and options.get("dir_fd") is None:
            arguments = (_stored(arguments[0]), *arguments[1:])
        return call(*arguments, **options)

    return wrapper


def _with_two_stored_paths(call: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(call)
    def wrapper(source: Any, target: Any, **options: Any) -> Any:
        if options.get("src_dir_fd") is None and options.get("dst_dir_fd") is None:
            source, stored_target = _stored(source), _stored(target)
            if os.fspath(source) != os.fspath(stored_target):  # a rename may change only the case of a name
                target = stored_target
        return call(source, target, **options)

    return wrapper


def _stored(path: Any) -> Any:
    """Returns the path with the case that it has on disk. Raises `FileNotFoundError` for a path that exists only on Linux."""
    if not isinstance(path, str | bytes | os.PathLike):
        return path
    text = os.fsdecode(path)
    if f"{text}/".startswith(_MISSING_PATHS):
        if _is_called_by_psutil():
            return path
        trace.record("missing path")
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), text)
    found = _find_ignoring_case(text)
    if found == text:
        return path
    trace.record("other case")
    return os.fsencode(found) if isinstance(path, bytes) else found


def _find_ignoring_case(path: str) -> str:
    if posix.access(path, os.F_OK, follow_symlinks=False):
        return path
    parent, separator, name = path.rpartition("/")
    prefix = (_find_ignoring_case(parent) if parent else "") + separator
    try:
        names = posix.listdir(prefix or ".")
    except OSError:
        names = []
    wanted = name.casefold()
    return prefix + next((each for each in names if each.casefold() == wanted), name)


def _is_called_by_psutil() -> bool:
    """psutil is exempt. On a Mac it uses system calls, but here it needs /proc to return the same results."""
    frame = sys._getframe()
    while frame := frame.f_back:
        if frame.f_globals.get("__name__", "").startswith("psutil"):
            return True
    return False


def _with_buffer_count(call: Callable[..., int]) -> Callable[..., int]:
    """Linux accepts a call without buffers, and macOS does not (sys_generic.c of xnu)."""

    def wrapper(descriptor: int, buffers: Any, *rest: Any) -> int:
        if not 0 < len(buffers) <= _UIO_MAXIOV:
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
        return call(descriptor, buffers, *rest)

    return wrapper


def _with_full_fsync(call: Callable[..., Any]) -> Callable[..., Any]:
    def wrapper(descriptor: int, command: int, *rest: Any) -> Any:
        if command != F_FULLFSYNC:
            return call(descriptor, command, *rest)
        trace.record("F_FULLFSYNC")
        posix.fsync(descriptor)
        return 0

    return wrapper
