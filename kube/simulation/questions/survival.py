"""Does every workload survive the loss of each zone, and the drain of each node?"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.simulation.questions.answer import Answer, Run
from kube.simulation.scenario.availability import has_replicas
from kube.simulation.scenario.names import listed, reference
from kube.simulation.scenario.result import Availability, Result
from kube.simulation.scenario.values import Ready
from kube.simulation.scenario.words import several

_FAILURE_AT: Final = 30
_RECOVERY: Final = 900
"""Seconds to notice a lost node, for the default toleration of five minutes, and for replacements to start."""
_EVICTION: Final = 10
"""The node controller evicts the pods of one node in so many seconds (--node-eviction-rate)."""


class _Harm(NamedTuple):
    """A workload that did not survive an event, or a drain that was blocked."""

    workload: str
    action: str
    place: str
    fewest: str
    is_replaced: bool
    cause: str


def survival(nodes: Sequence[Node], pods: Sequence[Pod], run: Run, needed: Ready) -> Answer:
    """A workload survives if it has the ``needed`` replicas ready all the time. DaemonSets share the fate of their nodes."""
    zones = Counter(node.metadata.labels.get(ZONE_LABEL, "") for node in nodes)
    unchecked = (
        [f"{several(zoneless, 'node')} without the label {ZONE_LABEL} belong to no zone."]
        if (zoneless := zones.pop("", 0))
        else []
    )
    drains = run("drain-each-node", {"steps": [{"at": 0, "drain": "*", "each": "uncordon"}]})
    operated = [reference(pod) for pod in pods if has_replicas(pod) and controller_of(pod.metadata)]
    unchecked += [f"No operator runs that would replace {listed(operated)}."] if operated else []
    workloads = [
        each
        for each in drains.availability
        if each.kind != "DaemonSet" and each.desired and each.name not in operated
    ]
    judged = {
        each.name for each in workloads if needed.is_met(each.initial, min(1, each.initial / each.desired))
    }
    if broken := [each.name for each in workloads if each.name not in judged]:
        unchecked.append(f"These workloads have too few ready replicas even now: {listed(broken)}.")
    if not workloads:
        unchecked.append("The cluster has no workloads.")
    if drains.steps[0].end is None:
        unchecked.append(f"The time ran out after {several(len(drains.steps) - 2, 'node')} had been drained.")
    harms: list[_Harm] = []
    for zone, size in sorted(zones.items()):
        failure = {"zone": zone, "at": _FAILURE_AT}
        lost = run(f"lose-zone-{zone}", {"duration": _RECOVERY + _EVICTION * size, "failures": [failure]})
        harms += (
            _of_zone(zone, each)
            for each in lost.availability
            if each.name in judged and not needed.is_met(each.fewest, each.lowest)
        )
    harms += _of_drains(drains, judged, needed)
    grouped: dict[tuple[str, str], list[_Harm]] = defaultdict(list)
    for harm in sorted(harms, key=lambda each: (each.is_replaced, each.workload)):
        grouped[harm.workload, harm.action].append(harm)
    return Answer(
        outcome="fails" if harms else "unchecked" if unchecked else "holds",
        summary=_summary(harms, len(judged), len(zones), len(drains.steps) - 1, is_complete=not unchecked),
        headings=("workload", "fails at", "fewest ready", "replaced"),
        rows=tuple(
            (
                worst.workload,
                f"{worst.action} {listed([each.place for each in (worst, *rest)])}",
                worst.fewest,
                "yes" if worst.is_replaced else "no",
            )
            for worst, *rest in grouped.values()
        ),
        reasons=(
            *(f"Not checked: {each}" for each in unchecked),
            *(
                f"{worst.workload}, {worst.action} {worst.place}: {worst.cause}"
                for worst, *_ in grouped.values()
            ),
        ),
        notes=drains.notes,
    )


def _of_zone(zone: str, each: Availability) -> _Harm:
    cause = " ".join(cause.text for cause in min(each.gaps, key=lambda gap: gap.lowest).causes)
    return _Harm(
        each.name, "loss of zone", zone, f"{each.fewest}/{each.desired}", each.ready >= each.initial, cause
    )


def _of_drains(result: Result, judged: set[str], needed: Ready) -> Iterator[_Harm]:
    for step in result.steps[1:]:
        if not step.completed:
            yield _Harm(step.blocker or "-", "blocked drain of", step.node, "-", False, step.obstacle)
        for each in step.impacts:
            if each.name in judged and not needed.is_met(each.fewest, each.fewest / each.desired):
                yield _Harm(
                    each.name,
                    "drain of",
                    step.node,
                    f"{each.fewest}/{each.desired}",
                    each.recovered,
                    each.cause,
                )


def _summary(harms: Sequence[_Harm], workloads: int, zones: int, nodes: int, *, is_complete: bool) -> str:
    tried = f"the loss of {several(zones, 'zone')} and the drain of {several(nodes, 'node')}, one at a time"
    if not harms:
        return f"{'Yes' if is_complete else 'Not all could be checked'}: {several(workloads, 'workload')} survived {tried}."
    blocked = sum(each.fewest == "-" for each in harms)
    harmed = len({each.workload for each in harms if each.fewest != "-"})
    stuck = f" {several(blocked, 'drain')} did not complete." if blocked else ""
    return f"No: {harmed:,} of {several(workloads, 'workload')} did not survive {tried}.{stuck}"
