"""Validates a pod's volumes.

Source of the semantics: pkg/apis/core/validation; the API page "Volumes".
"""

from collections.abc import Mapping, Sequence
from itertools import compress
from operator import attrgetter
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation import checks, projections, volume_sources
from kube.api.validation.persistent_volume_claim import validate_claim_template
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.quantity import parse_quantity

PULL_POLICIES: Final = ("Always", "IfNotPresent", "Never")
MULTIPLE_VOLUME_TYPES_MESSAGE: Final = "may not specify more than 1 volume type"


def _validate_empty_dir(source: v1.EmptyDirVolumeSource, field: Field) -> None:
    if source.size_limit is not None and parse_quantity(source.size_limit) < 0:
        field.child("sizeLimit").forbidden("SizeLimit field must be a valid resource quantity")


def _validate_ephemeral(source: v1.EphemeralVolumeSource, field: Field) -> None:
    at = field.child("volumeClaimTemplate")
    if source.volume_claim_template is None:
        at.required()
    else:
        validate_claim_template(source.volume_claim_template, at)


def _validate_image(source: v1.ImageVolumeSource, field: Field) -> None:
    field.require_attributes(source, "reference")
    field.child("pullPolicy").require_one_of(source.pull_policy, PULL_POLICIES)


_RULES: Final[Mapping[str, checks.Validator]] = frozendict(
    {
        **volume_sources.SHARED_VALIDATORS,
        "empty_dir": _validate_empty_dir,
        "git_repo": volume_sources.validate_git_repo,
        "secret": projections.validate_secret,
        "persistent_volume_claim": volume_sources.make_required_fields_validator("claim_name"),
        "downward_api": projections.validate_downward_api,
        "config_map": projections.validate_config_map,
        "projected": projections.validate_projected,
        "csi": volume_sources.validate_csi,
        "ephemeral": _validate_ephemeral,
        "image": _validate_image,
    }
)
_SOURCE_FIELDS_IN_ORDER: Final = (
    *("empty_dir", "host_path", "git_repo", "gce_persistent_disk", "aws_elastic_block_store", "secret"),
    *("nfs", "iscsi", "glusterfs", "flocker", "persistent_volume_claim", "rbd", "cinder", "cephfs"),
    *("quobyte", "downward_api", "fc", "flex_volume", "config_map", "azure_file", "vsphere_volume"),
    *("photon_persistent_disk", "portworx_volume", "azure_disk", "storageos", "projected", "scale_io"),
    *("csi", "ephemeral", "image"),
)
"""The volume sources, in upstream's order. The order matters because only the first source that is set gets
validated.
"""
_GET_VOLUME_SOURCES: Final = attrgetter(*_SOURCE_FIELDS_IN_ORDER)
_JSON_FIELD_NAMES: Final = dict(
    zip(v1.Volume.__struct_fields__, v1.Volume.__struct_encode_fields__, strict=True)
)
_FIRST_SOURCE_NAMES: Final = _JSON_FIELD_NAMES | {"gce_persistent_disk": "persistentDisk"}
_EXTRA_SOURCE_NAMES: Final = _JSON_FIELD_NAMES | {"cephfs": "cephFS", "downward_api": "downwarAPI"}
"""The names of the volume sources in the field paths of upstream's errors, including upstream's typos."""


def validate_volumes(
    volumes: Sequence[v1.Volume], meta: ObjectMeta | None, field: Field
) -> dict[str, v1.Volume]:
    """Validates the volumes and returns the valid ones by name. ``meta`` is the pod's metadata, or None for a
    pod template.
    """
    sound: dict[str, v1.Volume] = {}
    claims = _ephemeral_pvc_names(volumes, meta)
    for at, volume in field.iter_items(volumes):
        before = len(field.errors)
        _validate_source(volume, meta, at)
        name = volume.name
        at.child("name").check_required(name, names.check_dns1123_label)
        if name in sound:
            at.child("name").duplicate(name)
        if len(field.errors) == before:
            sound[name] = volume
        claim = volume.persistent_volume_claim
        if claim is not None and claim.claim_name in claims:
            detail = "must not reference a PVC that gets created for an ephemeral volume"
            at.child("persistentVolumeClaim", "claimName").report_invalid(claim.claim_name, detail)
    return sound


def _ephemeral_pvc_names(volumes: Sequence[v1.Volume], meta: ObjectMeta | None) -> frozenset[str]:
    """Returns the names of the PVCs that will be created for the pod's ephemeral volumes."""
    if meta is None or not meta.name:
        return frozenset()
    return frozenset(f"{meta.name}-{volume.name}" for volume in volumes if volume.ephemeral is not None)


def _validate_source(volume: v1.Volume, meta: ObjectMeta | None, field: Field) -> None:
    given = list(compress(_SOURCE_FIELDS_IN_ORDER, _GET_VOLUME_SOURCES(volume)))
    if not given:
        field.required("must specify a volume type")
        return
    first = given[0]
    _RULES[first](getattr(volume, first), field.child(_FIRST_SOURCE_NAMES[first]))
    if first == "ephemeral" and meta is not None and meta.name and volume.name:
        claim = f"{meta.name}-{volume.name}"
        for complaint in names.name_is_dns_subdomain(claim, False):
            field.child("name").report_invalid(volume.name, f"PVC name {quote(claim)}: {complaint}")
    for other in given[1:]:
        field.child(_EXTRA_SOURCE_NAMES[other]).forbidden(MULTIPLE_VOLUME_TYPES_MESSAGE)
    if volume.iscsi is not None:
        volume_sources.validate_iscsi_portal(volume.iscsi, volume.name, field.child("name"), volume.name)
