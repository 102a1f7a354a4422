"""The option parser of the tools that have subcommands (kafka-cluster, kafka-storage, kafka-metadata-quorum ...).

    parser = CommandParser(script="kafka-cluster", summary="Describe a cluster.", examples=("kafka-cluster.sh cluster-id ...",))
    cluster_id = parser.add_command("cluster-id", "Print the cluster id.")
    cluster_id.add_argument("--bootstrap-server", "-b", metavar="HOST:PORT")
    given = parser.parse_args(arguments)       # given.command is the name of the command

Apache Kafka builds these tools on argparse4j, which resembles Python's argparse. Usage errors raise `UsageError` with its messages.

Sources: argparse4j 0.7 as Apache Kafka 4.3.1's tools use it.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

from raftkafka.tools.errors import UsageError

_REQUIRED = re.compile(r"the following arguments are required: (?P<names>.*)")
_INVALID_CHOICE = re.compile(r"argument [^:]*: (?P<rest>invalid choice: .*)", re.DOTALL)
_UNKNOWN = re.compile(r"unrecognized arguments: (?P<first>\S+)")


class CommandParser(argparse.ArgumentParser):
    """An argument parser that raises `UsageError` instead of exiting, and whose help starts with examples.

    `--help` exits with `help_exit_code`. With `bare_errors`, usage errors are not prefixed with the tool's name.
    """

    def __init__(
        self,
        *,
        script: str,
        summary: str = "",
        examples: Sequence[str] = (),
        help_exit_code: int = 0,
        bare_errors: bool = False,
        **from_add_parser: object,
    ) -> None:
        super().__init__(prog=script, formatter_class=argparse.RawDescriptionHelpFormatter, add_help=False, allow_abbrev=True)
        del from_add_parser  # argparse passes `prog` to the parser of a command, and since Python 3.14 also `color`.
        self.color = False  # Apache Kafka's tools print plain text.
        self.examples = list(examples)
        self.summary = summary
        self.help_exit_code = help_exit_code
        self.bare_errors = bare_errors
        self._commands: argparse._SubParsersAction[CommandParser] | None = None
        self.add_argument("-h", "--help", action="store_true", dest="help_wanted", help="Print this help.")

    def add_command(self, name: str, help: str, *, examples: Sequence[str] = ()) -> CommandParser:
        """Adds a subcommand and returns its parser. `parse_args` then requires a subcommand."""
        if self._commands is None:
            self._commands = self.add_subparsers(dest="command", metavar="command", parser_class=CommandParser, required=True)
        return self._commands.add_parser(
            name,
            help=help,
            script=f"{self.prog} {name}",
            summary=help,
            examples=examples,
            help_exit_code=self.help_exit_code,
            bare_errors=self.bare_errors,
        )

    def format_help(self) -> str:
        head = f"Example{'s' if len(self.examples) > 1 else ''}:\n" + "".join(f"  {example}\n" for example in self.examples) + "\n"
        return (head if self.examples else "") + (f"{self.summary}\n\n" if self.summary else "") + super().format_help()

    def parse_args(self, args: Sequence[str] | None = None, namespace: Any = None) -> argparse.Namespace:  # type: ignore[override]
        """Parses a command line. `--help` at any position prints the help of the selected subcommand and exits."""
        arguments = list(sys.argv[1:] if args is None else args)
        wanted = self._parser_of(arguments)
        if {"-h", "--help"} & set(arguments):
            print(wanted.format_help(), end="")
            raise SystemExit(wanted.help_exit_code)
        self._reject_unknown(arguments, wanted)
        parsed: argparse.Namespace = super().parse_args(arguments, namespace)
        return parsed

    def error(self, message: str) -> NoReturn:
        message_text = _as_argparse4j(message)
        raise UsageError(message_text if self.bare_errors else f"{self.prog.split(' ')[0]}: error: {message_text}")

    def _reject_unknown(self, arguments: Sequence[str], command: CommandParser) -> None:
        """Reports errors in the order of argparse4j: an unknown command first, then an unknown option, then missing options."""
        if command is self and self._commands is not None and arguments and not arguments[0].startswith("-"):
            return
        known = [*self._option_string_actions, *command._option_string_actions]
        for argument in arguments:
            name = argument.partition("=")[0]
            if name.startswith("--") and not any(each.startswith(name) for each in known):
                self.error(f"unrecognized arguments: {name}")

    def _parser_of(self, arguments: Sequence[str]) -> CommandParser:
        """Returns the parser of the first subcommand in the arguments, or this parser if there is none."""
        commands = {} if self._commands is None else self._commands.choices
        for argument in arguments:
            if argument in commands:
                return commands[argument]._parser_of(arguments)
        return self


def _as_argparse4j(message: str) -> str:
    """Translates an error message of argparse to the wording of argparse4j."""
    if required := _REQUIRED.fullmatch(message):
        first = required["names"].split(", ")[0]
        return "too few arguments" if first == "command" else f"argument {first} is required"
    if choice := _INVALID_CHOICE.fullmatch(message):
        return choice["rest"]
    if unknown := _UNKNOWN.match(message):
        return f"unrecognized arguments: '{unknown['first']}'"
    return message
