"""Matches pods and PVCs against ResourceQuota scopes.

Source of the semantics: pkg/quota/v1/evaluator/core; the page "Resource Quotas".
"""

from typing import Any

from kube.api.helpers.qos import BEST_EFFORT, get_pod_qos_class
from kube.api.types import core_v1 as v1


def matches_scopes(quota: v1.ResourceQuota, obj: Any) -> bool:
    """Returns whether an object matches all of a quota's scopes. Scopes only apply to pods and PVCs."""
    selectors = [
        v1.ScopedResourceSelectorRequirement(scope_name=scope, operator="Exists")
        for scope in quota.spec.scopes
    ]
    if quota.spec.scope_selector is not None:
        selectors += quota.spec.scope_selector.match_expressions
    return all(_matches_scope_selector(each, obj) for each in selectors)


def _matches_scope_selector(selector: v1.ScopedResourceSelectorRequirement, obj: Any) -> bool:
    scope = selector.scope_name
    if isinstance(obj, v1.PersistentVolumeClaim) and scope == "VolumeAttributesClass":
        return any(
            _matches_class_name_selector(selector, name)
            for name in _volume_attributes_class_names(obj) or ("",)
        )
    if not isinstance(obj, v1.Pod):
        return False
    if scope in ("Terminating", "NotTerminating"):
        return is_in_terminating_scope(obj) == (scope == "Terminating")
    if scope in ("BestEffort", "NotBestEffort"):
        return (get_pod_qos_class(obj) == BEST_EFFORT) == (scope == "BestEffort")
    if scope == "PriorityClass":
        return _matches_class_name_selector(selector, obj.spec.priority_class_name)
    return scope == "CrossNamespacePodAffinity" and _has_cross_namespace_affinity(obj)


def is_in_terminating_scope(pod: v1.Pod) -> bool:
    """Returns whether the pod sets activeDeadlineSeconds, which puts it in the Terminating quota scope."""
    deadline = pod.spec.active_deadline_seconds
    return deadline is not None and deadline >= 0


def _matches_class_name_selector(selector: v1.ScopedResourceSelectorRequirement, name: str) -> bool:
    operator = selector.operator
    if operator in ("Exists", "DoesNotExist"):
        return bool(name) == (operator == "Exists")
    return (bool(name) and name in selector.values) == (operator == "In")


def _volume_attributes_class_names(claim: v1.PersistentVolumeClaim) -> list[str]:
    """Returns the PVC's requested, current and target VolumeAttributesClass names."""
    status = claim.status
    changing = status.modify_volume_status
    names = (
        claim.spec.volume_attributes_class_name,
        status.current_volume_attributes_class_name,
        changing and changing.target_volume_attributes_class_name,
    )
    return [name for name in names if name]


def _has_cross_namespace_affinity(pod: v1.Pod) -> bool:
    affinity = pod.spec.affinity
    terms: list[v1.PodAffinityTerm] = []
    if affinity is not None:
        for each in (affinity.pod_affinity, affinity.pod_anti_affinity):
            if each is not None:
                terms += each.required_during_scheduling_ignored_during_execution
                terms += (
                    weighted.pod_affinity_term
                    for weighted in each.preferred_during_scheduling_ignored_during_execution
                )
    return any(term.namespaces or term.namespace_selector is not None for term in terms)
