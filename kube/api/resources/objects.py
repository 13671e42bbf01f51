"""Decodes, defaults, converts and compares the objects of a resource."""

from collections.abc import Iterable
from functools import cache, cached_property
from importlib import import_module
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import astuple, replace

from kube.api.defaults import apply_defaults, get_defaulter
from kube.api.merge_schema import get_builtin_merge_schema
from kube.api.patch_schema import go_package_and_type_name, patch_schema
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import MAX_OBJECTS, MAX_OBJECTS_OF_PODS
from kube.apimachinery.json.text import JsonTree, parse_json
from kube.apimachinery.managedfields.diff import diff_objects
from kube.apimachinery.managedfields.fieldsets import FieldTree
from kube.apimachinery.managedfields.schema import SchemaNode
from kube.apimachinery.managedfields.updater import MissingVersionError
from kube.apimachinery.patch.strategic import PatchSchema
from kube.apimachinery.serializer import IGNORE, DecodeError, DecodeResult, decode, decode_strict, encode
from kube.base.concurrency.cost import sort_in_chunks
lazy from kube.api.conversion.convert import convert_api_version
lazy from kube.api.go_types import format_type_mismatch

StructType = type[Struct]

_LARGE_BODY_BYTES: Final = 64 * 1024
"""A request body above this size has its large maps sorted after decoding, to speed up later encoding."""
_LARGE_MAP_KEYS: Final = 5_000
"""A map with more than this many keys counts as large."""


_POD_KINDS: Final = frozenset(
    (
        *("Pod", "PodTemplate", "ReplicationController"),
        *("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
        *("CronJob", "Job"),
    )
)


class ObjectHandler:
    """The operations on objects of one built-in kind: decoding, defaulting, conversion and comparison.

    The API server accesses objects only through these methods, so that it can also handle custom resources,
    which have no typed Struct. Custom resources use a subclass.
    """

    is_converted_by_webhook = False
    """Whether objects can only be converted by the CRD's conversion webhook."""
    must_name_kind = False
    """Whether a request's body must have the kind and apiVersion. For built-in kinds, the URL is enough."""

    def __init__(self, kind: StructType) -> None:
        self.type = kind

    @cached_property
    def zero(self) -> Any:
        """An empty object with only its kind and apiVersion set."""
        return self.type()

    @cached_property
    def max_nested_json_objects(self) -> int:
        """The maximum number of nested JSON objects in one object of this kind."""
        return MAX_OBJECTS_OF_PODS if self.zero.kind in _POD_KINDS else MAX_OBJECTS

    def is_instance(self, obj: Any) -> bool:
        """Returns whether ``obj`` is of this kind and version."""
        return isinstance(obj, self.type)

    def describe_type_mismatch(self, obj: Any) -> str:
        """Returns why an object read from the store does not match this kind and version, or an empty string."""
        own = self.zero
        if obj.kind == own.kind and self._can_read_version(obj.api_version):
            return ""
        return f"kind {quote(obj.kind)} of {quote(obj.api_version)} where {own.kind} of {own.api_version} belongs"

    def _can_read_version(self, api_version: str) -> bool:
        return bool(api_version == self.zero.api_version)

    def convert_to_handler_version(self, obj: Any) -> Any:
        """Converts ``obj`` to this handler's API version. Raises LookupError if there is no conversion."""
        return convert_api_version(obj, self.type)

    def decode(self, data: bytes) -> Any:
        """Decodes an object from JSON without applying defaults. Raises DecodeError."""
        try:
            return decode(self.type, data)
        except DecodeError as error:
            raise _reword_error_with_go_types(error) from None

    def decode_strict(
        self, data: bytes, mode: str = IGNORE, *, encoded: bool = False, converts: bool = False
    ) -> DecodeResult[Any]:
        """Decodes an object from JSON, and reports unknown and duplicate fields unless ``mode`` is Ignore.
        Raises DecodeError.

        Set ``encoded`` if this process encoded the data, to skip the check for duplicate fields. Set
        ``converts`` to accept floats such as 1.0 in integer fields.
        """
        try:
            decoded = decode_strict(self.type, data, mode, encoded=encoded, converts=converts)
        except DecodeError as error:
            raise _reword_error_with_go_types(error) from None
        return (
            decoded
            if len(data) <= _LARGE_BODY_BYTES
            else replace(decoded, object=_with_sorted_maps(decoded.object))
        )

    @cached_property
    def has_defaults(self) -> bool:
        return type(self).default is not ObjectHandler.default or get_defaulter(self.type) is not None

    def default(self, obj: Any) -> Any:
        """Returns ``obj`` with defaults applied, or the same object if nothing was missing."""
        return apply_defaults(obj)

    def apply_defaults_after_merge(self, obj: Any) -> Any:
        """Applies defaults after server-side apply or mutating admission.

        Invalid nulls stay in a custom resource, whereas ``default`` removes them.
        """
        return self.default(obj)

    @cached_property
    def patch_schema(self) -> PatchSchema | None:
        """The schema for strategic merge patches, or None if the kind doesn't support them."""
        return patch_schema(self.type)

    @cached_property
    def merge_schema(self) -> SchemaNode:
        """The schema that server-side apply uses to merge fields and track their ownership."""
        return get_builtin_merge_schema(*go_package_and_type_name(self.type))

    def copy_fields_from(self, obj: Any, source: Any, names: Iterable[str]) -> Any:
        """Returns ``obj`` with the named top-level fields copied from ``source``. ``names`` are JSON names."""
        return copy_fields_from(obj, source, names)

    def to_json_tree(self, obj: Any) -> JsonTree:
        return parse_json(encode(obj))

    def handler_for_unserved_version(self, api_version: str) -> ObjectHandler:
        """Returns the ``ObjectHandler`` for an API version that is not served but still appears in
        managedFields. Raises MissingVersionError or RemovedVersionError.
        """
        raise MissingVersionError(api_version)

    def with_target_api_version(self, tree: JsonTree, source: ObjectHandler) -> JsonTree:
        """Converts a JSON tree from the version of ``source`` to this version, without applying defaults."""
        return self.to_json_tree(self.convert_to_handler_version(source.decode(encode(tree))))

    def diff(self, old: Any, new: Any, ignored: FieldTree) -> tuple[FieldTree, FieldTree]:
        """See ``diff_objects``."""
        return diff_objects(self.merge_schema, old, new, ignored)

    def encode_differing_fields(self, old: Any, new: Any) -> tuple[bytes, bytes]:
        """Encodes both objects as JSON, omitting the fields that are equal."""
        left, right = without_equal_fields(old, new)
        return encode(left), encode(right)


def _reword_error_with_go_types(error: DecodeError) -> DecodeError:
    """Rewrites a decode error to use Go's type names, such as ``v1.RestartPolicy`` instead of ``string``."""
    if error.mismatch is None:
        return error
    return DecodeError(format_type_mismatch(error.mismatch), error.mismatch)


def _with_sorted_maps(obj: Any) -> Any:
    """Returns the object with the keys of its large maps sorted.

    The encoder sorts map keys on every call, and is three times faster if they are already sorted.
    """
    maps = {
        name: {key: value[key] for key in sort_in_chunks(tuple(value))}
        for name, value in zip(obj.__struct_fields__, astuple(obj), strict=True)
        if isinstance(value, dict) and len(value) > _LARGE_MAP_KEYS
    }
    return replace(obj, **maps) if maps else obj


def copy_fields_from(struct: Any, source: Any, names: Iterable[str]) -> Any:
    """Returns a copy of ``struct`` with the named fields taken from ``source``. ``names`` are JSON names;
    unknown ones are ignored.
    """
    known = struct.__struct_encode_fields__
    attributes = [struct.__struct_fields__[known.index(name)] for name in names if name in known]
    return replace(struct, **{attribute: getattr(source, attribute) for attribute in attributes})


def without_equal_fields(old: Struct, new: Struct) -> tuple[Struct, Struct]:
    """Returns copies of two structs of the same type that keep only the fields that differ."""
    left: dict[str, Any] = {}
    right: dict[str, Any] = {}
    for name, before, after in zip(old.__struct_fields__, astuple(old), astuple(new), strict=True):
        if before is after or before == after:
            continue
        if isinstance(before, Struct) and before.__class__ is after.__class__:
            left[name], right[name] = without_equal_fields(before, after)
        else:
            left[name], right[name] = before, after
    return old.__class__(**left), new.__class__(**right)


@cache
def get_object_handler(reference: str) -> ObjectHandler:
    """Returns the ``ObjectHandler`` for a ``module:Name`` Struct reference, importing the module."""
    module, _, name = reference.partition(":")
    return ObjectHandler(getattr(import_module(module), name))
