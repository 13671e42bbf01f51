"""The objects of a row of the resource table: how they are read, completed and patched."""

from collections.abc import Callable, Iterable
from functools import cache, partial
from importlib import import_module
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import astuple, replace

from kube.api.changes import replaced_values
from kube.api.defaults import default, defaulter
from kube.api.merge_schema import merge_schema
from kube.api.patch_schema import patch_schema, type_key
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.body_limits import MAX_OBJECTS, MAX_OBJECTS_OF_PODS
from kube.apimachinery.json.text import JsonTree, parse
from kube.apimachinery.managedfields.fieldsets import FieldSet
from kube.apimachinery.managedfields.schema import Node
from kube.apimachinery.managedfields.updater import MissingVersionError
from kube.apimachinery.patch.strategic import PatchSchema
from kube.apimachinery.serializer import IGNORE, Decoded, DecodeError, decode, decode_strict, encode
from kube.base.cost import in_order
from kube.base.on_demand import cached_property

StructType = type[Struct]

_LONG: Final = 64 * 1024
"""The length of a body that may have a large map."""
_MANY: Final = 5_000
"""The number of keys of a large map."""


_POD_KINDS: Final = frozenset(
    (
        *("Pod", "PodTemplate", "ReplicationController"),
        *("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"),
        *("CronJob", "Job"),
    )
)


class Objects:
    """The objects of one built-in kind.

    The API server knows kinds only through these methods, never by their Struct, because custom resources have
    none. The row of a custom resource gives objects with other methods.
    """

    is_converted_by_webhook = False
    """Whether only a webhook of the definition can convert them."""
    must_name_kind = False
    """Whether a request's body must have the kind and apiVersion. For built-in kinds, the URL is enough."""

    def __init__(self, kind: StructType) -> None:
        self.type = kind

    @cached_property
    def zero(self) -> Any:
        """The object with nothing set but its kind and apiVersion."""
        return self.type()

    @cached_property
    def max_objects(self) -> int:
        """The most objects in braces that one may contain."""
        return MAX_OBJECTS_OF_PODS if self.zero.kind in _POD_KINDS else MAX_OBJECTS

    def includes(self, obj: Any) -> bool:
        """Whether ``obj`` is one of them."""
        return isinstance(obj, self.type)

    def misfit(self, obj: Any) -> str:
        """Why an object that was read from the store can't be one of them; empty if it can."""
        own = self.zero
        if obj.kind == own.kind and self._can_read(obj.api_version):
            return ""
        return f"kind {quote(obj.kind)} of {quote(obj.api_version)} where {own.kind} of {own.api_version} belongs"

    def _can_read(self, api_version: str) -> bool:
        return bool(api_version == self.zero.api_version)

    def convert(self, obj: Any) -> Any:
        """``obj`` of another version in this one. Raises LookupError."""
        from kube.api.conversion.convert import convert  # noqa: PLC0415  # types, which the table alone never needs

        return convert(obj, self.type)

    def decode(self, data: bytes) -> Any:
        """An object from its JSON, without defaults. Raises DecodeError."""
        try:
            return decode(self.type, data)
        except DecodeError as error:
            raise _in_terms_of_go(error) from None

    def decode_strict(
        self, data: bytes, mode: str = IGNORE, *, encoded: bool = False, converts: bool = False
    ) -> Decoded[Any]:
        """The same, with the unknown and repeated fields unless the mode is Ignore. Raises DecodeError.

        ``encoded`` and ``converts`` are for data that was encoded here, as in `serializer.decode_strict`.
        """
        try:
            decoded = decode_strict(self.type, data, mode, encoded=encoded, converts=converts)
        except DecodeError as error:
            raise _in_terms_of_go(error) from None
        return decoded if len(data) <= _LONG else replace(decoded, object=_with_sorted_maps(decoded.object))

    @cached_property
    def has_defaults(self) -> bool:
        return type(self).default is not Objects.default or defaulter(self.type) is not None

    def default(self, obj: Any) -> Any:
        """``obj`` with its defaults filled in; ``obj`` itself if nothing was missing."""
        return default(obj)

    def default_merged(self, obj: Any) -> Any:
        """The same for the result of an apply or of mutating admission, which keeps nulls that a body would lose."""
        return self.default(obj)

    @cached_property
    def patch_schema(self) -> PatchSchema | None:
        """How strategic merge patches treat the fields; None for kinds that don't support such patches."""
        return patch_schema(self.type)

    @cached_property
    def merge_schema(self) -> Node:
        """How server-side apply treats the fields, and which of them can have an owner."""
        return merge_schema(*type_key(self.type))

    def with_fields_of(self, obj: Any, source: Any, names: Iterable[str]) -> Any:
        """``obj`` with the top-level fields of ``source`` that have these names in JSON."""
        return with_fields_of(obj, source, names)

    def tree(self, obj: Any) -> JsonTree:
        return parse(encode(obj))

    def in_unserved_version(self, api_version: str) -> "Objects":
        """The objects of a version that only managed fields name. Raises MissingVersionError or RemovedVersionError."""
        raise MissingVersionError(api_version)

    def converted(self, tree: JsonTree, source: "Objects") -> JsonTree:
        """The tree of an object of another version in this one, without defaults that it lacks."""
        return self.tree(self.convert(source.decode(encode(tree))))

    @cached_property
    def replaced_values(self) -> Callable[[Any, Any], FieldSet | None]:
        """Returns the fields in which two objects differ if only values were replaced, else None."""
        return partial(replaced_values, self.merge_schema)

    def changes(self, old: Any, new: Any) -> bytes:
        """The JSON of the fields in which two objects differ, with both values. Equal changes have equal bytes."""
        pairs = zip(old.__struct_fields__, astuple(old), astuple(new), strict=True)
        return encode(
            {name: (left, right) for name, left, right in pairs if left is not right and left != right}
        )

    def differing(self, old: Any, new: Any) -> tuple[bytes, bytes]:
        """The JSON of two objects, without fields that are equal."""
        left, right = without_equal_fields(old, new)
        return encode(left), encode(right)


def _in_terms_of_go(error: DecodeError) -> DecodeError:
    """The error with the names of Go's types: ``v1.RestartPolicy`` instead of ``string``."""
    if error.mismatch is None:
        return error
    from kube.api.go_types import message  # noqa: PLC0415  # only for this message

    return DecodeError(message(error.mismatch), error.mismatch)


def _with_sorted_maps(obj: Any) -> Any:
    """The object with the keys of its large maps in order.

    Encoding sorts them each time, and that takes three times as long if they are not in order.
    """
    maps = {
        name: {key: value[key] for key in in_order(tuple(value))}
        for name, value in zip(obj.__struct_fields__, astuple(obj), strict=True)
        if isinstance(value, dict) and len(value) > _MANY
    }
    return replace(obj, **maps) if maps else obj


def with_fields_of(struct: Any, source: Any, names: Iterable[str]) -> Any:
    """A copy of a struct with those fields of another one that have these names in JSON. Unknown names are ignored."""
    known = struct.__struct_encode_fields__
    attributes = [struct.__struct_fields__[known.index(name)] for name in names if name in known]
    return replace(struct, **{attribute: getattr(source, attribute) for attribute in attributes})


def without_equal_fields(old: Struct, new: Struct) -> tuple[Struct, Struct]:
    """Two structs of one type, with the fields in which they differ."""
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
def objects_of(reference: str) -> Objects:
    """The objects of the Struct ``module:Name``. This imports the module."""
    module, _, name = reference.partition(":")
    return Objects(getattr(import_module(module), name))
