"""Warnings for PersistentVolumes, PVCs, StorageClasses and CSI objects."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.api.types.storage_v1 import CSIDriver, CSIStorageCapacity, StorageClass
from kube.api.validation_base.field import Field
from kube.api.warnings.common import DEPRECATED, warn_of_key, warn_of_storage, warn_of_term
from kube.api.warnings.kinds import Warnings, always, warns
from kube.api.warnings.pod_volumes import warn_of_drivers

_CLASS: Final = (
    "volume.beta.kubernetes.io/storage-class",
    'deprecated since v1.8; use "storageClassName" attribute instead',
)
_OPTIONS: Final = (
    "volume.beta.kubernetes.io/mount-options",
    'deprecated since v1.31; use "mountOptions" attribute instead',
)


def _warn_of_annotations(
    annotations: Mapping[str, str], old: tuple[tuple[str, str], ...], field: Field
) -> None:
    for key, text in old:
        if key in annotations:
            field.child("metadata", "annotations").key(key).warn(text)


def _volume(obj: PersistentVolume, field: Field) -> None:
    spec = obj.spec
    _warn_of_annotations(obj.metadata.annotations, (_CLASS, _OPTIONS), field)
    field = field.child("spec")
    if spec.persistent_volume_reclaim_policy == "Recycle":
        field.child("persistentVolumeReclaimPolicy").warn(
            "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning."
        )
    if spec.node_affinity is not None and spec.node_affinity.required is not None:
        terms = field.child("nodeAffinity", "required", "nodeSelectorTerms")
        for at, term in terms.each(spec.node_affinity.required.node_selector_terms):
            warn_of_term(term, at)
    warn_of_drivers(spec, field)


def _claim(obj: PersistentVolumeClaim, field: Field) -> None:
    _warn_of_annotations(obj.metadata.annotations, (_CLASS,), field)
    warn_of_storage(obj.spec.resources, field.child("spec", "resources"))


def _storage_class(obj: StorageClass, field: Field) -> None:
    for topology_field, topology in field.child("allowedTopologies").each(obj.allowed_topologies):
        for at, each in topology_field.child("matchLabelExpressions").each(topology.match_label_expressions):
            if each.key in DEPRECATED:
                at.child("key").warn(DEPRECATED[each.key])


def _capacity(obj: CSIStorageCapacity, field: Field) -> None:
    topology, at = obj.node_topology, field.child("nodeTopology")
    if topology is None:
        return
    for expression_field, expression in at.child("matchExpressions").each(topology.match_expressions):
        warn_of_key(expression, expression_field)
    for key in topology.match_labels:
        if key in DEPRECATED:
            at.child("matchLabels", key).warn(DEPRECATED[key])


def _driver(obj: CSIDriver, field: Field) -> None:
    if obj.spec.token_requests and obj.spec.service_account_token_in_secrets is None:
        text = (
            "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent "
            "possible logging of tokens in volume attributes"
        )
        field.warn(text, with_path=False)


def _driver_update(new: CSIDriver, old: CSIDriver, field: Field) -> None:
    if new.spec.token_requests != old.spec.token_requests:
        _driver(new, field)


WARNINGS: Final[Mapping[type, Warnings]] = {
    CSIDriver: warns(_driver, _driver_update),
    CSIStorageCapacity: always(_capacity),
    PersistentVolume: always(_volume),
    PersistentVolumeClaim: always(_claim),
    StorageClass: always(_storage_class),
}
