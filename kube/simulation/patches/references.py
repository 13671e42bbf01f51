"""Finds the variables that refer to an object, such as the one that ``from time import monotonic`` creates."""

import gc
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from types import CellType, FunctionType, MemberDescriptorType
from typing import Any, Final, NamedTuple

_EXEMPT_MODULES: Final = ("kube.simulation.patches", "_thread", "_queue", "_asyncio", "_pytest.timing")


class Reference(NamedTuple):
    read: Callable[[], object]
    write: Callable[[Any], object]

    def replace(self, old: object, new: object) -> None:
        """Does nothing if the variable has another value by now."""
        with suppress(LookupError, AttributeError, TypeError, ValueError):
            if self.read() is old:
                self.write(new)


def find_references(targets: Collection[object]) -> list[tuple[int, Reference]]:
    """Returns each reference with the ``id`` of its target. It walks the whole heap, so call it rarely.

    It can't find local variables, or references that extension modules keep.
    """
    wanted = set(map(id, targets))
    arguments = tuple(targets)
    holders = [each for each in gc.get_referrers(*arguments) if each is not targets and each is not arguments]
    # Default arguments and class attributes can be changed only through their owners.
    owned = [each for each in holders if type(each) is tuple or (type(each) is dict and "__module__" in each)]
    if owned:
        owners = [each for each in gc.get_referrers(*owned) if issubclass(type(each), type | FunctionType)]
        skipped = set(map(id, owned))
        holders = owners + [each for each in holders if id(each) not in skipped]
    return [found for holder in holders for found in _search_holder(holder, wanted)]


def list_foreign_holders(targets: Collection[object]) -> list[object]:
    """Returns the instances that still refer to a target after its variables were replaced."""
    return [each for each in gc.get_referrers(*targets) if _is_foreign(type(each))]


def _is_foreign(kind: type) -> bool:
    return not str(kind.__module__).startswith((*_EXEMPT_MODULES, "builtins"))


def _search_holder(holder: Any, wanted: set[int]) -> Iterator[tuple[int, Reference]]:
    for keys, read, write in _list_variables(holder):
        for key in keys:
            with suppress(LookupError, AttributeError, ValueError):
                if (target := id(read(key))) in wanted:
                    yield target, Reference(partial(read, key), partial(write, key))


def _list_variables(holder: Any) -> Iterator[tuple[Collection[Any], Any, Any]]:
    """Yields keys, with the functions that read and write them. It runs no code of the holder's class."""
    kind = type(holder)
    if issubclass(kind, dict):
        if not str(dict.get(holder, "__name__")).startswith(_EXEMPT_MODULES):
            yield list(dict.keys(holder)), partial(dict.get, holder), partial(dict.__setitem__, holder)
    elif kind is list:
        yield range(len(holder)), holder.__getitem__, holder.__setitem__
    elif kind is CellType:
        yield ["cell_contents"], holder.__getattribute__, holder.__setattr__
    elif kind is FunctionType:
        indices = range(len(holder.__defaults__ or ()))
        yield indices, lambda index: holder.__defaults__[index], partial(_set_default, holder)
    elif kind is staticmethod:
        yield ["__func__"], holder.__getattribute__, lambda _, value: kind.__init__(holder, value)
    elif kind is partial:
        yield ["func"], holder.__getattribute__, partial(_set_partial_function, holder)
    elif issubclass(kind, type):
        yield list(vars(holder)), vars(holder).get, partial(type.__setattr__, holder)
    elif _is_foreign(kind):
        with suppress(AttributeError, TypeError):
            yield from _list_variables(object.__getattribute__(holder, "__dict__"))
        members = [each for base in kind.__mro__ for each in vars(base).values()]
        slots = [each for each in members if type(each) is MemberDescriptorType]
        yield slots, lambda slot: slot.__get__(holder), lambda slot, value: slot.__set__(holder, value)


def _set_default(function: Any, index: int, value: object) -> None:
    defaults = list(function.__defaults__)
    defaults[index] = value
    function.__defaults__ = tuple(defaults)


def _set_partial_function(holder: Any, _: str, function: object) -> None:
    holder.__setstate__((function, holder.args, holder.keywords, vars(holder)))
