"""Says in Python's terms what is wrong with an object: the path of the field, and what to pass there.

Structs don't check their arguments, and the decoder's messages are Go's. This check is slow, so it runs only after an
object was refused. Messages name the types of values and not the values, which may be secret.
"""

import difflib
import inspect
import re
import warnings
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from math import ceil
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Union, get_args, get_origin

import msgspec

from kube.api.resources import Resource
from kube.api.types.core_v1 import Secret
from kube.apimachinery import serializer
from kube.apimachinery.arguments import Conversions, as_given
from kube.apimachinery.errors import ApiError, InvalidError, bad_request
from kube.apimachinery.meta.v1 import Preconditions
from kube.client import models

_SHOWN: Final = 5
_UNKNOWN: Final = re.compile(r'unknown field "(.*?)"')
_STEP: Final = re.compile(r"\[(\d+)\]|\['(.*?)'\]|([^.\[\]]+)")

TOLERATED: Final[Conversions] = {
    # Programs may rely on passing other types for these.
    "dry_run": bool,
    "grace_period_seconds": int,
    "limit": int,
    "name": models.manifest,  # the place of the patch in patch(obj, model)
    "preconditions": lambda given: msgspec.convert(given, serializer.prepared(Preconditions)),
    "resource_version": str,
    "timeout_seconds": lambda given: ceil(float(given)),
    # These have better messages of their own.
    "field_selector": as_given,
    "label_selector": as_given,
    "patch": as_given,
}
"""The arguments of ``Client`` for which a value of the wrong type is not refused at once."""


def refusal(obj: Any, kind: type) -> ApiError | None:
    """400 for a typed object or a dict that is no ``kind``; None if no mistake is found."""
    found = list(_mistakes(obj, kind, ""))
    if isinstance(obj, msgspec.Struct) and isinstance(getattr(obj, "metadata", None), Mapping):
        found.insert(0, "metadata: pass ObjectMeta, not dict, or give the whole object as a dict")
    name = obj.get("kind") if isinstance(obj, Mapping) else getattr(obj, "kind", "")
    return bad_request(f"{name or kind.__name__}: {'; '.join(found[:_SHOWN])}") if found else None


@contextmanager
def noting_wrong_types(patch: Any, resource: Resource, subresource: str) -> Iterator[None]:
    """The server's error for a wrong type in a patch does not always name the field, so it gets a note."""
    try:
        yield
    except InvalidError as error:
        if isinstance(patch, Mapping) and not resource.is_custom and subresource in ("", "status"):
            # Directives such as $patch are unknown fields too, and they are no mistake.
            found = [why for why in _mistakes(patch, resource.type, "") if not _UNKNOWN.match(why)]
            for why in found[:_SHOWN]:
                error.add_note(why)
        raise


def note_missing_status(error: ApiError, resource: Resource, subresource: str) -> None:
    """A server gives the same 404 for a missing object and for a CRD without the subresource."""
    if subresource == "status" and resource.is_custom:
        error.add_note(
            f"if the object exists, add `subresources: {{status: {{}}}}` to the CRD {resource.group_resource}"
        )


def warn_of_base64(obj: Any) -> None:
    """Text in a Secret's ``data`` is most likely a mistake, but programs may rely on its being decoded."""
    data: Any = obj.data if isinstance(obj, Secret) else None
    if isinstance(data, Mapping) and (keys := [key for key in data if isinstance(data[key], str)]):
        why = f"data[{keys[0]!r}] of a Secret is a str, so it is decoded as base64"
        _warn(f"{why}: pass text in string_data, or bytes in data")


def warn_of_unknown_keys(obj: Any) -> None:
    """For the dicts in a typed object. Programs may rely on such keys being left out."""
    for why in filter(_UNKNOWN.match, _mistakes(obj, type(obj), "")):
        _warn(f"{type(obj).__name__} is written without the {why}")


def warn_of_dropped_fields(answers: Iterable[str], written: Any) -> None:
    """Pass on the server's warnings about unknown fields, with the nearest name. ``written`` is the stored object."""
    for why in answers:
        if unknown := _UNKNOWN.search(why):
            _warn(f"{written.kind} is written without the {unknown[0]}{_nearest(type(written), unknown[1])}")


def _nearest(form: Any, path: str) -> str:
    """Return a hint for the first name in the path that the type lacks, or "" if no field has a similar name."""
    for index, _, name in _STEP.findall(path):
        form = _members(form)[0]
        if index and get_origin(form) is tuple:
            form = get_args(form)[0]
        elif _is_struct(form):
            forms = {field.encode_name: field.type for field in msgspec.structs.fields(form)}
            if name not in forms:
                return "".join(
                    f": did you mean {near}?" for near in difflib.get_close_matches(name, forms, 1)
                )
            form = forms[name]
        else:
            break
    return ""


def steps_to(complaint: str, data: bytes, kind: type) -> tuple[str | int, ...]:
    """The keys and indexes that lead to the field in a JSON object that the decoder complains of; none if it is not
    found. For a wrong type, the decoder's own path has neither indexes nor the keys of maps.
    """
    if unknown := _UNKNOWN.search(complaint):
        path = unknown[1]
    else:
        try:
            found = _mistakes(msgspec.json.decode(data), kind, "")
            path = next((each for each in found if not _UNKNOWN.match(each)), "").partition(": ")[0]
        except (msgspec.DecodeError, RecursionError, TypeError):
            return ()
    return tuple(int(index) if index else key or name for index, key, name in _STEP.findall(path))


def _warn(text: str) -> None:
    """The warning names the line of the program that has called the client."""
    level, frame = 1, inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").startswith("kube."):
        level, frame = level + 1, frame.f_back
    warnings.warn(text, stacklevel=level)


def _mistakes(value: Any, form: Any, path: str) -> Iterator[str]:
    if value is None:
        return
    forms = _members(form)
    origin = get_origin(forms[0]) or forms[0]
    if origin is tuple and isinstance(value, list | tuple):
        for index, item in enumerate(value):
            yield from _mistakes(item, get_args(forms[0])[0], f"{path}[{index}]")
    elif origin is Mapping and isinstance(value, Mapping):
        for key, item in value.items():
            yield from _mistakes(item, get_args(forms[0])[1], f"{path}[{key!r}]")
    elif _is_struct(origin) and isinstance(value, (origin, Mapping)):
        yield from _in_fields(value, origin, f"{path}." if path else "")
    elif why := "another type" if _is_struct(origin) else _misfit(value, form):
        if origin is bytes and isinstance(value, str):
            why = "pass bytes or base64; the plain text of a Secret belongs in string_data (stringData)"
        elif not _is_like(value, forms):
            why = f"pass {' or '.join(map(_name, forms))}, not {type(value).__name__}"
        yield f"{path}: {why}"


def _in_fields(value: Any, kind: type[msgspec.Struct], path: str) -> Iterator[str]:
    fields = msgspec.structs.fields(kind)
    if not isinstance(value, Mapping):
        for field in fields:
            yield from _mistakes(getattr(value, field.name), field.type, path + field.name)
        return
    forms = {field.encode_name: field.type for field in fields}
    for name, item in value.items():
        if name in forms:
            yield from _mistakes(item, forms[name], path + name)
        else:
            near = difflib.get_close_matches(str(name), forms, 1)
            hint = f"did you mean {near[0]}?" if near else f"{kind.__name__} has {', '.join(forms)}"
            yield f'unknown field "{path}{name}": {hint}'


def _misfit(value: Any, form: Any) -> str:
    """Why the decoder does not take the value, or ""."""
    try:
        msgspec.json.decode(
            serializer.encode(value), type=serializer.prepared(form), dec_hook=serializer.dec_hook
        )
    except (TypeError, msgspec.ValidationError) as error:
        return str(error)
    return ""


def _is_like(value: Any, forms: list[Any]) -> bool:
    """Whether the value has the right type, so that only its content is wrong."""
    return not isinstance(value, bool) and any(
        form in (Any, msgspec.Raw) or isinstance(value, get_origin(form) or form) for form in forms
    )


def _members(form: Any) -> list[Any]:
    """The types in a union, without None and annotations."""
    if get_origin(form) is Annotated:
        return _members(get_args(form)[0])
    if get_origin(form) in (Union, UnionType):
        return [member for each in get_args(form) if each is not NoneType for member in _members(each)]
    return [form]


def _is_struct(form: Any) -> bool:
    return isinstance(form, type) and issubclass(form, msgspec.Struct)


def _name(form: Any) -> str:
    if container := {tuple: "a list", Mapping: "a dict"}.get(get_origin(form)):
        return f"{container} of {_name(_members(get_args(form)[get_origin(form) is Mapping])[0])}"
    return "str" if issubclass(form, str) else str(form.__name__)
