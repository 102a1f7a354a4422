"""The declaration syntax for Kafka protocol messages. One class describes all versions of a message:

    @struct
    class FetchTopic:
        topic: str = field(STRING, "4-12")
        topic_id: bytes = field(UUID, "13+")

    @message("4-18", flexible="12+")
    class FetchRequest:
        topics: list[FetchTopic] = field(array(FetchTopic), "4+")

Every field has a default, so `FetchRequest()` works. A field that a version lacks keeps its default on reading, and is omitted on writing.
`compiler` builds the reader and writer for one version of a declaration.

Invariants
- The names (in snake case), types, versions, tags and defaults are exactly those of Apache Kafka. The only additions are tagged fields
  from `FIRST_OWN_TAG` on, which nodes send to each other. A reader that does not know them skips them.
- Two messages are equal if they have the same class and equal fields.

Sources: the message definitions of Apache Kafka 4.4; KIP-482.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar, dataclass_transform

import attrs

from raftkafka.base.ids import ZERO_ID

T = TypeVar("T")

LAST_POSSIBLE_VERSION = 0x7FFF


class Versions(NamedTuple):
    """A range of versions, both ends inclusive; empty when `first` is above `last`."""

    first: int
    last: int

    def has(self, version: int) -> bool:
        return self.first <= version <= self.last


NO_VERSIONS = Versions(0, -1)


@functools.cache
def versions(text: str) -> Versions:
    """Parses a version range in Kafka's notation: `3`, `3-7`, `3+` or `none`."""
    if text == "none":
        return NO_VERSIONS
    if text.endswith("+"):
        return Versions(int(text[:-1]), LAST_POSSIBLE_VERSION)
    first, _, last = text.partition("-")
    return Versions(int(first), int(last or first))


@attrs.frozen
class Fixed:
    """A fixed-size type. `code` is its `struct` format, and `default` is the value of a field that declares no default."""

    code: str
    default: Any


@attrs.frozen
class Variable:
    """A length-prefixed type: string, bytes or records."""

    kind: str
    default: Any


@attrs.frozen
class Array:
    """An array type."""

    element: WireType


WireType = Fixed | Variable | Array | type

BOOL = Fixed("?", False)
INT8 = Fixed("b", 0)
INT16 = Fixed("h", 0)
INT32 = Fixed("i", 0)
INT64 = Fixed("q", 0)
UINT16 = Fixed("H", 0)
FLOAT64 = Fixed("d", 0.0)
UUID = Fixed("16s", ZERO_ID)
STRING = Variable("string", "")
BYTES = Variable("bytes", b"")
RECORDS = Variable("records", None)


def array(element: WireType) -> Array:
    """Returns the array type of `element`, which is a wire type or a class declared with `struct`."""
    return Array(element)


class FieldSpec(NamedTuple):
    """The wire format of one field. A field with a `tag` is a tagged field in all its versions."""

    wire_type: WireType
    versions: Versions
    nullable: Versions
    tag: int | None
    default: Any
    factory: Callable[[], Any] | None
    """Creates the default value, if it is mutable and each message needs its own."""

    @property
    def is_own(self) -> bool:
        """Whether Apache Kafka lacks this field."""
        return self.tag is not None and self.tag >= FIRST_OWN_TAG


@attrs.frozen
class MessageSpec:
    """The versions of a top-level message, and the flexible versions among them."""

    versions: Versions
    flexible: Versions


FIRST_OWN_TAG = 10_000
"""The first tag of the fields that Apache Kafka lacks. Its own tags count up from 0."""

_NO_DEFAULT: Any = object()
_FIELDS: dict[type, Mapping[str, FieldSpec]] = {}
_MESSAGES: dict[type, MessageSpec] = {}


def field(wire_type: WireType, in_versions: str, *, nullable: str = "none", tag: int | None = None, default: Any = _NO_DEFAULT) -> Any:
    """Declares a field of a struct or message. Without a `default`, the field has the default of its type."""
    factory: Callable[[], Any] | None = None
    if default is _NO_DEFAULT:
        match wire_type:
            case Fixed() | Variable():
                default = wire_type.default
            case Array():
                factory = list
            case _:
                factory = wire_type
    return FieldSpec(wire_type, versions(in_versions), versions(nullable), tag, factory() if factory else default, factory)


@dataclass_transform(kw_only_default=True)
def struct(cls: type[T]) -> type[T]:
    """Declares a nested struct: a class with slots and keyword-only fields. attrs generates its `__init__` on first instantiation.

    A node imports about 250 of these classes and uses only a few. Generating methods for all of them would take an eighth of its startup
    time.
    """
    specs = {name: value for name, value in vars(cls).items() if isinstance(value, FieldSpec)}
    rest = {name: value for name, value in vars(cls).items() if name not in specs and name not in ("__dict__", "__weakref__")}
    declared = type(cls.__name__, (), {**rest, "__slots__": tuple(specs), "__init__": _lazy_init, "__eq__": _equal, "__repr__": _repr})
    _FIELDS[declared] = specs
    return declared


def _lazy_init(self: Any, **values: Any) -> None:
    """The initial `__init__` of a struct. It has attrs generate the real `__init__`, and then calls that."""
    cls = type(self)
    fields = {
        name: attrs.field(factory=spec.factory) if spec.factory else attrs.field(default=spec.default)
        for name, spec in _FIELDS[cls].items()
    }
    attrs.define(cls, these=fields, slots=False, init=True, kw_only=True, eq=False, repr=False, match_args=False)
    cls.__init__(self, **values)


@dataclass_transform(kw_only_default=True)
def message(in_versions: str, *, flexible: str) -> Callable[[type[T]], type[T]]:
    """Declares a top-level message, which is a struct with a range of versions."""
    spec = MessageSpec(versions(in_versions), versions(flexible))

    def declare(cls: type[T]) -> type[T]:
        declared: type[T] = struct(cls)
        _MESSAGES[declared] = spec
        return declared

    return declare


def message_spec(cls: type) -> MessageSpec:
    """Returns the versions of a class declared with `message`."""
    return _MESSAGES[cls]


def field_specs(cls: type[Any]) -> Mapping[str, FieldSpec]:
    """Returns the fields of a declared class by attribute name, in wire order."""
    return _FIELDS[cls]


def _equal(self: Any, other: object) -> Any:
    if type(other) is not type(self):
        return NotImplemented
    return all(getattr(self, name) == getattr(other, name) for name in field_specs(type(self)))


def _repr(self: Any) -> str:
    """Shows only the fields that differ from their defaults, which are usually few."""
    values = ((name, spec.default, getattr(self, name)) for name, spec in field_specs(type(self)).items())
    shown = (f"{name}={value!r}" for name, default, value in values if value != default)
    return f"{type(self).__name__}({', '.join(shown)})"
