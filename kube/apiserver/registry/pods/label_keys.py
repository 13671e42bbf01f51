"""Merges a new pod's matchLabelKeys and mismatchLabelKeys into the corresponding label selectors.

Source of the semantics: pkg/registry/core/pod/strategy.go; KEP-3633 (pod affinity), KEP-3243 (topology
spread).
"""

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from kube.api.types.core_v1 import Pod, PodAffinity, PodAffinityTerm, PodAntiAffinity, PodSpec
from kube.apimachinery.meta.v1 import LabelSelector, LabelSelectorRequirement
from kube.base.cache import memoize_recent_calls


def with_label_keys_merged(pod: Pod, *, in_constraints: bool = True) -> PodSpec:
    """Returns the pod's spec with matchLabelKeys and mismatchLabelKeys merged into the label selectors."""
    spec = pod.spec
    if spec.affinity is None and not spec.topology_spread_constraints:
        return spec
    merged = _merge_keys_into_spec(spec, pod.metadata.labels)
    return (
        merged
        if in_constraints
        else replace(merged, topology_spread_constraints=spec.topology_spread_constraints)
    )


@memoize_recent_calls
def _merge_keys_into_spec(spec: PodSpec, labels: Mapping[str, str]) -> PodSpec:
    """Merges the label keys into the spec's selectors. The result is memoized, so that the pods of one
    template share one spec object.
    """
    affinity = spec.affinity
    if affinity is not None:
        affinity = replace(
            affinity,
            pod_affinity=_merge_keys_into_affinity(affinity.pod_affinity, labels),
            pod_anti_affinity=_merge_keys_into_affinity(affinity.pod_anti_affinity, labels),
        )
    constraints = tuple(
        replace(
            each,
            label_selector=_merge_keys_into_selector(each.label_selector, each.match_label_keys, (), labels),
        )
        for each in spec.topology_spread_constraints
    )
    merged = replace(spec, affinity=affinity, topology_spread_constraints=constraints)
    return spec if merged == spec else merged


def _merge_keys_into_affinity[AffinityT: (PodAffinity, PodAntiAffinity)](
    affinity: AffinityT | None, labels: Mapping[str, str]
) -> AffinityT | None:
    if affinity is None:
        return None
    return replace(
        affinity,
        required_during_scheduling_ignored_during_execution=tuple(
            _merge_keys_into_term(term, labels)
            for term in affinity.required_during_scheduling_ignored_during_execution
        ),
        preferred_during_scheduling_ignored_during_execution=tuple(
            replace(each, pod_affinity_term=_merge_keys_into_term(each.pod_affinity_term, labels))
            for each in affinity.preferred_during_scheduling_ignored_during_execution
        ),
    )


def _merge_keys_into_term(term: PodAffinityTerm, labels: Mapping[str, str]) -> PodAffinityTerm:
    selector = _merge_keys_into_selector(
        term.label_selector, term.match_label_keys, term.mismatch_label_keys, labels
    )
    return term if selector is term.label_selector else replace(term, label_selector=selector)


def _merge_keys_into_selector(
    selector: LabelSelector | None, match: Iterable[str], mismatch: Iterable[str], labels: Mapping[str, str]
) -> LabelSelector | None:
    """Adds a requirement for each label key. A None selector is left as None, because it selects nothing."""
    if selector is None:
        return None
    more = [
        LabelSelectorRequirement(key=key, operator=operator, values=(labels[key],))
        for keys, operator in ((match, "In"), (mismatch, "NotIn"))
        for key in keys
        if key in labels
    ]
    if not more:
        return selector
    return replace(selector, match_expressions=(*selector.match_expressions, *more))
