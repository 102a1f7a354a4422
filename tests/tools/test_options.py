"""Tests that the option parsers behave like joptsimple and argparse4j."""

from __future__ import annotations

import pytest

from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.command_line.subcommands import CommandParser
from raftkafka.tools.errors import UsageError

PARSER = OptionParser(
    script="kafka-sample",
    summary="A sample.",
    examples=("kafka-sample.sh --topic x",),
    options=(
        flag("list", "List."),
        value("topic", "A topic.", argument="topic"),
        value("command-property", "A setting.", "property", argument="key=value"),
        value("count", "A number.", argument="n", default=7),
        value("groups", "Several.", argument="a,b", separator=","),
        value("state", "Perhaps.", argument="state", optional_argument=True),
    ),
)


def read(*arguments: str) -> Options:
    return PARSER.read(arguments)


@pytest.mark.parametrize("arguments", [("--topic", "x"), ("--topic=x",), ("-topic", "x"), ("--topic=", "x")])
def test_a_value_may_follow_or_be_attached(arguments: tuple[str, ...]) -> None:
    assert read(*arguments).text("topic") == "x"


def test_a_value_may_look_like_an_option() -> None:
    options = read("--topic", "--list")
    assert (options.text("topic"), options.has("list")) == ("--list", False)


def test_alias_selects_the_same_option() -> None:
    assert read("--property", "a=1", "--command-property=b=2").texts("command-property") == ["a=1", "b=2"]


def test_default_does_not_count_as_given() -> None:
    options = read("rest")
    assert (options.number("count"), options.has("count"), options.rest) == (7, False, ("rest",))


def test_a_list_is_split() -> None:
    assert read("--groups", "a,b", "--groups", "c").texts("groups") == ["a", "b", "c"]


@pytest.mark.parametrize(("arguments", "values"), [(("--state",), []), (("--state", "Empty"), ["Empty"]), (("--state", "--list"), [])])
def test_an_optional_value_may_be_left_out(arguments: tuple[str, ...], values: list[str]) -> None:
    options = read(*arguments)
    assert options.has("state")
    assert options.texts("state") == values


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (("--bogus",), "bogus is not a recognized option"),
        (("--li",), "li is not a recognized option"),
        (("--topic",), "Option topic requires an argument"),
    ],
)
def test_errors_match_joptsimple(arguments: tuple[str, ...], sentence: str) -> None:
    with pytest.raises(UsageError, match=f"^{sentence}$"):
        read(*arguments)


@pytest.mark.parametrize("text", ["many", "1.5", "1_000", "99999999999", " 1"])
def test_invalid_number_is_reported_on_access(text: str) -> None:
    options = read("--count", text)
    with pytest.raises(UsageError, match=f"^Cannot parse argument '{text}' of option count$"):
        options.number("count")


def test_repeated_single_value_option_is_rejected() -> None:
    with pytest.raises(UsageError, match="Found multiple arguments for option topic, but you asked for only one"):
        read("--topic", "a", "--topic", "b").text("topic")


def test_conflicting_and_missing_options_are_rejected() -> None:
    with pytest.raises(UsageError, match=r'^Option "\[topic\]" can\'t be used with option "\[list\]"$'):
        read("--list", "--topic", "a").reject_with("topic", "count", "list")
    with pytest.raises(UsageError, match=r'^Missing required argument "\[topic\]"$'):
        read("--list").require("list", "topic")


def test_version_is_the_apache_kafka_version(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        PARSER.parse(["--version"])
    assert (ended.value.code, capsys.readouterr().out) == (0, "4.3.1\n")


def command_parser() -> CommandParser:
    parser = CommandParser(script="kafka-sample", summary="A sample.", examples=("kafka-sample.sh show",))
    show = parser.add_command("show", "Show it.", examples=("kafka-sample.sh show --id 1",))
    show.add_argument("--id", "-i", type=int, required=True)
    return parser


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        ([], "kafka-sample: error: too few arguments"),
        (["show"], "kafka-sample: error: argument --id/-i is required"),
        (["burn"], r"kafka-sample: error: invalid choice: 'burn' \(choose from 'show'\)"),
        (["show", "--bogus"], "kafka-sample: error: unrecognized arguments: '--bogus'"),
    ],
)
def test_errors_match_argparse4j(arguments: list[str], sentence: str) -> None:
    with pytest.raises(UsageError, match=f"^{sentence}$"):
        command_parser().parse_args(arguments)


@pytest.mark.parametrize(
    ("arguments", "example"), [(["-h"], "kafka-sample.sh show\n"), (["show", "--help"], "kafka-sample.sh show --id 1\n")]
)
def test_help_of_a_command_starts_with_its_example(arguments: list[str], example: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        command_parser().parse_args(arguments)
    assert ended.value.code == 0
    assert capsys.readouterr().out.startswith(f"Example:\n  {example}")
