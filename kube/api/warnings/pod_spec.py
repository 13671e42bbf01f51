"""Warnings for pod specs and pod templates (pkg/api/pod, warnings.go).

These checks run for every pod that a controller creates and rarely find anything, so they skip unset fields
early.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation.security_context import SECCOMP_POD_ANNOTATION
from kube.api.validation_base.field import Field
from kube.api.warnings.addresses import warn_about_ip
from kube.api.warnings.common import DEPRECATED, warn_about_fractional_bytes, warn_about_node_selector_term
from kube.api.warnings.pod_containers import (
    BYTE_RESOURCES,
    has_container_annotations,
    warn_about_pod_containers,
)
from kube.api.warnings.pod_volumes import warn_about_volumes
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import ObjectMeta

_WARNINGS_BY_ANNOTATION: Final = frozendict(
    {
        "scheduler.alpha.kubernetes.io/critical-pod": (
            'non-functional in v1.16+; use the "priorityClassName" field instead'
        ),
        "security.alpha.kubernetes.io/sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
        "security.alpha.kubernetes.io/unsafe-sysctls": 'non-functional in v1.11+; use the "sysctls" field instead',
    }
)
_DEPRECATED_ANNOTATION_KEYS: Final = frozenset({*_WARNINGS_BY_ANNOTATION, SECCOMP_POD_ANNOTATION})


def annotations_may_cause_warnings(annotations: Mapping[str, str]) -> bool:
    """Returns whether any of the pod's annotations could cause a warning."""
    return not _DEPRECATED_ANNOTATION_KEYS.isdisjoint(annotations) or has_container_annotations(annotations)


def warn_about_template(template: v1.PodTemplateSpec, field: Field) -> None:
    warn_about_pod(template.spec, template.metadata, field, is_pod=False)


def warn_about_pod(spec: v1.PodSpec, meta: ObjectMeta, field: Field, *, is_pod: bool = True) -> None:
    if spec.node_selector or spec.affinity is not None or spec.topology_spread_constraints:
        _warn_about_node_labels_and_spread(spec, field.child("spec"))
    if meta.annotations and not _DEPRECATED_ANNOTATION_KEYS.isdisjoint(meta.annotations):
        _warn_about_annotations(spec, meta.annotations, field.child("metadata", "annotations"))
    if spec.volumes:
        warn_about_volumes(spec.volumes, field.child("spec", "volumes"))
    if spec.host_aliases or spec.image_pull_secrets or spec.overhead:
        _warn_about_bad_list_entries(spec, field.child("spec"))
    warn_about_pod_containers(spec, meta.annotations, field, is_pod=is_pod)
    if spec.termination_grace_period_seconds is not None and spec.termination_grace_period_seconds < 0:
        at = field.child("spec", "terminationGracePeriodSeconds")
        at.warn("must be >= 0; negative values are invalid and will be treated as 1")
    if spec.affinity is not None:
        _warn_about_null_selectors(spec.affinity, field.child("spec", "affinity"))
    if spec.dns_config is not None:
        for at, server in field.child("spec", "dnsConfig", "nameservers").iter_items(
            spec.dns_config.nameservers
        ):
            warn_about_ip(server, at)
    if spec.host_aliases:
        for at, alias in field.child("spec", "hostAliases").iter_items(spec.host_aliases):
            warn_about_ip(alias.ip, at.child("ip"))


def _warn_about_node_labels_and_spread(spec: v1.PodSpec, field: Field) -> None:
    """Warns about deprecated node labels and about spread constraints that match no pod."""
    for key in spec.node_selector:
        if key in DEPRECATED:
            field.child("nodeSelector").key(key).warn(DEPRECATED[key])
    nodes = spec.affinity.node_affinity if spec.affinity is not None else None
    if nodes is not None:
        at = field.child("affinity", "nodeAffinity")
        if (required := nodes.required_during_scheduling_ignored_during_execution) is not None:
            terms = at.child("requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms")
            for term_field, term in terms.iter_items(required.node_selector_terms):
                warn_about_node_selector_term(term, term_field)
        terms = at.child("preferredDuringSchedulingIgnoredDuringExecution")
        for term_field, preferred in terms.iter_items(
            nodes.preferred_during_scheduling_ignored_during_execution
        ):
            warn_about_node_selector_term(
                preferred.preference, term_field.child("preference"), preferred=True
            )
    for at, constraint in field.child("topologySpreadConstraints").iter_items(
        spec.topology_spread_constraints
    ):
        key = constraint.topology_key
        if key in DEPRECATED:
            at.child("topologyKey").warn(f"{key} is {DEPRECATED[key]}")
        _warn_about_null_selector(constraint, at)


def _warn_about_annotations(spec: v1.PodSpec, annotations: Mapping[str, str], field: Field) -> None:
    for key, text in _WARNINGS_BY_ANNOTATION.items():
        if key in annotations:
            field.key(key).warn(text)
    context = spec.security_context
    if SECCOMP_POD_ANNOTATION in annotations and (context is None or context.seccomp_profile is None):
        field.key(SECCOMP_POD_ANNOTATION).warn(
            'non-functional in v1.27+; use the "seccompProfile" field instead'
        )


def _warn_about_bad_list_entries(spec: v1.PodSpec, field: Field) -> None:
    """Warns about empty secret names, fractional overhead, and duplicate list keys (which kubectl apply would
    merge).
    """
    _warn_about_duplicates([each.ip for each in spec.host_aliases], "ip", field.child("hostAliases"))
    at = field.child("imagePullSecrets")
    _warn_about_duplicates([each.name for each in spec.image_pull_secrets], "name", at)
    for secret_field, secret in at.iter_items(spec.image_pull_secrets):
        if not secret.name:
            secret_field.child("name").warn('invalid empty name ""')
    for name in BYTE_RESOURCES:
        if name in spec.overhead:
            warn_about_fractional_bytes(spec.overhead[name], field.child("overhead").key(name))


def _warn_about_duplicates(values: Iterable[str], name: str, field: Field) -> None:
    seen: set[str] = set()
    for at, value in field.iter_items(values):
        if value in seen:
            at.child(name).warn(f"duplicate {name} {quote(value)}")
        seen.add(value)


def _warn_about_null_selectors(affinity: v1.Affinity, field: Field) -> None:
    for pods_field, pods in field.iter_attribute_paths_and_values(
        affinity, "pod_affinity", "pod_anti_affinity"
    ):
        if pods is None:
            continue
        at = pods_field.child("requiredDuringSchedulingIgnoredDuringExecution")
        for term_field, term in at.iter_items(pods.required_during_scheduling_ignored_during_execution):
            _warn_about_null_selector(term, term_field)
        at = pods_field.child("preferredDuringSchedulingIgnoredDuringExecution")
        for term_field, weighted in at.iter_items(pods.preferred_during_scheduling_ignored_during_execution):
            _warn_about_null_selector(weighted.pod_affinity_term, term_field.child("podAffinityTerm"))


def _warn_about_null_selector(term: v1.PodAffinityTerm | v1.TopologySpreadConstraint, field: Field) -> None:
    if term.label_selector is None:
        field.child("labelSelector").warn("a null labelSelector results in matching no pod")
