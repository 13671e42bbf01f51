"""How the objects of one resource become stored bytes, and bytes objects."""

from typing import Any, Final

from msgspec import Raw
from msgspec.structs import replace

from kube.api.resources import Objects
from kube.api.types.core_v1 import Pod, PodSpec
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import DecodeError, encode, encode_into
from kube.apiserver.storage.nil_lists import with_nulls, without_nulls
from kube.base.cache import once_for_equals

LARGE: Final = 64 * 1024
"""A buffer that has held an object of more bytes is not used again."""


@once_for_equals
def _encoded_spec(spec: PodSpec) -> Raw:
    """The JSON of a spec, which the new pods of one template share."""
    return Raw(encode(spec))


class Codec:
    """Stored bytes have no resourceVersion.

    Reading fills in defaults that the version of Kubernetes which wrote the object did not know yet. It also
    accepts the formats of kube-apiserver.
    """

    def __init__(self, objects: Objects) -> None:
        self._objects = objects
        self._buffer = bytearray()

    def encode(self, obj: Any) -> bytes:
        """The JSON in as much memory as it needs. The encoder's own result takes up to half as much again."""
        if obj.__class__ is Pod and not obj.spec.node_name:  # each binding makes a spec of its own
            obj = replace(obj, spec=_encoded_spec(obj.spec))
        buffer, self._buffer = self._buffer, bytearray()  # another thread may encode meanwhile
        encode_into(obj, buffer)
        value = with_nulls(obj, bytes(buffer))
        if len(value) <= LARGE:
            self._buffer = buffer
        return value

    def decode(self, value: bytes) -> tuple[Any, bool]:
        """The object, and whether ``value`` is exactly its JSON: no default was missing. Raises DecodeError."""
        objects, is_own = self._objects, value[:3] != b"k8s"
        read = objects.decode(without_nulls(objects.zero, value)) if is_own else None
        if read is None or objects.misfit(read):
            from kube.apiserver.storage.upstream_values import as_served  # noqa: PLC0415  # most stores have none

            read, is_own = objects.decode(as_served(value)), False
            if misfit := objects.misfit(read):
                raise DecodeError(misfit)
        if not read.metadata.name:
            raise DecodeError("metadata.name is missing")
        try:
            obj = objects.default(read)
        except ApiError as error:  # the CRD has got defaults that make this object too large
            raise DecodeError(str(error)) from None
        return obj, is_own and obj is read
