"""Checks whether every workload survives the loss of each zone and the drain of each node."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kube.api.helpers.nodes import ZONE_LABEL
from kube.api.helpers.pods import is_pod_active
from kube.api.types.batch_v1 import Job
from kube.apimachinery.meta.accessor import controller_of, has_condition
from kube.scenarios.coverage import is_job_pod, is_movable
from kube.scenarios.inputs.omissions import format_note_listing_names
from kube.scenarios.inputs.values import ReadyThreshold
from kube.scenarios.ledger import (
    BLOCKING_REASONS,
    CLUSTER,
    NOT_ASKED,
    NOT_TRIED,
    NOTHING_CHECKED,
    OWNER_REASONS,
    EvidenceLedger,
    LedgerEntry,
    Omission,
    compute_verdict,
)
from kube.scenarios.names import format_name_list
from kube.scenarios.questions.answer import SimulationAnswer, build_answer
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.reporting.verdict import MIN_GROUP_SIZE
from kube.scenarios.reporting.words import pluralize
from kube.scenarios.result import ScenarioResult
from kube.scenarios.trial import Trial
from kube.scenarios.virtual_cluster import ScenarioWorld

_ZONE_LOSS: Final = "loss of zone"
_DRAIN: Final = "drain of"
_BLOCKED_DRAIN: Final = "blocked drain of"
_CONTROL_PLANE: Final = "control plane"
_ZONE_FAILURE_START_SECONDS: Final = 30
_DRAIN_SECONDS: Final = 600
_RECOVERY_SECONDS: Final = 900
"""The seconds allowed for recovering from a lost node. This covers detecting the loss, the default
five-minute toleration, and starting replacement pods.
"""
_EVICTION_SECONDS_PER_NODE: Final = 10
"""Seconds that the node controller takes per node when evicting pods (--node-eviction-rate)."""


class _Impact(NamedTuple):
    """The effect of a zone loss or node drain on one workload."""

    workload: str
    action: str
    place: str
    cause: str
    fewest: int = 0
    desired: int = 0
    survives: bool = False
    is_replaced: bool = False


def check_workloads_survive_outages(simulator: Simulator, needed: ReadyThreshold) -> SimulationAnswer:
    """Simulates node drains and zone outages. A workload survives if its number of ready replicas never drops
    below ``needed``.
    """
    failed_jobs: set[str] = set()

    async def find_failed_jobs(world: ScenarioWorld, _: Trial) -> None:
        jobs = await world.cluster.reader.list(Job)
        failed_jobs.update(job.metadata.uid for job in jobs if has_condition(job.status.conditions, "Failed"))

    step = {"at": 0, "drain": "*", "each": "uncordon", "timeout": simulator.extend_timeout(_DRAIN_SECONDS)}
    drains = simulator.run("drain-each-node", {"steps": [step]}, inspect=find_failed_jobs)
    ledger, impacts = drains.open_ledger(), list[_Impact]()
    zones = Counter(node.metadata.labels.get(ZONE_LABEL, "") for node in drains.input_nodes)
    for zone in sorted(zones.keys() - {""}):
        fields = {
            "duration": simulator.extend_timeout(_RECOVERY_SECONDS)
            + _EVICTION_SECONDS_PER_NODE * zones[zone],
            "failures": [{"zone": zone, "at": _ZONE_FAILURE_START_SECONDS}],
        }
        outage = simulator.run(f"lose-zone-{zone}", fields, inspect=find_failed_jobs)
        impacts += _iter_zone_loss_impacts(zone, outage.result, needed)
        for one in outage.input_pods:
            if is_movable(one.pod):
                ledger.leave_unchecked(one.subject, *one.omissions)
        if outage.result.control_plane_loss:
            for name in outage.result.control_plane_loss.nodes:
                ledger.fail(f"node/{name}", "control-plane", f"{_ZONE_LOSS} {zone}")
    impacts += _iter_drain_impacts(drains, needed)
    impacts += _record_nodes(ledger, drains)
    judged = _record_pods(ledger, drains, impacts, needed, failed_jobs)
    impacts = [
        each
        for each in impacts
        if each.workload in {*judged, _CONTROL_PLANE} or each.action == _BLOCKED_DRAIN
    ]
    entries = ledger.close(simulator.accepted)

    harms, lines = _group_expected_harms(
        [each for each in impacts if not each.survives], is_one_zone=len(zones) == 1
    )
    reduced = [
        f"{each.workload} ({each.action} {each.place})"
        for each in impacts
        if each.survives and not each.is_replaced
    ]
    findings = (
        *lines,
        *(f"{each.workload}, {each.action} {each.place}: {each.cause}" for each, *_ in harms),
        *format_note_listing_names("These survive, but their lost replicas are not replaced", reduced),
    )
    tried = f"the loss of {pluralize(len(zones.keys() - {''}), 'zone')} and the drain of {pluralize(len(drains.result.steps) - 1, 'node')}, one at a time"
    table = ("workload", "fails at", "fewest ready", "replaced"), map(_format_table_row, harms)
    return build_answer(entries, _format_summary(entries, len(judged), tried), table, findings, drains.result)


def _iter_zone_loss_impacts(zone: str, result: ScenarioResult, needed: ReadyThreshold) -> Iterator[_Impact]:
    if loss := result.control_plane_loss:
        cause = f"Without {format_name_list(loss.nodes)}, the control plane has lost {loss.what}, so no pod is replaced and no Service is updated."
        yield _Impact(_CONTROL_PLANE, _ZONE_LOSS, zone, cause)
    for each in result.availability:
        if each.gaps:
            cause = " ".join(
                cause.text for cause in min(each.gaps, key=lambda gap: gap.lowest_ready_ratio).causes
            )
            survives = needed.is_met(each.fewest, each.lowest)
            yield _Impact(
                each.name,
                _ZONE_LOSS,
                zone,
                cause,
                each.fewest,
                each.desired,
                survives,
                each.ready >= each.initial,
            )


def _iter_drain_impacts(drains: Trial, needed: ReadyThreshold) -> Iterator[_Impact]:
    blocking, stuck = drains.omissions_by_workload(BLOCKING_REASONS), set[str]()
    for step in drains.result.steps:
        # Once an omission has kept a replica from being replaced, later drains say nothing about its workload.
        for each in (each for each in step.impacts if each.name not in stuck):
            survives = needed.is_met(each.fewest, each.fewest / each.desired)
            yield _Impact(
                each.name, _DRAIN, step.node, each.cause, each.fewest, each.desired, survives, each.recovered
            )
            if not each.recovered and each.name in blocking:
                stuck.add(each.name)
    measured = {each.name for each in drains.result.availability}
    for one in drains.input_pods:
        if one.is_displaced and one.tracked_as not in measured and controller_of(one.pod.metadata) is None:
            yield _Impact(
                one.tracked_as, _DRAIN, one.pod.spec.node_name, "No controller creates the pod again.", 0, 1
            )


def _record_nodes(ledger: EvidenceLedger, drains: Trial) -> list[_Impact]:
    """Records the drain of each node, and returns the blocked ones."""
    blocked = []
    for node in drains.input_nodes:
        if not node.metadata.labels.get(ZONE_LABEL):
            ledger.leave_unchecked(f"node/{node.metadata.name}", Omission("no-zone"))
    turns = {each.node: each for each in drains.result.steps if each.end is not None}
    for name in (node.metadata.name for node in drains.input_nodes):
        turn = turns.get(name)
        if turn is None:
            ledger.leave_unchecked(f"node/{name}", Omission(NOT_TRIED, "the time ran out"))
        elif turn.completed:
            ledger.hold(f"node/{name}")
        elif excuse := drains.find_drain_excuse(turn):
            ledger.leave_unchecked(f"node/{name}", excuse)
        else:
            ledger.fail(f"node/{name}", "blocked-drain", turn.obstacle)
            blocked.append(_Impact(turn.blocker, _BLOCKED_DRAIN, name, turn.obstacle))
    return blocked


def _record_pods(
    ledger: EvidenceLedger,
    drains: Trial,
    impacts: Sequence[_Impact],
    needed: ReadyThreshold,
    failed_jobs: set[str],
) -> set[str]:
    """Gives each pod the outcome of its workload. Returns the workloads whose survival could be observed."""
    harms = {
        each.workload: each
        for each in reversed(impacts)
        if not each.survives and each.action != _BLOCKED_DRAIN
    }
    replicas = {each.name: each for each in drains.result.availability}
    judged = set()
    for each in drains.input_pods:
        measured, owner = replicas.get(each.tracked_as), controller_of(each.pod.metadata)
        if not is_movable(each.pod) or (measured is not None and not measured.desired):
            ledger.leave_unchecked(each.subject, Omission(NOT_ASKED))
            continue
        ledger.leave_unchecked(each.subject, *each.omissions)
        if any(one.reason in OWNER_REASONS for one in each.omissions):
            continue
        if owner is not None and is_job_pod(each.pod):
            if owner.uid in failed_jobs:
                ledger.leave_unchecked(each.subject, Omission("job", "failed after losing pods"))
            ledger.hold(each.subject)
        elif not (
            measured.initial >= measured.desired
            or needed.is_met(measured.initial, measured.initial / measured.desired)
            if measured
            else each.is_displaced
        ):
            ledger.leave_unchecked(each.subject, Omission("not-ready"))
        else:
            judged.add(each.tracked_as)
            if harm := harms.get(each.tracked_as):
                ledger.fail(each.subject, "too-few-ready", f"{harm.action} {harm.place}")
            ledger.hold(each.subject)
    present = {each.tracked_as for each in drains.input_pods if is_pod_active(each.pod)}
    for name, measured in replicas.items():
        if name not in present and measured.desired and measured.kind != "DaemonSet":
            ledger.leave_unchecked(name, Omission("not-ready"))
    if not any(is_movable(each.pod) for each in drains.input_pods):
        ledger.leave_unchecked(CLUSTER, Omission("no-workloads"))
    if not judged:
        ledger.leave_unchecked(CLUSTER, NOTHING_CHECKED)
    return judged


def _group_expected_harms(
    harms: Sequence[_Impact], *, is_one_zone: bool
) -> tuple[list[list[_Impact]], list[str]]:
    """Returns the harms of each table row, worst first, and one line for each kind of harm that follows from
    the cluster's design, if many workloads have it.
    """
    expected: dict[str, dict[str, None]] = defaultdict(dict)

    def name_design(harm: _Impact) -> str:
        if is_one_zone and harm.action == _ZONE_LOSS and harm.desired:
            return f"are lost with zone {harm.place}, which has all nodes"
        return (
            "have a single replica, and are down until it is replaced"
            if harm.desired == 1 and harm.is_replaced
            else ""
        )

    for harm in harms:
        expected[name_design(harm)][harm.workload] = None
    large = {text: [*names] for text, names in expected.items() if text and len(names) >= MIN_GROUP_SIZE}
    rows: dict[tuple[str, str], list[_Impact]] = defaultdict(list)
    for harm in sorted(
        harms,
        key=lambda each: (
            each.workload != _CONTROL_PLANE,
            each.desired == 1,
            each.is_replaced,
            each.workload,
        ),
    ):
        if name_design(harm) not in large:
            rows[harm.workload, harm.action].append(harm)
    return list(rows.values()), [
        f"{len(names):,} workloads {text}: {format_name_list(names)}" for text, names in large.items()
    ]


def _format_table_row(harms: Sequence[_Impact]) -> tuple[str, ...]:
    first, places = harms[0], format_name_list([each.place for each in harms])
    fewest = f"{first.fewest}/{first.desired}" if first.desired else "-"
    return first.workload, f"{first.action} {places}", fewest, "yes" if first.is_replaced else "no"


def _format_summary(entries: Sequence[LedgerEntry], workloads: int, tried: str) -> str:
    outcome = compute_verdict(entries)
    if outcome != "fails":
        return f"{'Yes: ' * (outcome == 'holds')}{pluralize(workloads, 'workload')} survived {tried}."
    failed = [each for each in entries if each.outcome == "fails"]
    harmed = len({each.workload for each in failed if each.workload})
    blocked = sum("blocked-drain" in each.reasons for each in failed)
    is_stopped = any("control-plane" in each.reasons for each in failed)
    findings = (
        (is_stopped, "the control plane does not survive the loss of a zone"),
        (harmed, f"{harmed:,} of {pluralize(workloads, 'workload')} did not survive {tried}"),
        (blocked, f"{pluralize(blocked, 'drain')} did not complete"),
    )
    return f"No: {'. '.join(text for is_found, text in findings if is_found)}."
