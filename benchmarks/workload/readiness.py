"""Decides whether an object is ready, as `kubectl rollout status` and `kubectl wait` do. Does no I/O."""

import json
from collections.abc import Callable
from functools import partial

from benchmarks.workload.templates import CRD, SCALABLE, Source, Tree

Predicate = Callable[[Tree], bool]


def build_predicate(source: Source, until: str = "") -> Predicate | None:
    """``until`` is a condition, a phase or FIELD=VALUE. Returns None if the object only has to exist."""
    if "=" in until:
        return partial(_has_field, *until.split("=", 1))
    if until:
        return partial(_has_state, until)
    return None if source.is_custom else _BY_KIND.get(source.kind)


def _has_field(path: str, wanted: str, tree: Tree) -> bool:
    value = tree
    for key in path.strip(".").split("."):
        value = value.get(key) if isinstance(value, dict) else None
    return wanted == (value if isinstance(value, str) else json.dumps(value)) and _is_current(
        tree, _status(tree)
    )


def _has_state(name: str, tree: Tree) -> bool:
    status = _status(tree)
    for each in status.get("conditions") or ():
        if isinstance(each, dict) and str(each.get("type")).lower() == name.lower():
            return each.get("status") == "True" and _is_current(tree, status | each)
    return str(status.get("phase")).lower() == name.lower() and _is_current(tree, status)


def _status(tree: Tree) -> Tree:
    status = tree.get("status")
    return status if isinstance(status, dict) else {}


def _is_current(tree: Tree, status: Tree) -> bool:
    observed = status.get("observedGeneration")
    return not isinstance(observed, int) or observed >= tree["metadata"].get("generation", 0)


def _is_rolled_out(tree: Tree) -> bool:
    spec = tree["spec"]
    status = _status(tree)
    if tree["kind"] == "DaemonSet":
        wanted = status.get("desiredNumberScheduled", 0)
        counts = ("numberAvailable",)
        updated = status.get("updatedNumberScheduled", 0)
    else:
        wanted = spec.get("replicas", 1)
        counts = ("replicas", "availableReplicas")
        updated = status.get("updatedReplicas", 0)
    strategy = spec.get("updateStrategy") or spec.get("strategy")
    if (
        strategy
        and strategy.get("type") != "OnDelete"
        and updated < wanted - strategy.get("rollingUpdate", {}).get("partition", 0)
    ):
        return False
    is_observed = status.get("observedGeneration", 0) >= tree["metadata"]["generation"]
    return is_observed and all(status.get(name, 0) == wanted for name in counts)


def is_pod_ready(tree: Tree) -> bool:
    return _has_state("Ready", tree) or _has_state("Succeeded", tree)


_BY_KIND: dict[str, Predicate] = {
    **dict.fromkeys((*SCALABLE, "DaemonSet"), _is_rolled_out),
    "Job": partial(_has_state, "Complete"),
    "Pod": is_pod_ready,
    CRD: partial(_has_state, "Established"),
}
