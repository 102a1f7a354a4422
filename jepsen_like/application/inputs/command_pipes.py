"""The pipes to and from one process of an input command. No method blocks."""

from __future__ import annotations

import array
import fcntl
import os
import termios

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
        self._unfinished_line = b""

    def unread_bytes(self) -> int:
        """Returns how many of the written bytes the command has not read."""
        count = array.array("i", [0])
        fcntl.ioctl(self.command_stdin, termios.FIONREAD, count)
        return count[0]

    def write_line(self, text: str) -> None:
        """Writes a line. The caller keeps `unread_bytes` far below the size of a pipe."""
        self._writer.write(f"{text}\n".encode())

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
