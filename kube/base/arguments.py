"""Checks the arguments of public methods against their annotations, so that a wrong type fails at the call
site.

Type variables, protocols and string annotations are not checked. Messages show only types, because values may
be secret.
"""

import inspect
import os
from annotationlib import Format
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial, update_wrapper, wraps
from numbers import Integral, Real
from pathlib import Path
from types import NoneType, UnionType
from typing import (
    Annotated,
    Any,
    Concatenate,
    Final,
    Literal,
    NamedTuple,
    NoReturn,
    TypeAliasType,
    Union,
    cast,
    get_args,
    get_origin,
)

from kube.base.spelling import TYPO, find_nearest_name

Conversions = Mapping[str, Callable[[Any], Any]]
"""Maps argument names to converters for values of the wrong type. A converter rejects a value by raising
TypeError or ValueError.
"""

_LIST_LIKE_TYPES: Final = (Sequence, Collection, tuple)
_ACCEPTED_SUPERTYPES: Final[Mapping[Any, type]] = frozendict(
    {bool: int, int: Integral, float: Real, Path: os.PathLike}
)
_TYPE_DESCRIPTIONS: Final[Mapping[Any, str]] = frozendict(
    {
        Callable: "a function",
        Mapping: "a dict",
        Path: "a path",
        os.PathLike: "a path",
        float: "a number",
        Sequence: "a list",
        Collection: "a list",
        tuple: "a tuple",
    }
)
_ORDERED_ARGUMENTS: Final = frozenset(
    (
        "command",
        "dns_upstreams",
        "host_images",
        "modes",
        "node_groups",
        "nodes",
        "pods",
        "programs",
        "up",
        "zones",
    )
)
"""The lists whose order has a meaning. A set would give them another order in each process."""
_ARGUMENT_ALIASES: Final = frozendict(
    {
        "ignore_not_found": "missing_ok",
        "labels": "label_selector",
        "port": "listen",
        "selector": "label_selector",
        "timeout_seconds": "timeout",
        "version": "kubernetes_version",
    }
)
"""Maps argument names used by other clients to the names used here."""
_ALL_NAMESPACES_HINT: Final = "leave it out, because a call without a namespace covers all of them"
_NODE_SIZE_HINT: Final = 'pass KubeletConfig(node_name="big", capacity={"cpu": "8", "memory": "32Gi"})'
_ARGUMENT_HINTS: Final = frozendict(
    {
        ("Client.delete", "wait"): "call wait_for_deletion afterwards",
        ("Client.list", "all_namespaces"): _ALL_NAMESPACES_HINT,
        ("Client.watch", "all_namespaces"): _ALL_NAMESPACES_HINT,
        ("Cluster.add_node", "cpu"): _NODE_SIZE_HINT,
        ("Cluster.add_node", "memory"): _NODE_SIZE_HINT,
    }
)
"""What to do instead of passing an argument that has no counterpart here."""


def unknown_argument_error(owner: str, name: str, known: Collection[str]) -> TypeError:
    """Returns the TypeError for an unknown keyword argument, with the spelling that works if there is one."""
    near = alias if (alias := _ARGUMENT_ALIASES.get(name)) in known else find_nearest_name(name, known, TYPO)
    hint = _ARGUMENT_HINTS.get((owner, name)) or (
        f"did you mean {near}?" if near else f"it takes {', '.join(known)}"
    )
    return TypeError(f"{owner} got an unexpected keyword argument {name!r}: {hint}")


def explain_unknown_arguments[F: Callable[..., None]](constructor: F) -> F:
    """A decorator for ``__init__`` that raises ``unknown_argument_error`` instead of Python's own."""
    known = list(inspect.signature(constructor, annotation_format=Format.STRING).parameters)[1:]

    @wraps(constructor)
    def wrapper(self: object, /, *arguments: Any, **keywords: Any) -> None:
        __tracebackhide__ = True
        for name in keywords.keys() - known:
            raise unknown_argument_error(type(self).__name__, name, known)
        constructor(self, *arguments, **keywords)

    return cast("F", wrapper)


class _UncalledMethod(partial[Any]):
    """A bound method that refuses to be used as a path or a string."""

    hint = ""

    def __repr__(self) -> str:
        return f"<method: {self.hint}>"

    def __fspath__(self) -> NoReturn:
        raise TypeError(self.hint)

    __str__ = __fspath__


def reject_use_as_path(cls: type, name: str, hint: str) -> None:
    """Makes a method of ``cls`` raise TypeError with ``hint`` if it is mistaken for an attribute that holds a path."""
    method = getattr(cls, name)

    class Descriptor:
        def __get__(self, instance: object, _: type | None = None) -> Any:
            if instance is None:
                return method
            bound = update_wrapper(_UncalledMethod(method, instance), method.__get__(instance))
            vars(bound)["hint"] = hint
            return bound

    setattr(cls, name, Descriptor())


def with_signature_of[**P](
    _: Callable[P, object],
) -> Callable[[Callable[..., None]], Callable[Concatenate[Any, P], None]]:
    """Gives the decorated method the signature of another callable, for type checkers and editors."""
    return lambda method: method


def identity_converter(value: Any) -> Any:
    """Returns the value unchanged. Use it as an argument's converter to turn off the type check for that argument."""
    return value


def require_lists(owner: str, /, **arguments: object) -> None:
    """Raises TypeError for a value that iteration would misread: a string, a dict, or a set where order matters."""
    __tracebackhide__ = True
    for name, value in arguments.items():
        is_unordered = name in _ORDERED_ARGUMENTS and isinstance(value, set | frozenset) and len(value) > 1
        if is_unordered or _is_misread_as_list(value):
            raise TypeError(f"{owner}: {name}: pass a list, not {type(value).__name__}")


def _is_misread_as_list(value: object) -> bool:
    """A string would be split into characters, and a dict would lose its values. "*", "" and {} are harmless."""
    if isinstance(value, str | bytes):
        return len(value) > 1
    return isinstance(value, Mapping) and bool(value)


def coerce_argument(owner: str, parameter: inspect.Parameter, value: Any, conversions: Conversions) -> Any:
    """Checks an argument's type and returns the value to use. Raises TypeError."""
    __tracebackhide__ = True
    name, default = parameter.name, parameter.default
    if name in _ORDERED_ARGUMENTS and isinstance(value, set | frozenset):
        require_lists(owner, **{name: value})
    why = _type_error_message(name, value, parameter.annotation)
    if not why:
        return value
    # For example, accept None for a bool parameter that defaults to False.
    if value in (None, 0, "") and not default:
        return default
    if name in conversions:
        with suppress(TypeError, ValueError, OverflowError):
            return conversions[name](value)
    raise TypeError(f"{owner}: {why}")


def check_argument_types[C: type](**conversions: Callable[[Any], Any]) -> Callable[[C], C]:
    """A class decorator that type-checks the arguments of all public methods, including inherited ones. Each
    keyword names an argument, and gives a function that converts its value if the type is wrong.
    """

    def decorate(cls: C) -> C:
        for name in dir(cls):
            if name[0] != "_" and inspect.isfunction(method := inspect.getattr_static(cls, name)):
                setattr(cls, name, _wrap_with_type_checks(method, f"{cls.__name__}.{name}", conversions))
        return cls

    return decorate


class _Parameters(NamedTuple):
    by_name: Mapping[str, inspect.Parameter]
    usual_types: Mapping[str, set[Any]]
    """The annotated types of each parameter that can be checked."""
    places: list[tuple[int, str]]
    """The positions of those parameters."""
    takes_any_keyword: bool


def _describe_parameters(method: Callable[..., Any]) -> _Parameters:
    parameters = inspect.signature(method).parameters
    usual = {
        name: {get_origin(form) or form for form in list_union_members(each.annotation)}
        - {*_LIST_LIKE_TYPES, Mapping}
        for name, each in parameters.items()
        if each.annotation is not each.empty
        and all(map(_is_isinstance_checkable, list_union_members(each.annotation)))
    }
    places = [
        (index, name)
        for index, (name, each) in enumerate(parameters.items())
        if name in usual and each.kind is each.POSITIONAL_OR_KEYWORD
    ]
    takes_any = any(each.kind is each.VAR_KEYWORD for each in parameters.values())
    return _Parameters(parameters, usual, places, takes_any)


def _wrap_with_type_checks(
    method: Callable[..., Any], owner: str, conversions: Conversions
) -> Callable[..., Any]:
    code = inspect.unwrap(method).__code__
    if code.co_argcount + code.co_kwonlyargcount == 1:
        return method
    described: _Parameters | None = None

    def wrapper(*arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        nonlocal described
        if described is None:  # evaluating the annotations earlier would defeat lazy imports
            described = _describe_parameters(method)
        parameters, usual, places, takes_any = described
        for index, name in places:
            # An argument of exactly an annotated type skips the slow check.
            if index < len(arguments) and type(arguments[index]) not in usual[name]:
                value = coerce_argument(owner, parameters[name], arguments[index], conversions)
                arguments = (*arguments[:index], value, *arguments[index + 1 :])
        for name, value in keywords.items():
            if name in usual and type(value) not in usual[name]:
                keywords[name] = coerce_argument(owner, parameters[name], value, conversions)
            elif name not in parameters and not takes_any:
                raise unknown_argument_error(owner, name, [each for each in parameters if each != "self"])
        return method(*arguments, **keywords)

    async def async_wrapper(*arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        return await wrapper(*arguments, **keywords)

    return wraps(method)(async_wrapper if inspect.iscoroutinefunction(method) else wrapper)


def _type_error_message(path: str, value: Any, form: Any) -> str:
    """Checks a value and its items against the type ``form``. Returns an error message, or an empty string if
    the types match.
    """
    forms = list_union_members(form)
    if not all(map(_is_isinstance_checkable, forms)):
        return ""
    inner = [
        _item_type_error_message(path, value, each)
        for each in forms
        if _is_instance(value, get_origin(each) or each)
    ]
    if inner:
        return inner[0] if all(inner) else ""
    kinds = (get_origin(each) or each for each in forms if each is not NoneType)
    wanted = dict.fromkeys(_TYPE_DESCRIPTIONS.get(kind, kind.__name__) for kind in kinds)
    return f"{path}: pass {' or '.join(wanted)}, not {type(value).__name__}"


def _item_type_error_message(path: str, value: Any, form: Any) -> str:
    if (
        get_origin(form) is Mapping
        and get_args(form)[0] is str
        and not all(isinstance(key, str) for key in value)
    ):
        return f"the keys of {path}: pass str"
    if Any in get_args(form):
        return ""
    if get_origin(form) is Mapping:
        found = (
            _type_error_message(f"the values of {path}", each, get_args(form)[1]) for each in value.values()
        )
    elif get_origin(form) in (Sequence, Collection) or get_args(form)[1:] == (...,):
        found = (
            _type_error_message(f"{path}[{index}]", each, get_args(form)[0])
            for index, each in enumerate(value)
        )
    else:
        return ""
    return next(filter(None, found), "")


def _is_instance(value: Any, kind: type) -> bool:
    if kind in _LIST_LIKE_TYPES:
        return isinstance(value, Collection) and not _is_misread_as_list(value)
    return isinstance(value, _ACCEPTED_SUPERTYPES.get(kind, kind))


@cache
def _is_isinstance_checkable(form: Any) -> bool:
    kind = get_origin(form) or form
    return isinstance(kind, type) and kind not in (Any, type) and not getattr(kind, "_is_protocol", False)


def list_union_members(form: Any) -> list[Any]:
    """Returns the member types of a union. A Literal is replaced by the type of its values, such as ``str``."""
    if isinstance(alias := get_origin(form) or form, TypeAliasType):
        return list_union_members(alias.__value__)
    if get_origin(form) is Annotated:
        return list_union_members(get_args(form)[0])
    if get_origin(form) is Literal:
        return [type(get_args(form)[0])]
    if get_origin(form) in (Union, UnionType):
        return [member for each in get_args(form) for member in list_union_members(each)]
    return [form]
