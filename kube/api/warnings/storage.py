"""Warnings for PersistentVolumes, PVCs, StorageClasses and CSI objects."""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim
from kube.api.types.storage_v1 import CSIDriver, CSIStorageCapacity, StorageClass
from kube.api.validation_base.field import Field
from kube.api.warnings.common import (
    DEPRECATED,
    warn_about_deprecated_label,
    warn_about_node_selector_term,
    warn_about_storage_size,
)
from kube.api.warnings.kinds import KindWarningChecks, build_warning_checks, use_check_on_create_and_update
from kube.api.warnings.pod_volumes import warn_about_removed_drivers

_DEPRECATED_CLASS_ANNOTATION: Final = (
    "volume.beta.kubernetes.io/storage-class",
    'deprecated since v1.8; use "storageClassName" attribute instead',
)
_DEPRECATED_MOUNT_ANNOTATION: Final = (
    "volume.beta.kubernetes.io/mount-options",
    'deprecated since v1.31; use "mountOptions" attribute instead',
)


def _warn_about_annotations(
    annotations: Mapping[str, str], old: tuple[tuple[str, str], ...], field: Field
) -> None:
    for key, text in old:
        if key in annotations:
            field.child("metadata", "annotations").key(key).warn(text)


def _warn_about_persistent_volume(obj: PersistentVolume, field: Field) -> None:
    spec = obj.spec
    _warn_about_annotations(
        obj.metadata.annotations, (_DEPRECATED_CLASS_ANNOTATION, _DEPRECATED_MOUNT_ANNOTATION), field
    )
    field = field.child("spec")
    if spec.persistent_volume_reclaim_policy == "Recycle":
        field.child("persistentVolumeReclaimPolicy").warn(
            "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning."
        )
    if spec.node_affinity is not None and spec.node_affinity.required is not None:
        terms = field.child("nodeAffinity", "required", "nodeSelectorTerms")
        for at, term in terms.iter_items(spec.node_affinity.required.node_selector_terms):
            warn_about_node_selector_term(term, at)
    warn_about_removed_drivers(spec, field)


def _warn_about_pvc(obj: PersistentVolumeClaim, field: Field) -> None:
    _warn_about_annotations(obj.metadata.annotations, (_DEPRECATED_CLASS_ANNOTATION,), field)
    warn_about_storage_size(obj.spec.resources, field.child("spec", "resources"))


def _warn_about_storage_class(obj: StorageClass, field: Field) -> None:
    for topology_field, topology in field.child("allowedTopologies").iter_items(obj.allowed_topologies):
        for at, each in topology_field.child("matchLabelExpressions").iter_items(
            topology.match_label_expressions
        ):
            if each.key in DEPRECATED:
                at.child("key").warn(DEPRECATED[each.key])


def _warn_about_storage_capacity(obj: CSIStorageCapacity, field: Field) -> None:
    topology, at = obj.node_topology, field.child("nodeTopology")
    if topology is None:
        return
    for expression_field, expression in at.child("matchExpressions").iter_items(topology.match_expressions):
        warn_about_deprecated_label(expression, expression_field)
    for key in topology.match_labels:
        if key in DEPRECATED:
            at.child("matchLabels", key).warn(DEPRECATED[key])


def _warn_about_csi_driver(obj: CSIDriver, field: Field) -> None:
    if obj.spec.token_requests and obj.spec.service_account_token_in_secrets is None:
        text = (
            "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent "
            "possible logging of tokens in volume attributes"
        )
        field.warn(text, with_path=False)


def _warn_about_csi_driver_update(new: CSIDriver, old: CSIDriver, field: Field) -> None:
    if new.spec.token_requests != old.spec.token_requests:
        _warn_about_csi_driver(new, field)


WARNINGS: Final[Mapping[type, KindWarningChecks]] = frozendict(
    {
        CSIDriver: build_warning_checks(_warn_about_csi_driver, _warn_about_csi_driver_update),
        CSIStorageCapacity: use_check_on_create_and_update(_warn_about_storage_capacity),
        PersistentVolume: use_check_on_create_and_update(_warn_about_persistent_volume),
        PersistentVolumeClaim: use_check_on_create_and_update(_warn_about_pvc),
        StorageClass: use_check_on_create_and_update(_warn_about_storage_class),
    }
)
