"""The CRD strategy. It tracks every version that objects may be stored in, and keeps a deleted CRD until its
objects are gone.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresourcedefinition (strategy.go, etcd.go).
"""

import re
from typing import Any, Final

from msgspec.structs import astuple, replace

from kube.api.apiextensions.conditions import CLEANUP_FINALIZER, DELETION_PENDING, with_condition
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.meta.struct import ApiStruct
from kube.apimachinery.serializer import encode
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy

_WHOLE_FLOAT: Final = re.compile(rb'":-?\d+\.0[,}]')


def _whole_floats_to_ints(value: Any) -> Any:
    """Converts whole floats to integers recursively, because Go encodes them as ``minimum: 1``, not ``1.0``."""
    if isinstance(value, float):
        return int(value) if value.is_integer() and abs(value) < 2**53 else value
    if isinstance(value, ApiStruct):
        members = zip(value.__struct_fields__, astuple(value), strict=True)
        return replace(
            value, **{name: _whole_floats_to_ints(each) for name, each in members if each or each == 0}
        )
    if isinstance(value, tuple):
        return tuple(map(_whole_floats_to_ints, value))
    return (
        {key: _whole_floats_to_ints(each) for key, each in value.items()}
        if isinstance(value, dict)
        else value
    )


def with_stored_versions(crd: CustomResourceDefinition) -> CustomResourceDefinition:
    """Returns the CRD with its storage version appended to ``status.storedVersions``."""
    known = crd.status.stored_versions
    storage = next((version.name for version in crd.spec.versions if version.storage), None)
    if storage is None or storage in known:
        return crd
    return replace(crd, status=replace(crd.status, stored_versions=(*known, storage)))


class CrdStrategy(RegistryStrategy):
    def prepare_for_create(
        self, ctx: RequestContext, obj: CustomResourceDefinition
    ) -> CustomResourceDefinition:
        return with_stored_versions(super().prepare_for_create(ctx, obj))

    def prepare_for_update(
        self, ctx: RequestContext, new: CustomResourceDefinition, old: CustomResourceDefinition
    ) -> CustomResourceDefinition:
        return with_stored_versions(super().prepare_for_update(ctx, new, old))

    def canonicalize(self, obj: CustomResourceDefinition) -> CustomResourceDefinition:
        return (
            replace(obj, spec=_whole_floats_to_ints(obj.spec))
            if _WHOLE_FLOAT.search(encode(obj.spec))
            else obj
        )

    def must_keep_even_without_finalizers(self, obj: CustomResourceDefinition) -> bool:
        """Returns True until the CRD is marked for deletion, so that the first DELETE never removes it."""
        return obj.metadata.deletion_timestamp is None

    def mark_as_deleting(self, obj: CustomResourceDefinition, now: float) -> CustomResourceDefinition:
        meta = obj.metadata
        if meta.deletion_timestamp is not None:
            return obj
        finalizers = tuple(dict.fromkeys((*meta.finalizers, CLEANUP_FINALIZER)))
        return replace(
            obj,
            metadata=replace(meta, deletion_timestamp=time_from_unix_seconds(now), finalizers=finalizers),
            status=with_condition(obj.status, DELETION_PENDING, now),
        )
