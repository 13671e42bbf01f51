"""Represents custom resources as Structs with typed metadata. All other fields are plain JSON trees.

A Struct class is generated for each set of top-level field names, so custom resources work with msgspec like
built-in kinds do. The JSON trees are shared between the cache and all readers, and must not be modified.
"""

import re
from collections.abc import Mapping
from keyword import iskeyword
from typing import Any, ClassVar, Final
from weakref import WeakValueDictionary

import msgspec
from msgspec.structs import astuple

from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.accessor import with_metadata
from kube.apimachinery.meta.hints import install_attribute_hints
from kube.apimachinery.meta.struct import ApiStruct, always, shared
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import DecodeError, encode

COMMON_FIELDS: Final = ("kind", "apiVersion", "metadata")
"""The fields that every object has. An object's other fields are called its body."""

_JSON_FIELD_NAMES: Final = {"api_version": "apiVersion"}
_NEEDS_ESCAPE: Final = re.compile(r'["\\\x00-\x1f]')
"""Matches the characters that msgspec does not allow in a Struct's field name."""


class CustomObject(ApiStruct, frozen=True, kw_only=True, rename=_JSON_FIELD_NAMES):
    """The base class of all custom resources. An object with only kind, apiVersion and metadata has exactly
    this type.

    ``spec`` and ``status`` are None if the object lacks them, so reading them never raises an error.
    """

    spec: ClassVar[Any] = None
    status: ClassVar[Any] = None

    kind: str = always("")
    api_version: str = always("")
    metadata: ObjectMeta = shared(ObjectMeta)

    def __reduce__(self) -> tuple[Any, ...]:
        """Supports pickling, which can't look up the dynamically created subclasses by name."""
        return build_custom_object, (self.kind, self.api_version, self.metadata, non_metadata_fields(self))


install_attribute_hints((CustomObject,))


def _attribute_name(name: str, position: int) -> str:
    """Returns the Python attribute name for a field: its own name if usable, otherwise one based on its position."""
    usable = (
        name.isidentifier() and not iskeyword(name) and not name.startswith("_") and name != "api_version"
    )
    return name if usable else f"_{position}"


_STRUCT_CLASS_CACHE: Final[WeakValueDictionary[tuple[str, ...], type[CustomObject]]] = WeakValueDictionary()
"""The Struct class for each tuple of field names."""


def _get_struct_class(names: tuple[str, ...]) -> type[CustomObject]:
    """Returns the Struct class for objects whose body has exactly these fields. Raises DecodeError."""
    if not names:
        return CustomObject
    # Reuse a class as long as it has instances. Instances of different classes never compare equal.
    if (known := _STRUCT_CLASS_CACHE.get(names)) is not None:
        return known
    for name in filter(_NEEDS_ESCAPE.search, names):
        raise DecodeError(
            f"field {quote(name)}: a top-level name with a quotation mark, a backslash or a control character is not"
            " supported; rename the field, or move it into spec"
        )
    attributes = [_attribute_name(name, position) for position, name in enumerate(names)]
    made: Any = msgspec.defstruct(
        "CustomObject",
        [(attribute, Any) for attribute in attributes],
        bases=(CustomObject,),
        module=__name__,
        frozen=True,
        kw_only=True,
        gc=False,
        rename=_JSON_FIELD_NAMES | dict(zip(attributes, names, strict=True)),
    )
    install_attribute_hints((made,))
    return _STRUCT_CLASS_CACHE.setdefault(names, made)


def build_custom_object(
    kind: str, api_version: str, metadata: ObjectMeta, body: Mapping[str, Any]
) -> CustomObject:
    """Builds a custom object. The fields of ``body`` are encoded in sorted order."""
    names = tuple(sorted(body))
    cls = _get_struct_class(names)
    values = dict(zip(cls.__struct_fields__[len(COMMON_FIELDS) :], map(body.get, names), strict=True))
    return cls(kind=kind, api_version=api_version, metadata=metadata, **values)


def non_metadata_fields(obj: CustomObject) -> dict[str, Any]:
    """All fields except kind, apiVersion and metadata, by name."""
    return dict(
        zip(
            obj.__struct_encode_fields__[len(COMMON_FIELDS) :],
            astuple(obj)[len(COMMON_FIELDS) :],
            strict=True,
        )
    )


def with_body(obj: CustomObject, body: Mapping[str, Any]) -> CustomObject:
    return build_custom_object(obj.kind, obj.api_version, obj.metadata, body)


def to_json_tree(obj: CustomObject) -> dict[str, Any]:
    """Returns the object as a JSON tree. The fields other than kind, apiVersion and metadata are shared with
    the object, not copied.
    """
    metadata = parse_json(encode(obj.metadata))
    return {"apiVersion": obj.api_version, "kind": obj.kind, "metadata": metadata, **non_metadata_fields(obj)}


def to_json_without_managed_fields(obj: CustomObject) -> dict[str, Any]:
    """Returns the JSON tree to validate. It omits managedFields, which can be large and is invisible to
    schemas and rules.
    """
    return to_json_tree(with_metadata(obj, "managed_fields", ()))
