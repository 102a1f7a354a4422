"""Loads a student's file and calls its functions. Whatever goes wrong in the student's code becomes a `SolutionError`.

An endless loop is stopped by a step counter that is compiled into every loop and function, which needs no clock, thread or signal. This is
not a sandbox: the code runs with all permissions of the process.
"""

from __future__ import annotations

import ast
import inspect
import io
import reprlib
import sys
import traceback
import types
from collections.abc import Callable, Iterable, Sequence
from contextvars import ContextVar
from functools import partial
from typing import Any

from raftkafka.base.texts import phrase, translate
from raftkafka.teaching.labs.calls import Call, parameters_of
from raftkafka.teaching.labs.contracts import CONTRACTS
from raftkafka.teaching.labs.sharing.channels import Channels
from raftkafka.teaching.labs.sharing.libraries import Libraries, PrivateState

MAX_STEPS_PER_CALL = 1_000_000
MAX_PRINTED_CHARS = 1_000
MAX_SHOWN_CALLS = 4
MODULE = "lab_solution"
ON_CALL: ContextVar[Callable[[], None]] = ContextVar("ON_CALL", default=lambda: None)
"""A function that runs before each call of a student's code. The site uses it to tell a slow check from a call that never returns."""
_STEP = "__count_step__"


class SolutionError(Exception):
    """A solution cannot be loaded, or one of its calls produced no usable answer."""

    def __init__(self, key: str, **values: Any) -> None:
        super().__init__(phrase(key if "." in key else f"labs.{key}", **values))
        self.call: Call | None = None
        self.printed = ""

    def explanation(self, language: str) -> str:
        return translate(self.args[0], language)


class UsageError(BaseException):
    """The student's code has called the grader's interface incorrectly. Its argument is a phrase. `except Exception` must not hide it."""


class OutOfMemory(BaseException):
    """The student's code could not get more memory. This ends the whole check, so the simulator must not catch it as an `Exception`."""


class _OutOfSteps(BaseException):
    """Stops the student's code. It is not an `Exception`, so that `except Exception` does not catch it."""


class StudentCode:
    """A student's compiled file. Raises `SolutionError` if the file is not valid Python."""

    def __init__(self, source: str, file_name: str) -> None:
        self._file_name = file_name
        self._lines = source.split("\n")
        self.steps = 0
        """The function calls and loop iterations of the latest call into the student's code."""
        self.libraries = Libraries(source)
        self.channels = Channels(self.running_line)
        try:
            self._code = compile(_with_step_counter(ast.parse(source, file_name)), file_name, "exec", dont_inherit=True)
        except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
            line = getattr(error, "lineno", None) or 1
            raise SolutionError("syntax-error", error=getattr(error, "msg", error), place=self._place(line)) from None

    def load(self, **names: Any) -> dict[str, Any]:
        """Runs the file in a new module that has these names, and returns its global variables. Raises `SolutionError`."""
        module = sys.modules[MODULE] = types.ModuleType(MODULE)  # `dataclasses` looks for the module of a class there.
        vars(module).update({**names, _STEP: self._count_step})
        self.guarded(lambda: exec(self._code, vars(module)))
        return vars(module)

    def guarded(self, action: Callable[[], Any]) -> Any:
        """Calls into the student's code, and turns whatever goes wrong there into a `SolutionError`."""
        ON_CALL.get()()
        self.steps = 0
        try:
            return action()
        except KeyboardInterrupt:
            raise
        except MemoryError:
            raise OutOfMemory from None
        except BaseException as error:
            raise self._described(error) from None

    def running_line(self) -> str:
        """Returns the student's line that is running, after those that have called it, or "" if none is."""
        return self._calls(reversed(list(traceback.walk_stack(sys._getframe()))))

    def _count_step(self) -> bool:
        self.steps += 1
        if self.steps > MAX_STEPS_PER_CALL:
            raise _OutOfSteps
        return True

    def _described(self, error: BaseException) -> SolutionError:
        place = self._calls(traceback.walk_tb(error.__traceback__)) or self._file_name
        if isinstance(error, _OutOfSteps):
            return SolutionError("endless-loop", steps=f"{MAX_STEPS_PER_CALL:,}", place=place)
        if isinstance(error, UsageError):
            return SolutionError("projects.usage", problem=error.args[0], place=place)
        if isinstance(error, NotImplementedError):
            return SolutionError("not-written", place=place)
        return SolutionError("exception", error=traceback.format_exception_only(error)[-1].strip()[:MAX_PRINTED_CHARS], place=place)

    def _calls(self, frames: Iterable[tuple[types.FrameType, int]]) -> str:
        """Returns the innermost of the student's lines in a stack, indented as the messages indent the first."""
        lines = dict.fromkeys(line for frame, line in frames if frame.f_code.co_filename == self._file_name)
        return "\n    ".join(map(self._place, list(lines)[-MAX_SHOWN_CALLS:]))

    def _place(self, line: int) -> str:
        text = self._lines[line - 1].strip() if 0 < line <= len(self._lines) else ""
        return f"{self._file_name}:{line}: {text[:200]}"


class IsolatedCode:
    """A student's file in one simulated process, which has its own global variables and its own state of the imported modules.

    Use it only within `Libraries.watching`. Both methods raise `SolutionError`.
    """

    def __init__(self, code: StudentCode) -> None:
        self._code = code
        self._state = PrivateState(code.libraries)
        self._state.call(code.channels.watch_process)
        self._state.call(partial(ON_CALL.set, ON_CALL.get()))  # The process starts with an empty context.
        self._module: types.ModuleType | None = None

    def load(self) -> dict[str, Any]:
        """Runs the file, and returns its global variables."""
        defined: dict[str, Any] = self._state.call(lambda: self._code.load(__builtins__=self._state.builtins))
        self._module = sys.modules[MODULE]
        return defined

    def call(self, action: Callable[[], object]) -> None:
        """Calls into the student's code."""
        if self._module is not None:
            sys.modules[MODULE] = self._module  # Otherwise an import of this name would return the module of another process.
        self._state.call(lambda: self._code.guarded(action))


class Solution:
    """The functions in one student's file. Raises `SolutionError` if the file does not define them all."""

    def __init__(self, source: str, functions: Sequence[str], *, file_name: str = "solution.py") -> None:
        self._output = io.StringIO()
        self._code = StudentCode(source, file_name)
        defined = self._code.load(print=self._print)
        self.functions = {name: self._function(name, defined.get(name)) for name in functions}

    @property
    def printed(self) -> str:
        """The output of the `print` calls during the last call."""
        return self._output.getvalue()[:MAX_PRINTED_CHARS]

    def answer(self, call: Call) -> Any:
        """Calls a function with a copy of the arguments and returns its answer, which has the right type. Raises `SolutionError`."""
        arguments = Call.of(call.function, call.arguments).arguments
        contract = CONTRACTS[call.function]
        self._output = io.StringIO()
        try:
            answer = self._code.guarded(lambda: self.functions[call.function](**arguments))
            if not contract.has_type(answer):
                key = "returns-nothing" if answer is None else "wrong-type"
                shown = self._code.guarded(lambda: reprlib.repr(answer))
                raise SolutionError(key, function=call.function, answer=shown, type=phrase(f"labs.{contract.returns}"))
        except SolutionError as error:
            error.call, error.printed = call, self.printed
            raise
        return answer

    def _function(self, name: str, function: Any) -> Callable[..., Any]:
        parameters = parameters_of(name)
        try:
            inspect.signature(function).bind(**dict.fromkeys(parameters))
        except (TypeError, ValueError):
            key = "wrong-parameters" if callable(function) else "missing-function"
            raise SolutionError(key, function=name, signature=f"def {name}({', '.join(parameters)}):") from None
        return function  # type: ignore[no-any-return]

    def _print(self, *values: Any, sep: str = " ", end: str = "\n", **_: Any) -> None:
        if self._output.tell() < MAX_PRINTED_CHARS:
            print(*values, sep=sep, end=end, file=self._output)


def _with_step_counter(tree: ast.Module) -> ast.Module:
    """Adds a call of the step counter to each loop, comprehension and function. Line numbers do not change."""
    for node in list(ast.walk(tree)):
        step = ast.Call(ast.Name(_STEP, ast.Load()), [], [])
        if isinstance(node, ast.While | ast.For | ast.FunctionDef):
            node.body.insert(0, ast.Expr(step))
        elif isinstance(node, ast.comprehension):
            node.ifs.insert(0, step)
    return ast.fix_missing_locations(tree)
