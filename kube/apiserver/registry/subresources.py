"""The ``scale`` subresource, which exposes the replica count of any workload as an autoscaling/v1 Scale.

Source of the semantics: the REST objects of upstream's apps registries, and
k8s.io/kubernetes/pkg/apis/autoscaling validation.
"""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from kube.api.types.autoscaling_v1 import Scale, ScaleSpec, ScaleStatus
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta
from kube.apimachinery import labels
from kube.apimachinery.errors import conflict, invalid
from kube.apimachinery.managedfields.fieldsets import Path
from kube.apimachinery.managedfields.scale import (
    REPLICAS,
    managed_fields_after_scale_write,
    managed_fields_for_scale,
)
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta, Preconditions
from kube.apimachinery.names import name_is_dns_subdomain
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.metadata import with_managed_fields
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.interface import OptimisticKeyUpdate, StoredObjectVersion


class ScaleRest:
    """Serves the scale subresource. The subclass for custom resources overrides ``get_scale``,
    ``with_replicas``, ``replicas_paths`` and ``validate``.
    """

    def __init__(self, store: RegistryStore) -> None:
        self.store = store

    def get_scale(self, ctx: RequestContext, obj: Any) -> Scale:  # noqa: ARG002  # custom resources need the context
        return build_scale(obj)

    def with_replicas(self, ctx: RequestContext, obj: Any, replicas: int) -> Any:  # noqa: ARG002  # used by overrides
        return replace(obj, spec=replace(obj.spec, replicas=replicas))

    def replicas_paths(self, ctx: RequestContext) -> Mapping[str, Path]:
        """Returns the path of the replica count in each API version that can be scaled."""
        return {ctx.resource.api_version: REPLICAS}

    def validate(self, ctx: RequestContext, scale: Scale) -> None:
        """Validates a Scale that a client sent. Raises ApiError (400, 422)."""
        field = Field(features=ctx.features)
        validate_object_meta(scale.metadata, True, name_is_dns_subdomain, field)
        field.child("spec", "replicas").check_non_negative(scale.spec.replicas)
        if field.errors:
            raise invalid("Scale.autoscaling", ctx.name, field.errors)

    async def get(self, ctx: RequestContext) -> ObjectResult:
        found = await self.store.get(ctx)
        return ObjectResult(self.get_scale(ctx, found.object))

    def begin_update(self, ctx: RequestContext, _: Preconditions | None, **__: bool) -> OptimisticKeyUpdate:
        """Starts an update of the object being scaled, which must already exist. The UID precondition is
        checked later, in ``apply_scale``.
        """
        return self.store.begin_update(ctx, None, may_create=False)

    def build_scale_storage_entry(
        self, ctx: RequestContext, stored: StoredObjectVersion
    ) -> StoredObjectVersion:
        """Builds the Scale of a stored object, with managedFields that show who owns the replica count."""
        paths = self.replicas_paths(ctx)
        managers = managed_fields_for_scale(stored.object.metadata.managed_fields, paths)
        return StoredObjectVersion(
            stored.key, stored.revision, with_managed_fields(self.get_scale(ctx, stored.object), managers)
        )

    def apply_scale(self, ctx: RequestContext, old: Any, scale: Scale) -> Any:
        """Returns the object with the Scale's replica count and field managers applied. Raises ApiError (400,
        409, 422).
        """
        self.validate(ctx, scale)
        _check_uid_precondition(ctx, scale, old.metadata.uid)
        version = ctx.resource.api_version
        paths = self.replicas_paths(ctx)
        meta = replace(
            old.metadata,  # keep the old resourceVersion if the Scale has none, since some kinds require one
            resource_version=scale.metadata.resource_version or old.metadata.resource_version,
            managed_fields=managed_fields_after_scale_write(
                old.metadata.managed_fields, scale.metadata.managed_fields, version, paths
            ),
        )
        return self.with_replicas(ctx, replace(old, metadata=meta), scale.spec.replicas)


def build_scale_metadata(meta: ObjectMeta) -> ObjectMeta:
    """Returns the subset of an object's metadata that its Scale carries."""
    return ObjectMeta(
        name=meta.name,
        namespace=meta.namespace,
        uid=meta.uid,
        resource_version=meta.resource_version,
        creation_timestamp=meta.creation_timestamp,
    )


def build_scale(obj: Any) -> Scale:
    """Builds a Scale from ``spec.replicas``, ``status.replicas`` and ``spec.selector``. Raises SelectorError."""
    meta: ObjectMeta = obj.metadata
    selector: LabelSelector | Mapping[str, str] | None = obj.spec.selector
    if isinstance(selector, Mapping):
        selected = labels.selector_from_set(selector)
    else:
        selected = labels.from_label_selector(selector)
    return Scale(
        metadata=build_scale_metadata(meta),
        spec=ScaleSpec(replicas=obj.spec.replicas or 0),
        status=ScaleStatus(replicas=obj.status.replicas, selector=str(selected)),
    )


def _check_uid_precondition(ctx: RequestContext, scale: Scale, uid: str) -> None:
    """Raises ApiError (409) if the request requires a UID other than ``uid``."""
    if scale.metadata.uid and scale.metadata.uid != uid:
        why = f"Precondition failed: UID in precondition: {scale.metadata.uid}, UID in object meta: {uid}"
        raise conflict(ctx.resource.group_resource, ctx.name, why)
