"""Finds the smallest number of nodes that can run all pods."""

from collections import Counter
from typing import Final

from kube.api.helpers.pods import is_pod_active
from kube.scenarios import cross_checks
from kube.scenarios.coverage import is_job_pod, is_movable
from kube.scenarios.ledger import (
    BLOCKING_REASONS,
    CLUSTER,
    NOT_ASKED,
    NOT_TRIED,
    NOTHING_CHECKED,
    EvidenceLedger,
    Omission,
)
from kube.scenarios.measuring.control_plane import find_control_plane_nodes
from kube.scenarios.measuring.node_kinds import NodeKinds
from kube.scenarios.names import format_name_list
from kube.scenarios.questions.answer import SimulationAnswer, build_answer
from kube.scenarios.questions.simulator import Simulator
from kube.scenarios.reporting.words import format_number, pluralize
from kube.scenarios.trial import Trial

_TIMEOUT: Final = 300
"""Timeout in seconds for replacing the pods of a drained node."""


def find_fewest_nodes(simulator: Simulator) -> SimulationAnswer:
    """Greedily removes each node whose pods can be rescheduled. The resulting node count is sufficient, but a
    different packing may need fewer nodes.
    """
    step = {"at": 0, "drain": "*", "each": "remove", "timeout": simulator.extend_timeout(_TIMEOUT)}
    trial = simulator.run("fewest-nodes", {"steps": [step]})
    nodes, pods = trial.input_nodes, [each.pod for each in trial.input_pods]
    turns = [each for each in trial.result.steps if each.node and each.end is not None]
    removed = [each.node for each in turns if each.completed]
    control_plane, left = find_control_plane_nodes(nodes, pods), len(nodes) - len(removed)

    ledger = trial.open_ledger()
    for turn in turns:
        ledger.hold(f"node/{turn.node}")
        if (
            not turn.completed
            and turn.node not in control_plane
            and (excuse := trial.find_drain_excuse(turn))
        ):
            ledger.leave_unchecked(f"node/{turn.node}", excuse)
    unplaced = _record_pods(ledger, trial, control_plane)
    if unplaced:
        for subject in _find_unschedulable_pods(simulator, trial):
            ledger.fail(subject, "unschedulable")
    if not any(is_movable(each.pod) and each.subject not in unplaced for each in trial.input_pods):
        ledger.leave_unchecked(CLUSTER, NOTHING_CHECKED)
    entries = ledger.close(simulator.accepted)

    # DaemonSet and static pods can't move, so they reduce their node's room instead.
    rooms = cross_checks.compute_free_room(nodes, (pod for pod in pods if not is_movable(pod)))
    held = [
        each.pod
        for each in trial.input_pods
        if is_movable(each.pod) and each.subject not in unplaced
        if all(one.reason != "unlike-replacement" for one in each.omissions)
    ]
    bound, resource = cross_checks.count_needed_nodes(rooms, held)
    cross_checks.check_node_count(left, bound, resource)
    cross_checks.check_control_plane_stays(removed, control_plane)

    summary = f"{left:,} of {pluralize(len(nodes), 'node')} hold all pods{f' but {len(unplaced):,}' if unplaced else ''}."
    if not left:
        summary = "No node is needed, because there are no pods to run."
    if homeless := sum(each.outcome == "fails" for each in entries):
        summary = f"The nodes do not hold all pods: {pluralize(homeless, 'pod')} found no node. {left:,} of {len(nodes):,} hold the others."
    findings = list(dict.fromkeys(each.reason for each in trial.result.workloads if each.reason))
    if bound and len(held) == sum(map(is_movable, pods)):
        findings.append(f"The requests for {resource} alone need {pluralize(bound, 'node')}.")
    if removed:
        findings.append(f"Can be removed: {format_name_list(removed)}.")
    if control_plane:
        findings.append(f"The nodes of the control plane stay: {format_name_list(sorted(control_plane))}.")
    findings += [
        f"{each.node} stays: {each.obstacle}"
        for each in turns
        if not each.completed and each.node not in control_plane
    ]
    kinds = NodeKinds()
    kind_of = {node.metadata.name: kinds.name_kind(node) for node in nodes}
    spared = Counter(kind_of[name] for name in removed)
    rows = (
        (kind, format_number(count), format_number(count - spared[kind]))
        for kind, count in Counter(kind_of.values()).items()
    )
    return build_answer(entries, summary, (("kind of node", "now", "needed"), rows), findings, trial.result)


def _find_unschedulable_pods(simulator: Simulator, trial: Trial) -> list[str]:
    """Returns the pods that find no node even before the first drain. That takes a run of its own, because
    during the drains they can take the places of other pods.
    """
    pending = [
        each
        for each in trial.input_pods
        if is_movable(each.pod) and not each.pod.spec.node_name
        if all(one.reason not in BLOCKING_REASONS for one in each.omissions)
    ]
    if not pending:
        return []
    waiting = {
        pod.metadata.uid
        for pod in simulator.run("all-nodes", {"duration": 10}).pods
        if not pod.spec.node_name
    }
    return [each.subject for each in pending if each.pod.metadata.uid in waiting]


def _record_pods(ledger: EvidenceLedger, trial: Trial, control_plane: set[str]) -> set[str]:
    """Matches each pod of the input with one that has a node in the end. Returns those that have no match."""
    places = Counter(trial.placed)
    replicas = {each.name: each for each in trial.result.availability}
    unplaced = set()
    # If a workload has too few places, they go to the pods that stayed, and last to those that never had a node.
    for each in sorted(trial.input_pods, key=lambda each: (not each.pod.spec.node_name, each.is_displaced)):
        pod, measured = each.pod, replicas.get(each.tracked_as)
        if not is_pod_active(pod):
            ledger.leave_unchecked(each.subject, Omission(NOT_ASKED))
            continue
        if not is_movable(pod):
            ledger.hold(each.subject)
            continue
        if each.is_displaced or pod.spec.node_name not in control_plane:
            ledger.leave_unchecked(each.subject, *each.omissions)
        places[each.workload] -= 1
        is_blocked = any(one.reason in BLOCKING_REASONS for one in each.omissions)
        if places[each.workload] >= 0:
            if measured is None or measured.ready >= min(measured.initial, measured.desired):
                ledger.hold(each.subject)
            elif not is_blocked:
                ledger.leave_unchecked(each.subject, Omission(NOT_TRIED, "not ready again in the end"))
            continue
        unplaced.add(each.subject)
        if measured is not None and measured.placed >= measured.desired:  # a surplus pod of a rollout
            ledger.leave_unchecked(each.subject, Omission(NOT_ASKED))
        elif not is_blocked:
            ledger.leave_unchecked(
                each.subject,
                Omission("job") if is_job_pod(pod) else Omission(NOT_TRIED, "no node in the end"),
            )
    return unplaced
