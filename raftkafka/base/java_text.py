"""Config values as Kafka's `ConfigDef` reads them: trimmed text and comma-separated lists."""

from __future__ import annotations

_BLANKS = "".join(map(chr, range(0x21)))


def trim(text: str) -> str:
    """Removes what Java's `String.trim` removes. Unlike `str.strip`, it keeps Unicode spaces, which may be part of a password."""
    return text.strip(_BLANKS)


def trim_value(key: str, value: str) -> str:
    """Trims a config value. Non-breaking spaces from a web page are removed too, except from a password or secret."""
    return trim(value) if key.endswith(("password", "secret")) else trim(value.strip())


def split_list(text: str) -> list[str]:
    """Returns the trimmed items of a config of type LIST, without empty items."""
    return [item for item in map(trim, text.split(",")) if item]
