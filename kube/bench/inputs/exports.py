"""Turns the output of `kubectl get` and `helm template` into objects that can be created. Does no I/O."""

from collections import defaultdict
from typing import Any

from kube.bench.inputs.sources import Source, count_kinds, get_map
from kube.sdk.exports import Export

_OPTIONAL_MAPS = ("metadata", "labels", "matchLabels", "spec", "template", "jobTemplate")
SUCCESSORS = {
    ("autoscaling/v2beta2", "HorizontalPodAutoscaler"): "autoscaling/v2",
    ("batch/v1beta1", "CronJob"): "batch/v1",
    ("policy/v1beta1", "PodDisruptionBudget"): "policy/v1",
}
"""Removed versions whose successors have the same fields. Charts fall back to them when Helm has no cluster to ask."""


def without_nulls(tree: Any) -> Any:
    """Helm's output has empty fields such as ``labels:``, which a server treats as absent."""
    if isinstance(tree, dict):
        return {
            key: without_nulls(value)
            for key, value in tree.items()
            if value is not None or key not in _OPTIONAL_MAPS
        }
    return tree


def select_installed_objects(sources: list[Source], notes: list[str]) -> list[Source]:
    """Returns the objects that an installation would create, and adds notes about the others."""
    export = Export(each.tree for each in sources)
    by_reason = defaultdict(list)
    for each in sources:
        hook = get_map(each.metadata, "annotations").get("helm.sh/hook")
        if export.is_generated(each.tree):
            by_reason["their owners or the cluster create them"].append(each)
        elif hook and "install" not in hook:
            by_reason["Helm does not run these hooks during an installation"].append(each)
        else:
            each.tree = export.remove_assigned_fields(each.tree)
            by_reason[""].append(each)
    notes += [f"Left out, because {why}: {count_kinds(found)}." for why, found in by_reason.items() if why]
    return by_reason[""]
