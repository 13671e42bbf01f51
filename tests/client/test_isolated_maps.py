"""What a program gets from the cluster in its process shares no maps with what is stored."""

from collections.abc import Iterator, Mapping
from functools import cache
from types import UnionType
from typing import Any, Union, get_args, get_origin

import pytest
from msgspec import Raw, Struct
from msgspec.structs import fields

from kube.api.resources import builtin_table
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.client.isolation import Copier

KINDS = sorted({type(row.objects.zero) for row in builtin_table({"api/all": True})}, key=str)


@cache
def types_in(kind: Any) -> Any:
    return [(each.name, each.type) for each in fields(kind)]


def filled(kind: Any, within: tuple[Any, ...] = ()) -> Any:
    """A value of a type in which every map has a key, and every list an item. In a type that contains itself, the inner
    value is filled once more.
    """
    if isinstance(kind, type) and issubclass(kind, Struct):
        if within.count(kind) > 1:
            return kind()
        return kind(**{name: filled(each, (*within, kind)) for name, each in types_in(kind)})
    origin, arguments = get_origin(kind), get_args(kind)
    if origin in (Union, UnionType):
        return filled(arguments[0], within)
    if origin is tuple:
        return (filled(arguments[0], within),)
    if origin is Mapping:
        return {"key": filled(arguments[1], within)}
    return Raw(b"1") if kind is Raw else "text"


def maps_in(value: Any) -> Iterator[int]:
    if isinstance(value, dict) and value is not EMPTY_MAP:
        yield id(value)
    elif isinstance(value, tuple):
        for item in value:
            yield from maps_in(item)
    elif isinstance(value, Struct):
        for name in value.__struct_fields__:
            yield from maps_in(getattr(value, name))


@pytest.mark.parametrize("kind", KINDS)
def test_a_copy_is_equal_and_has_maps_of_its_own(kind):
    obj = filled(kind)
    copy = Copier().copy(obj)
    assert copy == obj
    assert set(maps_in(obj))
    assert set(maps_in(copy)).isdisjoint(maps_in(obj))


def test_what_has_no_maps_is_shared():
    pod = filled(next(each for each in KINDS if each.__name__ == "Pod"))
    assert Copier().copy(pod).status.conditions is pod.status.conditions


def test_a_list_is_copied_for_each_object_that_has_maps_in_it():
    copier = Copier()
    pod = filled(next(each for each in KINDS if each.__name__ == "Pod"))
    first, second = copier.copy(pod), copier.copy(pod)
    assert set(maps_in(first)).isdisjoint(maps_in(second))
