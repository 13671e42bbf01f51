"""Validates PersistentVolumes.

Source of the semantics: pkg/apis/core/validation; the API page "Persistent Volumes"; KEP-3751.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.resource_names import STORAGE
from kube.api.types import core_v1 as v1
from kube.api.validation import checks, volume_sources
from kube.api.validation.diff import format_object_diff
from kube.api.validation.persistent_volume_claim import VOLUME_MODES, validate_access_modes
from kube.api.validation.resources import validate_positive_quantity, validate_quantity_not_negative
from kube.api.validation.selectors import validate_node_selector
from kube.api.validation.volumes import MULTIPLE_VOLUME_TYPES_MESSAGE
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import IMMUTABLE, Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_RECLAIM_POLICIES: Final = ("Delete", "Recycle", "Retain")

_SOURCES: Final = (
    *("host_path", "gce_persistent_disk", "aws_elastic_block_store", "glusterfs", "flocker", "nfs", "rbd"),
    *("quobyte", "cephfs", "iscsi", "cinder", "fc", "flex_volume", "azure_file", "vsphere_volume"),
    *("photon_persistent_disk", "portworx_volume", "azure_disk", "scale_io", "local", "storageos", "csi"),
)
"""The volume sources, in upstream's order. The order matters because only the first source that is set gets
validated.
"""
_VALIDATORS: Final[Mapping[str, checks.Validator]] = frozendict(
    {
        **volume_sources.SHARED_VALIDATORS,
        "local": volume_sources.validate_local_volume_source,
        "csi": volume_sources.validate_persistent_csi,
    }
)

_BETA_LABELS: Final[Mapping[str, str]] = frozendict(
    {
        "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
        "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
        "beta.kubernetes.io/os": "kubernetes.io/os",
        "beta.kubernetes.io/arch": "kubernetes.io/arch",
        "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    }
)


def validate_persistent_volume(volume: v1.PersistentVolume, field: Field) -> None:
    validate_object_meta(volume.metadata, False, names.name_is_dns_subdomain, field)
    _validate_spec(volume.spec, volume.metadata.name, field.child("spec"))


def _validate_spec(spec: v1.PersistentVolumeSpec, name: str, field: Field) -> None:
    field.require_attributes(spec, "access_modes")
    validate_access_modes(spec.access_modes, field.child("accessModes"))
    _validate_capacity(spec, field.child("capacity"))
    policy, at = spec.persistent_volume_reclaim_policy, field.child("persistentVolumeReclaimPolicy")
    at.check_enum(policy or None, _RECLAIM_POLICIES)
    if spec.node_affinity is not None:
        _validate_node_affinity(spec.node_affinity, field.child("nodeAffinity", "required"))
    _validate_source(spec, name, field)
    if (
        spec.host_path is not None
        and volume_sources.is_root_path(spec.host_path.path)
        and policy == "Recycle"
    ):
        at.forbidden("may not be 'recycle' for a hostPath mount of '/'")
    field.check_attributes_if_set(spec, storage_class_name=names.name_is_dns_subdomain)
    field.check_enum_attributes(spec, volume_mode=VOLUME_MODES)
    if spec.volume_attributes_class_name is not None:
        _validate_attributes_class(spec, spec.volume_attributes_class_name, field)


def _validate_capacity(spec: v1.PersistentVolumeSpec, field: Field) -> None:
    if not spec.capacity:
        field.required()
    if set(spec.capacity) != {STORAGE}:
        field.add_not_supported_error(spec.capacity, (STORAGE,))
    for name, quantity in spec.capacity.items():
        validate_quantity_not_negative(quantity, field.key(name))
        validate_positive_quantity(quantity, field.key(name))


def _validate_node_affinity(affinity: v1.VolumeNodeAffinity, field: Field) -> None:
    if affinity.required is None:
        field.required("must specify required node constraints")
    else:
        validate_node_selector(affinity.required, field)


def _validate_source(spec: v1.PersistentVolumeSpec, volume_name: str, field: Field) -> None:
    given = 0
    for attribute, (at, source) in zip(
        _SOURCES, field.iter_attribute_paths_and_values(spec, *_SOURCES), strict=True
    ):
        if source is None:
            continue
        given += 1
        if given > 1 and attribute != "flex_volume":
            (field.child("cephFS") if attribute == "cephfs" else at).forbidden(MULTIPLE_VOLUME_TYPES_MESSAGE)
            continue
        _VALIDATORS[attribute](source, field.child("persistentDisk") if "gce" in attribute else at)
        if attribute == "iscsi":
            volume_sources.validate_iscsi_portal(
                source, volume_name, at.child("targetportal"), source.target_portal
            )
        if attribute == "local" and spec.node_affinity is None:
            field.child("nodeAffinity").required("Local volume requires node affinity")
    if not given:
        field.required("must specify a volume type")


def _validate_attributes_class(spec: v1.PersistentVolumeSpec, name: str, field: Field) -> None:
    at = field.child("volumeAttributesClassName")
    at.check_required(name, names.name_is_dns_subdomain, "an empty string is disallowed")
    if spec.csi is None:
        field.child("csi").required("has to be specified when using volumeAttributesClassName")


def validate_persistent_volume_update(
    new: v1.PersistentVolume, old: v1.PersistentVolume, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_persistent_volume(new, field)
    after, before = _extract_volume_source(new.spec), _extract_volume_source(old.spec)
    if (
        before.csi is not None
        and before.csi.controller_expand_secret_ref is None
        and after.csi is not None
        and after.csi.controller_expand_secret_ref is not None
    ):
        after = replace(after, csi=replace(after.csi, controller_expand_secret_ref=None))
    if not semantic_equal(after, before):
        detail = (
            f"spec.persistentvolumesource is immutable after creation\n{format_object_diff(before, after)}"
        )
        field.child("spec", "persistentvolumesource").forbidden(detail)
    field.check_immutable(new.spec, old.spec, "volume_mode")
    affinity = None if "MutablePVNodeAffinity" in field.features else old.spec.node_affinity
    if affinity is not None and not _equal_ignoring_beta_labels(new.spec.node_affinity, affinity):
        detail = f"{IMMUTABLE}, except for updating from beta label to GA"
        field.child("nodeAffinity").report_invalid(new.spec.node_affinity, detail)
    if old.spec.volume_attributes_class_name is not None and new.spec.volume_attributes_class_name is None:
        at = field.child("spec", "volumeAttributesClassName")
        at.forbidden("update from non-nil value to nil is forbidden")


def _extract_volume_source(spec: v1.PersistentVolumeSpec) -> v1.PersistentVolumeSource:
    fields = v1.PersistentVolumeSource.__struct_fields__
    return v1.PersistentVolumeSource(**{name: getattr(spec, name) for name in fields})


def _equal_ignoring_beta_labels(new: v1.VolumeNodeAffinity | None, old: v1.VolumeNodeAffinity) -> bool:
    if new == old:
        return True
    if new is None or new.required is None or old.required is None:
        return False
    pairs = (new.required.node_selector_terms, old.required.node_selector_terms)
    if len(pairs[0]) != len(pairs[1]):
        return False
    return all(
        a.match_fields == b.match_fields
        and len(a.match_expressions) == len(b.match_expressions)
        and all(map(_same_requirement, a.match_expressions, b.match_expressions))
        for a, b in zip(*pairs, strict=True)
    )


def _same_requirement(new: v1.NodeSelectorRequirement, old: v1.NodeSelectorRequirement) -> bool:
    return new == old or new == replace(old, key=_BETA_LABELS.get(old.key, old.key))


def validate_persistent_volume_status_update(
    new: v1.PersistentVolume, old: v1.PersistentVolume, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.require_attributes(new.metadata, "resource_version")
