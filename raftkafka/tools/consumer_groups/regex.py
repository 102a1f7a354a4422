"""--validate-regex: compiles a regular expression with RE2, as the group coordinator does, and says whether it is valid.

Sources: the error messages as Apache Kafka 4.3.1's tool prints them.
"""

from __future__ import annotations

from raftkafka.base.patterns import InvalidPattern, compile_re2

_JAVA_WORDING = {
    "missing )": "missing closing )",
    "missing ]": "missing closing ]",
    "no argument for repetition operator": "missing argument to repetition operator",
    "bad repetition operator": "invalid nested repetition operator",
    "trailing \\": "trailing backslash at end of expression",
    "invalid repetition size": "invalid repeat count",
    "invalid named capture group": "invalid named capture",
    "invalid perl operator": "invalid or unsupported Perl syntax",
}
"""The errors that RE2's port to Java, which Apache Kafka uses, words differently."""


def describe_regex(expression: str) -> str:
    """Returns the message that says whether the expression is valid."""
    try:
        compile_re2(expression)
    except InvalidPattern as error:
        reason = str(error).partition(": ")[0]
        return f"The regular expression `{expression}` is invalid: {_JAVA_WORDING.get(reason, reason)}."
    return f"The regular expression `{expression}` is valid."
