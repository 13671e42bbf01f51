"""Finds how many more replicas of a workload fit, and which resource runs out first."""

from collections import defaultdict
from collections.abc import Mapping
from copy import deepcopy
from typing import Any, Final

from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.resources import Amounts, add_amounts, pod_requests, to_amounts
from kube.api.resources import build_builtin_resource_table
from kube.api.types.apps_v1 import Deployment, StatefulSet
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.quantity import NANO
from kube.simulation.questions.answer import ScenarioRunner, SimulationAnswer
from kube.simulation.scenario.inputs.origin import SourceCluster
from kube.simulation.scenario.measuring.availability import STARTUP_REASONS, is_long_running_workload
from kube.simulation.scenario.names import find_object_by_reference, object_reference
from kube.simulation.scenario.reporting.verdict import parse_insufficient_resources
from kube.simulation.scenario.reporting.words import format_number, pluralize

_MAX_EXTRA_REPLICAS: Final = 50_000
"""The maximum number of additional replicas to try."""
_DURATION_SECONDS: Final = 900
_LIMIT_REASONS: Final = ("Unschedulable", "FailedCreate")
"""These failure reasons mean that the cluster is full. Others may be artifacts of the simulation."""


def compute_headroom(
    origin: SourceCluster, run: ScenarioRunner, name: str, scheduler: Mapping[str, Any]
) -> SimulationAnswer:
    """Finds how many more replicas of the workload ``name`` fit in the cluster. ``scheduler`` is the
    cluster's KubeSchedulerConfiguration, or empty. Raises LookupError if no workload has this name.
    """
    scalable = [
        obj
        for obj in origin.stored.values()
        if is_long_running_workload(obj) and hasattr(obj.spec, "replicas")
    ]
    workload = find_object_by_reference(name, scalable, build_builtin_resource_table(), "scalable workload")
    name, before = object_reference(workload), workload.spec.replicas
    step = {"at": 0, "scale": name, "replicas": before + _max_extra_replicas(origin, workload) + 1}
    result = run(
        "fit",
        {"duration": _DURATION_SECONDS, "scheduler": _config_without_preemption(scheduler), "steps": [step]},
    )
    (found,) = (each for each in result.availability if each.name == name)
    causes = found.gaps[-1].causes if found.gaps and found.gaps[-1].end is None else ()
    limits = [each for each in causes if each.reason in _LIMIT_REASONS]
    others = [each.text for each in causes if each.reason not in (*_LIMIT_REASONS, *STARTUP_REASONS)]
    has_claims = isinstance(workload, StatefulSet) and any(
        "PersistentVolumeClaim" in each.text for each in causes
    )
    more = max(0, found.placed - before)
    fit = f"{pluralize(more, 'more replica')} of {name} fit{'s' if more == 1 else ''}"
    is_known = bool(limits) and not has_claims
    what = ", ".join(dict.fromkeys(word for each in limits for word in _exhausted_resources(each.text)))
    return SimulationAnswer(
        outcome="unchecked" if not is_known else "holds" if more else "fails",
        summary=f"{fit}." if is_known else f"At least {fit}, but the limit was not found.",
        headings=("workload", "replicas", "more fit", "runs out first"),
        rows=((name, format_number(before), format_number(more), what if is_known else "not known"),),
        reasons=(
            *(each.text for each in limits or causes if each.text not in others),
            *others,
            *filter(None, (result.steps[0].obstacle,)),
        ),
        notes=result.notes,
    )


def _exhausted_resources(message: str) -> list[str]:
    if "exceeded quota" in message:
        return ["quota"]
    return parse_insufficient_resources(message) or ["nodes that it may use"]


def _max_extra_replicas(origin: SourceCluster, workload: Deployment) -> int:
    """Returns how many more replicas fit in the nodes' free resources. Other scheduling constraints may allow fewer."""
    used: dict[str, Amounts] = defaultdict(dict)
    for pod in origin.objects_of_kind(Pod):
        if not is_pod_terminal(pod):
            add_amounts(used[pod.spec.node_name], {**pod_requests(pod), "pods": NANO})
    wanted = {**pod_requests(Pod(spec=workload.spec.template.spec)), "pods": NANO}
    total = 0
    for node in origin.objects_of_kind(Node):
        room, taken = to_amounts(node.status.allocatable), used[node.metadata.name]
        total += max(
            0,
            min(
                (room.get(each, 0) - taken.get(each, 0)) // amount
                for each, amount in wanted.items()
                if amount
            ),
        )
    return min(total, _MAX_EXTRA_REPLICAS)


def _config_without_preemption(given: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the scheduler configuration with preemption disabled, because a replica that displaces another
    pod does not count as fitting.
    """
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        **deepcopy(given),
    }
    profiles: Any = config.get("profiles") or [{}]
    for profile in profiles:
        profile["plugins"] = {**(profile.get("plugins") or {}), "postFilter": {"disabled": [{"name": "*"}]}}
    return {**config, "profiles": profiles}
