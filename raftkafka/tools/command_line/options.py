"""The option parser of most tools. It behaves like joptsimple, which Apache Kafka's tools use.

    PARSER = OptionParser(
        script="kafka-topics",
        summary="Create, list, describe, alter and delete topics.",
        examples=("kafka-topics.sh --bootstrap-server localhost:9092 --list",),
        options=(
            flag("list", "List the topics."),
            value("topic", "The topic to act on.", argument="topic"),
            value("producer.config", "Old name of --command-config.", argument="file"),
        ),
    )
    options = PARSER.parse(arguments)  # For --help, this prints the help and raises SystemExit(1), like Apache Kafka's tools.
    options.has("list"), options.text("topic"), options.number("partitions"), options.texts("config")

Invariants
- An option that needs a value consumes the next argument, even if that starts with a dash. `--name=value` and `-name` also work.
- Values are converted on access, so an invalid number is reported only then, with joptsimple's message.
- Arguments that belong to no option are kept in `rest`. Apache Kafka's tools ignore them.

Sources: joptsimple 5.0 as Apache Kafka 4.3.1's tools use it: exit codes, error messages, and no abbreviated options.
"""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Sequence

import attrs

from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.java.numbers import is_integer

__all__ = ["Option", "OptionParser", "Options", "ToolError", "UsageError", "bootstrap_server", "flag", "value"]

KAFKA_VERSION = "4.3.1"
"""The output of `--version`: the Apache Kafka version whose tools these tools mirror."""

_WIDTH = 100
_NAME_WIDTH = 34


@attrs.frozen(kw_only=True)
class Option:
    """One option. The first of `names` is its canonical name. `argument` is the placeholder for its value, or None for a flag."""

    names: tuple[str, ...]
    help: str
    argument: str | None = None
    default: str | None = None
    separator: str | None = None
    """The character at which a value is split into several values."""
    optional_argument: bool = False
    """Whether the value may be omitted at the end of the command line or before another option."""

    @property
    def name(self) -> str:
        return self.names[0]


def flag(name: str, help: str, *aliases: str) -> Option:
    """Declares an option without a value."""
    return Option(names=(name, *aliases), help=help)


def value(
    name: str,
    help: str,
    *aliases: str,
    argument: str,
    default: object = None,
    separator: str | None = None,
    optional_argument: bool = False,
) -> Option:
    """Declares an option with a value. `argument` is the placeholder in the help."""
    return Option(
        names=(name, *aliases),
        help=help,
        argument=argument,
        default=None if default is None else str(default),
        separator=separator,
        optional_argument=optional_argument,
    )


def bootstrap_server(argument: str = "server to connect to") -> Option:
    """Declares the required option --bootstrap-server. Apache Kafka's tools have different placeholders for its value."""
    return value("bootstrap-server", "REQUIRED: The brokers to connect to, as host:port,host:port.", argument=argument)


@attrs.frozen(kw_only=True)
class Options:
    """A parsed command line. Its methods take the canonical name of an option."""

    given: dict[str, list[str]]
    declared: dict[str, Option]
    rest: tuple[str, ...]

    def has(self, name: str) -> bool:
        """Returns whether the option is on the command line. A default does not count."""
        assert name in self.declared, f"--{name} is not declared"
        return name in self.given

    def texts(self, name: str) -> list[str]:
        """Returns all values of an option in order. If the option is absent, it returns the default, if there is one."""
        option = self.declared[name]
        if name in self.given:
            return self.given[name]
        return [] if option.default is None else [option.default]

    def text(self, name: str) -> str | None:
        """Returns the single value of an option. Raises `UsageError` if the option is repeated."""
        values = self.texts(name)
        if len(values) > 1:
            raise UsageError(f"Found multiple arguments for option {name}, but you asked for only one")
        return values[0] if values else None

    def required(self, name: str) -> str:
        """Returns the single value of an option. Raises `UsageError` if the option is missing."""
        found = self.text(name)
        if found is None:
            raise UsageError(f'Missing required argument "[{name}]"')
        return found

    def number(self, name: str, *, bits: int = 32) -> int | None:
        """Returns the value as a signed integer of `bits` bits. Raises `UsageError` with joptsimple's message if it is invalid."""
        text = self.text(name)
        if text is None:
            return None
        if "_" in text or text != text.strip() or not is_integer(text, bits=bits):
            raise UsageError(f"Cannot parse argument '{text}' of option {name}")
        return int(text)

    def long_value(self, name: str) -> int:
        """Returns a 64-bit value that Apache Kafka's tool parses only on use, so that an invalid one raises `ToolError`."""
        try:
            return self.number(name, bits=64) or 0
        except UsageError as error:
            raise ToolError(str(error)) from None

    def require(self, *names: str) -> None:
        """Raises `UsageError` if one of the options is missing."""
        for name in names:
            if not self.has(name):
                raise UsageError(f'Missing required argument "[{name}]"')

    def reject_with(self, used: str, *names: str) -> None:
        """Raises `UsageError` if the option `used` is combined with one of `names`."""
        if self.has(used):
            for name in names:
                if self.has(name):
                    raise UsageError(f'Option "[{used}]" can\'t be used with option "[{name}]"')


@attrs.frozen(kw_only=True)
class OptionParser:
    """The options of one tool. `--help` and `--version` are added automatically."""

    script: str
    summary: str
    examples: tuple[str, ...]
    options: tuple[Option, ...]
    help_when_empty: bool = True
    """Whether an empty command line prints the help and exits with 1, as in most of Apache Kafka's tools."""

    def parse(self, arguments: Sequence[str]) -> Options:
        """Parses a command line, or prints the help or the version and exits. Raises `UsageError` with joptsimple's messages."""
        options = self.read(arguments)
        if (self.help_when_empty and not arguments) or options.has("help"):
            print(self.help(), file=sys.stderr)
            raise SystemExit(1)
        if options.has("version"):
            print(KAFKA_VERSION)
            raise SystemExit(0)
        return options

    def read(self, arguments: Sequence[str]) -> Options:
        """Parses a command line like `parse`, but treats `--help` and `--version` as ordinary options."""
        declared = {option.name: option for option in (*self.options, _HELP, _VERSION)}
        by_name = {name: option for option in declared.values() for name in option.names}
        given: dict[str, list[str]] = {}
        rest: list[str] = []
        pending = list(reversed(arguments))
        while pending:
            argument = pending.pop()
            if argument == "--":
                rest.extend(reversed(pending))
                break
            if not argument.startswith("-") or argument == "-":
                rest.append(argument)
                continue
            name, _, attached = argument.lstrip("-").partition("=")
            option = by_name.get(name)
            if option is None:
                raise UsageError(f"{name} is not a recognized option")
            given.setdefault(option.name, []).extend(_values_of(option, name, attached, pending))
        return Options(given=given, declared=declared, rest=tuple(rest))

    def help(self) -> str:
        """Returns the help text: examples first, then the summary, then the options in two columns."""
        lines = [
            f"Example{'s' if len(self.examples) > 1 else ''}:",
            *(f"  {each}" for each in self.examples),
            "",
            self.summary,
            "",
            "Options:",
        ]
        for name, explanation in sorted(map(_shown, (*self.options, _HELP, _VERSION))):
            lines.extend(_option_lines(name, explanation))
        return "\n".join(lines)


_HELP = flag("help", "Print this help.", "h")
_VERSION = flag("version", "Print the Apache Kafka version that this tool mirrors.")


def _values_of(option: Option, name: str, attached: str, pending: list[str]) -> list[str]:
    """Returns the values of one occurrence of an option, and consumes the next argument if the option needs it."""
    if option.argument is None:
        return []
    if not attached:
        if option.optional_argument and (not pending or pending[-1].startswith("-")):
            return []
        if not pending:
            raise UsageError(f"Option {name} requires an argument")
        attached = pending.pop()
    return [attached] if option.separator is None else attached.split(option.separator)


def _shown(option: Option) -> tuple[str, str]:
    names = ", ".join(f"--{name}" if len(name) > 1 else f"-{name}" for name in option.names)
    if option.argument is not None:
        names += f" <{option.argument}>" if not option.optional_argument else f" [{option.argument}]"
    default = f" (default: {option.default})" if option.default is not None else ""
    return names, option.help + default


def _option_lines(name: str, explanation: str) -> list[str]:
    """Keeps explicit line breaks, so that an option's help can contain a list or JSON."""
    wrapper = textwrap.TextWrapper(_WIDTH - _NAME_WIDTH - 4, break_on_hyphens=False)
    wrapped = [line for paragraph in explanation.split("\n") for line in wrapper.wrap(paragraph) or [""]]
    if len(name) > _NAME_WIDTH:
        return [f"  {name}", *(f"  {'':{_NAME_WIDTH}}  {line}" for line in wrapped)]
    first, *others = wrapped
    return [f"  {name:<{_NAME_WIDTH}}  {first}", *(f"  {'':{_NAME_WIDTH}}  {line}" for line in others)]
