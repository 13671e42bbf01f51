"""Validates well-known pod annotations.

Source of the semantics: pkg/apis/core/validation, KEP-2255 (deletion cost).
"""

from collections.abc import Mapping

from kube.api.helpers.pods import DELETION_COST_ANNOTATION, MIRROR_POD_ANNOTATION, deletion_cost
from kube.api.types.core_v1 import Pod, PodSpec
from kube.api.validation import security_context
from kube.api.validation_base.field import Field


def validate_pod_annotations(annotations: Mapping[str, str], spec: PodSpec, field: Field) -> None:
    if MIRROR_POD_ANNOTATION in annotations and not spec.node_name:
        detail = "must set spec.nodeName if mirror pod annotation is set"
        field.key(MIRROR_POD_ANNOTATION).report_invalid(annotations[MIRROR_POD_ANNOTATION], detail)
    if deletion_cost(annotations) is None and "PodDeletionCost" in field.features:
        at = field.key(DELETION_COST_ANNOTATION)
        at.report_invalid(annotations[DELETION_COST_ANNOTATION], "must be a 32bit integer")
    if security_context.has_seccomp_or_apparmor_annotation(annotations):
        security_context.validate_profile_annotations(annotations, spec, field)


def validate_pod_annotations_update(new: Pod, old: Pod, field: Field) -> None:
    after, before = new.metadata.annotations, old.metadata.annotations
    if after != before:
        for key, value in before.items():
            if after.get(key) != value:
                _forbid_protected_annotation_change(key, "remove or update", field)
        for key in after:
            if key not in before:
                _forbid_protected_annotation_change(key, "add", field)
    if after:
        validate_pod_annotations(after, new.spec, field)


def _forbid_protected_annotation_change(key: str, verb: str, field: Field) -> None:
    if key.startswith(security_context.APPARMOR_PREFIX):
        field.key(key).forbidden(f"may not {verb} AppArmor annotations")
    if key == MIRROR_POD_ANNOTATION:
        field.key(key).forbidden(f"may not {verb} mirror pod annotation")
