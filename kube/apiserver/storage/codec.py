"""Encodes the objects of one resource for storage, and decodes stored values."""

import re
from typing import Any, Final

from msgspec import Raw
from msgspec.structs import replace

from kube.api.releases import gated_fields
from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod, PodSpec, Service, TypedObjectReference
from kube.apimachinery.errors import ApiError
from kube.apimachinery.serializer import DecodeError, encode, encode_into
from kube.apiserver.storage.nil_lists import empty_lists_to_null, nulls_to_zero_values
from kube.base.cache import memoize_recent_calls
lazy from kube.apiserver.storage.upstream_values import kube_apiserver_value_to_json

MAX_REUSED_BUFFER_BYTES: Final = 64 * 1024
"""The encode buffer is not reused after it has held an object larger than this many bytes."""
_EXIT_CODE: Final = re.compile(rb'(?<="exitCode":)(?:true|false|-?\d{10,})')


@memoize_recent_calls
def _encode_pod_spec(spec: PodSpec) -> Raw:
    """Encodes a pod spec. The result is cached because new pods from the same template have equal specs."""
    return Raw(encode(spec))


class Codec:
    """Converts between objects and stored bytes, which contain no resourceVersion.

    Decoding applies defaults that were added after the object was written. It also accepts kube-apiserver's
    storage formats.
    """

    def __init__(self, objects: ObjectHandler, features: EnabledFeatureGates = LATEST) -> None:
        self._objects = objects
        self._features = features
        self._buffer = bytearray()

    def encode(self, obj: Any) -> bytes:
        """Returns the object's JSON."""
        # Cache the spec's JSON only for unscheduled pods, whose specs are often identical.
        if obj.__class__ is Pod and not obj.spec.node_name:
            obj = replace(obj, spec=_encode_pod_spec(obj.spec))
        # Swap the shared buffer out, so that no other thread can write to it meanwhile.
        buffer, self._buffer = self._buffer, bytearray()
        # Encode into a buffer and copy it, because msgspec's own result can use 50% more memory than needed.
        encode_into(obj, buffer)
        value = empty_lists_to_null(obj, bytes(buffer))
        if len(value) <= MAX_REUSED_BUFFER_BYTES:
            self._buffer = buffer
        return value

    def decode(self, value: bytes) -> tuple[Any, bool]:
        """Returns (object, is_exact). Raises DecodeError.

        ``is_exact`` is False if the stored value needed conversion or defaults.
        """
        try:
            return self._decode(value)
        except DecodeError:
            if not isinstance(self._objects.zero, Pod):
                raise
        return self._decode(_EXIT_CODE.sub(_repair_exit_code, value))[0], False

    def _decode(self, value: bytes) -> tuple[Any, bool]:
        objects, is_own = self._objects, value[:3] != b"k8s"
        read = objects.decode(nulls_to_zero_values(objects.zero, value)) if is_own else None
        if read is None or objects.describe_type_mismatch(read):
            read, is_own = objects.decode(kube_apiserver_value_to_json(value)), False
            if misfit := objects.describe_type_mismatch(read):
                raise DecodeError(misfit)
        if not read.metadata.name:
            raise DecodeError("metadata.name is missing")
        try:
            obj = objects.default(read)
        except ApiError as error:  # applying the CRD's new defaults made the object too large
            raise DecodeError(str(error)) from None
        if obj is not read and self._features is not LATEST:
            # A field whose feature gate is off gets no default.
            obj = gated_fields.disabled_field_matcher(obj.__class__, self._features).drop_from(obj, read)
            obj = read if obj == read else obj
        if obj.__class__ in (Service, PersistentVolumeClaim):
            obj = _add_successor_fields(obj)
        return obj, is_own and obj is read


def _repair_exit_code(found: re.Match[bytes]) -> bytes:
    """Releases up to 0.5.0 stored a coroutine's result as the exit code, even if it was not an int32."""
    return b"0" if found[0] == b"false" else b"1"


def _add_successor_fields(obj: Any) -> Any:
    """Fills in clusterIPs or dataSourceRef, which an object lacks if an old Kubernetes stored it."""
    spec = obj.spec
    if isinstance(obj, Service):
        if spec.cluster_ip and not spec.cluster_ips:
            return replace(obj, spec=replace(spec, cluster_ips=(spec.cluster_ip,)))
    elif (source := spec.data_source) is not None and spec.data_source_ref is None:
        reference = TypedObjectReference(api_group=source.api_group, kind=source.kind, name=source.name)
        return replace(obj, spec=replace(spec, data_source_ref=reference))
    return obj
