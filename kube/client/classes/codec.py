"""Converts between JSON and the instances of a user's class."""

import re
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from functools import cache
from typing import Any, Final, get_args

import msgspec
from msgspec import NODEFAULT, UNSET, Struct, inspect

from kube.apimachinery import errors, field, serializer
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.errors import ClassMismatchError
from kube.client.keys import meta_namespace_key
from kube.client.kinds import get_api_version_and_kind

MAP_TYPES: Final = (inspect.DictType, inspect.FrozenDictType)
RECORD_TYPES: Final = (inspect.StructType, inspect.DataclassType, inspect.TypedDictType)
"""The types that are JSON objects with named fields."""
_ERROR_WITH_PATH: Final = re.compile(r"(.*) - at `\$\.?(.*)`", re.DOTALL)

FALLBACK_DECODERS: Final[ContextVar[Mapping[str, Callable[[type, Any], Any]]]] = ContextVar(
    "kube_fallback_decoders"
)
"""How the current task decodes certain objects, by their uid, if they don't fit their class."""


def cache_by_class[T](function: Callable[[Any], T]) -> Callable[[Any], T]:
    """``functools.cache``, whose own annotations don't accept a generic class as the key."""
    return cache(function)


@cache_by_class
def inspect_class(cls: type) -> inspect.StructType:
    """Returns the fields and types of a top-level class. Raises TypeError if it can't describe API objects."""
    get_api_version_and_kind(cls)
    try:
        info = inspect.type_info(serializer.ensure_decoder(cls))
    except (TypeError, NameError) as error:
        raise TypeError(f"{_find_unsupported_field(cls, cls.__name__, set())}: {error}") from None
    assert isinstance(info, inspect.StructType)
    types = {each.encode_name: each.type for each in info.fields}
    if "apiVersion" not in types or getattr(unwrap(types["metadata"]), "cls", None) is not ObjectMeta:
        raise TypeError(
            f"{cls.__name__} needs the fields apiVersion and metadata, an ObjectMeta: derive it from kube.CustomResource"
        )
    return info


def _find_unsupported_field(form: Any, path: str, visited: set[type]) -> str:
    """Returns the path of the innermost field that msgspec rejects, which its own message lacks."""
    parts = [(each, path) for each in get_args(form)]
    if isinstance(form, type) and issubclass(form, Struct) and form not in visited:
        visited.add(form)
        try:
            parts = [(each.type, f"{path}.{each.name}") for each in msgspec.structs.fields(form)]
        except NameError:
            return path
    for part, inner in parts:
        try:
            serializer.ensure_decoder(part)
        except TypeError, NameError:
            return _find_unsupported_field(part, inner, visited)
    return path


def unwrap(info: inspect.Type) -> inspect.Type:
    """Returns a type without its annotations and without ``| None``."""
    if isinstance(info, inspect.Metadata):
        return unwrap(info.type)
    if isinstance(info, inspect.UnionType) and len(info.types) == 2 and info.includes_none:
        return next(unwrap(each) for each in info.types if not isinstance(each, inspect.NoneType))
    return info


def _decode_scalar(kind: type, value: Any) -> Any:
    if not kind.__module__.startswith("kube."):
        raise TypeError(f"{kind.__name__} has no JSON form")
    return serializer.dec_hook(kind, value)


@cache_by_class
def _get_decoder(cls: type) -> msgspec.json.Decoder[Any]:
    inspect_class(cls)
    return msgspec.json.Decoder(cls, dec_hook=_decode_scalar)


def decode[T](cls: type[T], obj: Any) -> T:
    """Converts an object from the server. Raises ClassMismatchError."""
    decoder = _get_decoder(cls)
    try:
        found: T = _decode_leniently(decoder, serializer.encode(obj))
    except Exception as error:  # the class's __post_init__ may raise anything
        path, why = _split_error(error)
        raise ClassMismatchError(
            cls.__name__, meta_namespace_key(obj), f"{path}: {why}" if path else why
        ) from error
    return found


def decode_tree[T](cls: type[T], tree: Mapping[str, Any]) -> T:
    """Converts an object that the user has given. Raises InvalidError, as the server would."""
    try:
        found: T = _decode_leniently(_get_decoder(cls), serializer.encode(tree))
    except msgspec.ValidationError as error:
        path, why = _split_error(error)
        cause = field.invalid(field.Path(path or "<nil>"), field.OMITTED, why)
        raise build_invalid_error(tree, [cause]) from None
    return found


def decode_value(annotation: Any, tree: Any) -> Any:
    """Converts the value of one field. Raises msgspec.ValidationError."""
    form = serializer.ensure_decoder(annotation)
    data = serializer.encode(_normalize(tree, inspect.type_info(form)))
    return msgspec.json.decode(data, type=form, dec_hook=_decode_scalar)


def build_invalid_error(tree: Mapping[str, Any], causes: list[field.FieldError]) -> errors.ApiError:
    metadata, group = tree.get("metadata"), tree["apiVersion"].rpartition("/")[0]
    name = metadata.get("name", "") if isinstance(metadata, Mapping) else ""
    return errors.invalid(f"{tree['kind']}.{group}".rstrip("."), str(name), causes)


def _split_error(error: Exception) -> tuple[str, str]:
    parts = _ERROR_WITH_PATH.fullmatch(str(error))
    return (parts[2], parts[1]) if parts else ("", str(error) or repr(error))


def _decode_leniently(decoder: msgspec.json.Decoder[Any], data: bytes) -> Any:
    try:
        return decoder.decode(data)
    except msgspec.ValidationError:
        cls: Any = decoder.type
        info, tree = inspect_class(cls), parse_json(data)
    assert isinstance(tree, dict)
    if (fallbacks := FALLBACK_DECODERS.get(None)) and (
        uid := tree.get("metadata", {}).get("uid")
    ) in fallbacks:
        return fallbacks[uid](cls, tree)
    return decoder.decode(serializer.encode(_normalize(with_required_status(info, tree), info)))


def with_required_status(info: inspect.StructType, tree: Mapping[str, Any]) -> Mapping[str, Any]:
    """The server stores a new object without a status, whatever the class says."""
    is_required = any(each.encode_name == "status" and each.required for each in info.fields)
    return {"status": {}, **tree} if is_required else tree


def _normalize(value: Any, info: inspect.Type) -> Any:
    """Removes what Kubernetes tolerates and msgspec doesn't: unknown fields in built-in types, null for an
    absent field, and 1.0 for 1.
    """
    info = unwrap(info)
    if isinstance(value, dict) and isinstance(info, RECORD_TYPES):
        return {
            name: _normalize(value[name], each.type)
            for each in info.fields
            if (name := each.encode_name) in value and (value[name] is not None or is_nullable(each.type))
        }
    if isinstance(value, dict) and isinstance(info, MAP_TYPES):
        return {key: _normalize(item, info.value_type) for key, item in value.items()}
    if isinstance(value, list) and isinstance(info, inspect.CollectionType):
        return [_normalize(item, info.item_type) for item in value]
    is_whole = isinstance(value, float) and value.is_integer() and not isinstance(info, inspect.AnyType)
    return int(value) if is_whole else value


def is_nullable(info: inspect.Type) -> bool:
    if isinstance(info, inspect.Metadata):
        return is_nullable(info.type)
    if isinstance(info, inspect.UnionType):
        return any(map(is_nullable, info.types))
    if isinstance(info, inspect.LiteralType):
        return None in info.values
    return isinstance(info, inspect.NoneType | inspect.AnyType | inspect.RawType)


def to_tree(value: Any) -> Any:
    """Returns the JSON tree of a value. Raises TypeError.

    A field is omitted only if it is None or empty, and that is its default. Other defaults are written,
    because the CRD may have different ones, or another field manager may have set the field.
    """
    return parse_json(serializer.encode(_omit_absent_fields(value)))


def to_checked_tree(obj: Any) -> dict[str, Any]:
    """Returns the JSON tree of an object that is about to be written. Constructors check nothing, so this
    raises InvalidError if a value does not match its annotation.
    """
    inspect_class(type(obj))
    tree: dict[str, Any] = to_tree(obj)
    decode_tree(type(obj), tree)
    return tree


def _omit_absent_fields(value: Any) -> Any:
    if isinstance(value, Struct) and not type(value).__module__.startswith("kube."):
        config = value.__struct_config__
        if config.array_like or config.tag is not None:
            return value
        items = ((key, getattr(value, name), empty) for name, key, empty in _list_fields(type(value)))
        return {
            key: _omit_absent_fields(item)
            for key, item, empty in items
            if item is not UNSET and not (is_empty(item) and empty is (item is None))
        }
    if isinstance(value, Mapping):
        return {key: _omit_absent_fields(item) for key, item in value.items()}
    return [_omit_absent_fields(item) for item in value] if isinstance(value, list | tuple) else value


@cache_by_class
def get_fields(cls: type[Struct]) -> tuple[msgspec.structs.FieldInfo, ...]:
    return msgspec.structs.fields(cls)


@cache_by_class
def _list_fields(cls: type[Struct]) -> list[tuple[str, str, bool | None]]:
    """Returns each field's Python name, its JSON name and a flag for its default.

    The flag is True if the default is None, False if it is an empty collection, and None in all other cases.
    """
    defaults = ((each, get_default(each)) for each in msgspec.structs.fields(cls))
    return [(each.name, each.encode_name, it is None if is_empty(it) else None) for each, it in defaults]


def get_default(of: inspect.Field | msgspec.structs.FieldInfo) -> Any:
    """Returns a field's default, or NODEFAULT."""
    return of.default if of.default_factory is NODEFAULT else of.default_factory()


def is_empty(value: Any) -> bool:
    """Returns whether a value is None or an empty collection."""
    return value is None or (
        isinstance(value, list | tuple | set | frozenset | Mapping | msgspec.Raw) and not value
    )
