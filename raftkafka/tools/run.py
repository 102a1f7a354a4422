"""Runs a tool and converts every failure to a short message and an exit code, without a traceback.

Sources: the exit codes of Apache Kafka 4.3.1's tools: 0 on success, 1 on any failure, and the usual 130 after Ctrl-C.
"""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Callable, Sequence

from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.registry import TOOLS

INTERRUPTED = 130
TRACEBACK_VARIABLE = "RAFTKAFKA_TRACEBACK"
"""The environment variable that enables the traceback of an unexpected exception."""


def run_program(subcommand: str, arguments: Sequence[str]) -> int:
    """Runs a tool like `run_tool`, but also reports an unexpected exception in one line."""
    try:
        return run_tool(subcommand, arguments)
    except Exception as bug:
        if os.environ.get(TRACEBACK_VARIABLE):
            raise
        _print_error(f"Bug in {TOOLS[subcommand].script}: {type(bug).__name__}: {bug}. Set {TRACEBACK_VARIABLE}=1 for a traceback.")
        return 1


def run_tool(subcommand: str, arguments: Sequence[str]) -> int:
    """Runs the tool for a subcommand and returns its exit code. Any exception that escapes is a bug."""
    entry = TOOLS[subcommand]
    return exit_code_of(lambda: importlib.import_module(entry.module).main(list(arguments)), hint=f"Try {entry.script}.sh --help.")


def exit_code_of(work: Callable[[], int], *, hint: str = "") -> int:
    """Returns the exit code of `work`, and prints a message if it fails. Any exception that escapes is a bug."""
    try:
        try:
            code = work()
        finally:
            sys.stdout.flush()
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else 0
    except UsageError as error:
        _print_error(f"{error}\n{hint}" if error.hint else str(error))
        return 1
    except ToolError as error:
        _print_error(str(error))
        return 1
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        _drop_output()  # The reader of our output has closed the pipe.
        return 0
    except OSError as error:
        if error.filename is None:
            _drop_output()
        _print_error(_os_error_message(error))
        return 1
    except Exception as error:
        sentence = error_message_of(error)
        if sentence is None:
            raise
        _print_error(sentence)
        return 1
    return code


def error_message_of(error: BaseException) -> str | None:
    """Returns the message to print for an expected error, or None for a bug."""
    from raftkafka.base.errors import ApiError, DecodeError, PeerError
    from raftkafka.client.connection import RequestFailed

    if isinstance(error, ApiError):
        return error.message or error.code.name
    if isinstance(error, RequestFailed | PeerError | DecodeError):
        return str(error)
    if isinstance(error, OSError):
        return _os_error_message(error)
    confluent_kafka = sys.modules.get("confluent_kafka")
    if confluent_kafka is not None and isinstance(error, confluent_kafka.KafkaException):
        inner = error.args[0] if error.args else error
        return str(inner.str()) if hasattr(inner, "str") else str(inner)
    return None


def _os_error_message(error: OSError) -> str:
    """Describes an operating system error. An error without a file name usually comes from writing to stdout."""
    reason = (error.strerror or str(error)).lower()
    return f"{error.filename}: {reason}" if error.filename is not None else f"The output cannot be written: {reason}"


def _drop_output() -> None:
    """Redirects stdout to /dev/null, because the interpreter would try to flush it again at exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _print_error(text: str) -> None:
    if text:
        print(text, file=sys.stderr)
