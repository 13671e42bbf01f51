"""The PersistentVolume and PersistentVolumeClaim strategies. New objects start in the Pending phase.

Source of the semantics: pkg/registry/core/persistentvolume and persistentvolumeclaim (strategy.go); KEP-3762
(lastPhaseTransitionTime), KEP-1495 (dataSourceRef).
"""

from typing import Final

from msgspec.structs import replace

from kube.api.types import core_v1 as v1
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy

_PENDING: Final = "Pending"
_ALLOWED_DATA_SOURCE_KINDS: Final = (
    ("", "PersistentVolumeClaim"),
    ("snapshot.storage.k8s.io", "VolumeSnapshot"),
)
"""The API groups and kinds that dataSource can name."""


class PersistentVolumeStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: v1.PersistentVolume) -> v1.PersistentVolume:
        status = v1.PersistentVolumeStatus(
            phase=_PENDING, last_phase_transition_time=time_from_unix_seconds(ctx.now)
        )
        return replace(obj, status=status)


class VolumeStatusStrategy(StatusStrategy):
    def prepare_for_update(
        self, ctx: RequestContext, new: v1.PersistentVolume, old: v1.PersistentVolume
    ) -> v1.PersistentVolume:
        status, before = new.status, old.status
        since = status.last_phase_transition_time
        if status.phase == before.phase:
            since = since or before.last_phase_transition_time
        elif since is None or since == before.last_phase_transition_time:
            since = time_from_unix_seconds(ctx.now)
        status = replace(status, last_phase_transition_time=since)
        return replace(old, metadata=new.metadata, status=status)


class PersistentVolumeClaimStrategy(RegistryStrategy):
    def prepare_for_create(
        self, ctx: RequestContext, obj: v1.PersistentVolumeClaim
    ) -> v1.PersistentVolumeClaim:
        obj = replace(obj, status=v1.PersistentVolumeClaimStatus(phase=_PENDING))
        return _sync_data_source_fields(_drop_unsupported_data_sources(ctx, obj, None))

    def prepare_for_update(
        self, ctx: RequestContext, new: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim
    ) -> v1.PersistentVolumeClaim:
        new = super().prepare_for_update(ctx, new, old)
        return _sync_data_source_fields(_drop_unsupported_data_sources(ctx, new, old))


def _drop_unsupported_data_sources(
    ctx: RequestContext, claim: v1.PersistentVolumeClaim, old: v1.PersistentVolumeClaim | None
) -> v1.PersistentVolumeClaim:
    """Drops the data sources that upstream ignores: cross-namespace references, and unknown kinds in dataSource."""
    spec, before = claim.spec, old.spec if old is not None else v1.PersistentVolumeClaimSpec()
    reference = spec.data_source_ref
    if (
        reference is not None
        and reference.namespace
        and before.data_source_ref is None
        and "CrossNamespaceVolumeDataSource" not in ctx.features
    ):
        spec = replace(spec, data_source_ref=None)
    source = spec.data_source
    is_new = source is not None and before.data_source is None and spec.data_source_ref is None
    if (
        source is not None
        and is_new
        and (source.api_group or "", source.kind) not in _ALLOWED_DATA_SOURCE_KINDS
    ):
        spec = replace(spec, data_source=None)
    return claim if spec is claim.spec else replace(claim, spec=spec)


def _sync_data_source_fields(claim: v1.PersistentVolumeClaim) -> v1.PersistentVolumeClaim:
    """Fills in dataSource from dataSourceRef or vice versa, if the source is in the PVC's namespace."""
    spec = claim.spec
    source, reference = spec.data_source, spec.data_source_ref
    if source is not None and reference is None:
        reference = v1.TypedObjectReference(api_group=source.api_group, kind=source.kind, name=source.name)
        return replace(claim, spec=replace(spec, data_source_ref=reference))
    if reference is not None and source is None and not reference.namespace:
        source = v1.TypedLocalObjectReference(
            api_group=reference.api_group, kind=reference.kind, name=reference.name
        )
        return replace(claim, spec=replace(spec, data_source=source))
    return claim
