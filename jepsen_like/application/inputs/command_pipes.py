"""The pipes to and from one process of an input command. No method blocks."""

from __future__ import annotations

import array
import fcntl
import os
import termios
from collections import deque

_READ_BYTES = 1 << 16
_MAX_LINE_BYTES = 1 << 16
_CONTINUED = b"[continued] "


class CommandPipes:
    """`command_stdin` and `command_stdout` are the command's ends of the pipes.

    The run keeps these ends open too. A write therefore never raises SIGPIPE, and the run can ask how many bytes the command has not
    read, which macOS tells only at the reading end.
    """

    def __init__(self) -> None:
        self.command_stdin, writing_end = os.pipe()
        self._reading_end, self.command_stdout = os.pipe()
        os.set_blocking(self._reading_end, False)
        self._writer = os.fdopen(writing_end, "wb", buffering=0)
        self._unread_lines: deque[bytes] = deque()
        self._unfinished_line = b""

    def write_line(self, text: str) -> None:
        """Writes a line. The caller keeps the `unread_lines` far below the size of a pipe."""
        line = f"{text}\n".encode()
        self._writer.write(line)
        self._unread_lines.append(line)

    def unread_lines(self) -> list[str]:
        """Returns the written lines that the command has not begun to read."""
        unread_bytes = array.array("i", [0])
        fcntl.ioctl(self.command_stdin, termios.FIONREAD, unread_bytes)
        while sum(map(len, self._unread_lines)) > unread_bytes[0]:
            self._unread_lines.popleft()
        return [line.decode().rstrip() for line in self._unread_lines]

    def close_input(self) -> None:
        """Lets the command read the end of its input."""
        self._writer.close()

    def read_lines(self) -> list[str]:
        """Returns the complete lines that have arrived. One call reads as much as a pipe holds."""
        try:
            data = os.read(self._reading_end, _READ_BYTES)
        except BlockingIOError:
            return []
        *lines, self._unfinished_line = (self._unfinished_line + data).split(b"\n")
        if len(self._unfinished_line) > _MAX_LINE_BYTES:
            lines.append(self._unfinished_line)
            self._unfinished_line = _CONTINUED  # The rest of the line must not look like a line of its own.
        return [line.decode(errors="replace") for line in lines]

    def unfinished_line(self) -> str:
        """Returns what the command has printed after its last line break."""
        return self._unfinished_line.decode(errors="replace")

    def close(self) -> None:
        self._writer.close()
        for descriptor in (self.command_stdin, self.command_stdout, self._reading_end):
            os.close(descriptor)
