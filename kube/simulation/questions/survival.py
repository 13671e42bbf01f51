"""Checks whether every workload survives the loss of each zone and the drain of each node."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.simulation.questions.answer import ScenarioRunner, SimulationAnswer
from kube.simulation.scenario.inputs.omissions import format_note_listing_names
from kube.simulation.scenario.inputs.values import ReadyThreshold
from kube.simulation.scenario.measuring.availability import is_long_running_workload
from kube.simulation.scenario.names import format_name_list, object_reference
from kube.simulation.scenario.reporting.words import pluralize
from kube.simulation.scenario.result import Result

_BLOCKED_DRAIN_LABEL: Final = "blocked drain of"
_ZONE_FAILURE_START_SECONDS: Final = 30
_RECOVERY_SECONDS: Final = 900
"""The seconds allowed for recovering from a lost node. This covers detecting the loss, the default
five-minute toleration, and starting replacement pods.
"""
_EVICTION_SECONDS_PER_NODE: Final = 10
"""Seconds that the node controller takes per node when evicting pods (--node-eviction-rate)."""


class _WorkloadImpact(NamedTuple):
    """The effect of a zone loss or node drain on one workload."""

    workload: str
    action: str
    place: str
    fewest: str
    survives: bool
    is_replaced: bool
    cause: str


def check_workloads_survive_outages(
    nodes: Sequence[Node], pods: Sequence[Pod], run: ScenarioRunner, needed: ReadyThreshold
) -> SimulationAnswer:
    """Simulates node drains and zone outages. A workload survives if its number of ready replicas never drops
    below ``needed``.
    """
    drains = run("drain-each-node", {"steps": [{"at": 0, "drain": "*", "each": "uncordon"}]})
    judged, unchecked = _select_checkable_workloads(drains, pods, needed)
    zones = Counter(node.metadata.labels.get(ZONE_LABEL, "") for node in nodes)
    if zoneless := zones.pop("", 0):
        unchecked.append(f"{zoneless:,} of the nodes belong to no zone: they lack the label {ZONE_LABEL}.")
    if drains.steps[0].end is None:
        unchecked.append(
            f"The time ran out after {pluralize(len(drains.steps) - 2, 'node')} had been drained."
        )
    effects: list[_WorkloadImpact] = []
    for zone, size in sorted(zones.items()):
        fields = {
            "duration": _RECOVERY_SECONDS + _EVICTION_SECONDS_PER_NODE * size,
            "failures": [{"zone": zone, "at": _ZONE_FAILURE_START_SECONDS}],
        }
        effects += _zone_loss_impacts(zone, run(f"lose-zone-{zone}", fields), needed)
    effects = [
        each for each in (*effects, *_iter_drain_workload_impacts(drains, needed)) if each.workload in judged
    ]
    reduced = [
        f"{each.workload} ({each.action} {each.place})"
        for each in effects
        if each.survives and not each.is_replaced
    ]
    harms = [each for each in effects if not each.survives]
    harms += (
        _WorkloadImpact(
            step.blocker or "-", _BLOCKED_DRAIN_LABEL, step.node, "-", False, False, step.obstacle
        )
        for step in drains.steps[1:]
        if not step.completed
    )
    grouped: dict[tuple[str, str], list[_WorkloadImpact]] = defaultdict(list)
    for harm in sorted(harms, key=lambda each: (each.is_replaced, each.workload)):
        grouped[harm.workload, harm.action].append(harm)
    return SimulationAnswer(
        outcome="fails" if harms else "unchecked" if unchecked else "holds",
        summary=_format_survival_summary(
            harms, len(judged), len(zones), len(drains.steps) - 1, is_complete=not unchecked
        ),
        headings=("workload", "fails at", "fewest ready", "replaced"),
        rows=tuple(map(_format_impact_table_row, grouped.values())),
        reasons=(
            *(f"Not checked: {each}" for each in unchecked),
            *format_note_listing_names("These survive, but their lost replicas are not replaced", reduced),
            *(f"{each.workload}, {each.action} {each.place}: {each.cause}" for each, *_ in grouped.values()),
        ),
        notes=drains.notes,
    )


def _select_checkable_workloads(
    result: Result, pods: Sequence[Pod], needed: ReadyThreshold
) -> tuple[set[str], list[str]]:
    """Returns the workloads whose survival of a failure can be checked, and notes on why the others can't be.
    DaemonSets are skipped, because their pods are tied to their nodes.
    """
    operated = [
        object_reference(pod) for pod in pods if is_long_running_workload(pod) and controller_of(pod.metadata)
    ]
    workloads = [each for each in result.availability if each.kind != "DaemonSet" and each.desired]
    broken = [
        each.name
        for each in workloads
        if not needed.is_met(each.initial, min(1, each.initial / each.desired))
    ]
    unchecked = [
        *format_note_listing_names("No operator runs that would replace these pods", operated),
        *format_note_listing_names("These workloads have too few ready replicas even now", broken),
        *([] if workloads else ["The cluster has no workloads."]),
    ]
    return {each.name for each in workloads} - {*operated, *broken}, unchecked


def _zone_loss_impacts(zone: str, result: Result, needed: ReadyThreshold) -> Iterator[_WorkloadImpact]:
    for each in result.availability:
        if each.gaps:
            cause = " ".join(
                cause.text for cause in min(each.gaps, key=lambda gap: gap.lowest_ready_ratio).causes
            )
            survives, fewest = needed.is_met(each.fewest, each.lowest), f"{each.fewest}/{each.desired}"
            yield _WorkloadImpact(
                each.name, "loss of zone", zone, fewest, survives, each.ready >= each.initial, cause
            )


def _iter_drain_workload_impacts(result: Result, needed: ReadyThreshold) -> Iterator[_WorkloadImpact]:
    for step in result.steps:
        for each in step.impacts:
            survives, fewest = (
                needed.is_met(each.fewest, each.fewest / each.desired),
                f"{each.fewest}/{each.desired}",
            )
            yield _WorkloadImpact(
                each.name, "drain of", step.node, fewest, survives, each.recovered, each.cause
            )


def _format_impact_table_row(harms: Sequence[_WorkloadImpact]) -> tuple[str, ...]:
    first, places = harms[0], format_name_list([each.place for each in harms])
    return first.workload, f"{first.action} {places}", first.fewest, "yes" if first.is_replaced else "no"


def _format_survival_summary(
    harms: Sequence[_WorkloadImpact], workloads: int, zones: int, nodes: int, *, is_complete: bool
) -> str:
    tried = (
        f"the loss of {pluralize(zones, 'zone')} and the drain of {pluralize(nodes, 'node')}, one at a time"
    )
    if not harms:
        return f"{'Yes' if is_complete else 'Not all could be checked'}: {pluralize(workloads, 'workload')} survived {tried}."
    blocked = sum(each.action == _BLOCKED_DRAIN_LABEL for each in harms)
    harmed = len({each.workload for each in harms if each.action != _BLOCKED_DRAIN_LABEL})
    stuck = f" {pluralize(blocked, 'drain')} did not complete." if blocked else ""
    return f"No: {harmed:,} of {pluralize(workloads, 'workload')} did not survive {tried}.{stuck}"
