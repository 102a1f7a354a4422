"""Finds the mutable containers that are reachable from modules and other objects, and reads and replaces their contents.

A container is a dict, a list, a set, a deque, a bytearray or a class. The attributes of a module, a function or an instance are a dict.
"""

from __future__ import annotations

import contextlib
import sys
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from types import BuiltinMethodType, FunctionType, MappingProxyType, MethodType, ModuleType
from typing import Any

_COLLECTIONS = (dict, list, set, deque, bytearray)
_IMMUTABLE_TYPE_FLAG = 1 << 8
"""Python's `Py_TPFLAGS_IMMUTABLETYPE`, which classes such as `int` have."""
_ABSENT = object()


class Container:
    """One container. `live` always shows its current contents, and compares equal to a `copy` while these have not changed."""

    def __init__(self, target: Any) -> None:
        self._target = target
        self.live: Any = vars(target) if isinstance(target, type) else target

    def copy(self) -> Any:
        """Returns a shallow copy of the contents."""
        return self.live.copy()

    def assign(self, contents: Any) -> None:
        """Replaces the contents with those of a copy."""
        target = self._target
        if isinstance(target, dict | type):
            self._assign_items(contents)
        elif isinstance(target, set):
            target.clear()
            target.update(contents)
        else:
            target.clear()
            target.extend(contents)

    def _assign_items(self, contents: Mapping[Any, Any]) -> None:
        """Changes only the items that differ, because the interpreter cannot work with an empty `sys` even for a moment."""
        target, live = self._target, self.live
        for key in [key for key in live if key not in contents and not self._is_submodule(key)]:
            if isinstance(target, type):
                type.__delattr__(target, key)
            else:
                del target[key]
        for key, value in contents.items():
            if live.get(key, _ABSENT) is value:
                continue
            if isinstance(target, type):
                type.__setattr__(target, key, value)
            else:
                target[key] = value

    def _is_submodule(self, key: object) -> bool:
        """Returns whether an import has added this item to a package. Python would not add it again for the next import."""
        value = self.live[key]
        return isinstance(value, ModuleType) and value is sys.modules.get(f"{self.live.get('__name__')}.{key}")


def reachable_containers(roots: Collection[object], *, packages: Collection[str], names: Collection[str]) -> dict[int, Container]:
    """Returns the containers that are reachable from some objects, by their `id`.

    Two limits keep the result small, and keep out the objects of the program that runs the grader. A module that is not a root is entered
    only if one of the `names` refers to it. An instance that is not a root is entered only if its class is from one of the `packages`.
    """
    found: dict[int, Container] = {}
    root_ids = set(map(id, roots))
    # The values keep the objects alive, so that no id is used twice. The import system must keep its own records.
    seen: dict[int, object] = {id(each): each for each in (sys.modules, sys.path_importer_cache)}
    waiting = list(roots)
    while waiting:
        value = waiting.pop()
        if id(value) in seen:
            continue
        seen[id(value)] = value
        kind = type(value)
        if issubclass(kind, _COLLECTIONS) or (isinstance(value, type) and not value.__flags__ & _IMMUTABLE_TYPE_FLAG):
            found[id(value)] = Container(value)
        waiting += _items_of(value, names)
        if id(value) in root_ids or kind is FunctionType or str(kind.__module__).partition(".")[0] in packages:
            waiting += _attributes_of(value)
    return found


def _items_of(value: Any, names: Collection[str]) -> Iterable[object]:
    """Returns the items of a collection or a class, without the modules whose key is not one of the names."""
    kind = type(value)
    if issubclass(kind, type):
        return () if value.__flags__ & _IMMUTABLE_TYPE_FLAG else (*value.__mro__, *_items_of(vars(value), names))
    if issubclass(kind, dict | MappingProxyType):
        return [item for key, item in value.items() if not issubclass(type(item), ModuleType) or key in names]
    if issubclass(kind, list | tuple | set | frozenset | deque):
        return [item for item in value if not issubclass(type(item), ModuleType)]
    return ()


def _attributes_of(value: Any) -> Iterator[object]:
    """Yields an object's class, its dict of attributes, and the objects behind a method."""
    yield type(value)
    if type(value) in (MethodType, classmethod, staticmethod):
        yield value.__func__
    if type(value) in (MethodType, BuiltinMethodType) and not isinstance(value.__self__, ModuleType):
        yield value.__self__
    if not isinstance(value, type):
        with contextlib.suppress(AttributeError):
            yield object.__getattribute__(value, "__dict__")
