"""Finds how many more replicas of a workload fit, and which resource runs out first.

A scenario adds one replica, so that controllers and admission decide what a new pod looks like. The scheduler's
core then places copies of that pod, which is much cheaper than running them.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from kube.api.helpers.pods import has_ephemeral_volume, is_pod_active
from kube.api.helpers.references import pod_pvc_names
from kube.api.helpers.resources import to_amounts
from kube.api.quota.scopes import matches_scopes
from kube.api.quota.usage import compute_object_quota_usage
from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod, PodStatus, ResourceQuota
from kube.apimachinery.meta.accessor import controller_of
from kube.client.typed import TypedClient
from kube.scheduler.config.load import load_scheduler_config
from kube.scheduler.schedule_one import RejectionResult
from kube.simulation.questions.answer import SimulationAnswer, build_answer
from kube.simulation.questions.new_workload import read_new_workload, to_manifests
from kube.simulation.questions.simulator import Simulator
from kube.simulation.scenario import cross_checks
from kube.simulation.scenario.coverage import is_job_pod
from kube.simulation.scenario.ledger import NOT_ASKED, NOT_TRIED, Ledger, Omission
from kube.simulation.scenario.measuring.availability import STARTUP_REASONS, is_long_running_workload
from kube.simulation.scenario.names import find_object_by_reference, object_reference
from kube.simulation.scenario.reporting.verdict import parse_insufficient_resources
from kube.simulation.scenario.reporting.words import format_number, pluralize
from kube.simulation.scenario.trial import Trial
from kube.simulation.scenario.virtual_cluster import ScenarioCluster
from kube.why.replay import SchedulerReplay

_MAX_EXTRA_REPLICAS: Final = 50_000
"""The maximum number of additional replicas to try if each of them has to be simulated."""
_ONE_REPLICA_SECONDS: Final = 20
_ALL_REPLICAS_SECONDS: Final = 900


class _Headroom(NamedTuple):
    more: int
    limits: Sequence[str]
    """The messages of what refused the next replica. Empty if the limit was not found."""
    remarks: Sequence[str] = ()


def compute_headroom(simulator: Simulator, target: str | Path) -> SimulationAnswer:
    """Finds how many more replicas fit of the named workload, or of the one in a manifest file. Raises
    LookupError if no workload has this name, and ConfigFileError.
    """
    origin, notes = simulator.origin, list[str]()
    if isinstance(target, Path):
        workload, others, notes = read_new_workload(target, origin)
        before, wanted = 0, 1 if workload.spec.replicas is None else max(1, workload.spec.replicas)
    else:
        scalable = [
            obj
            for obj in origin.stored.values()
            if is_long_running_workload(obj) and hasattr(obj.spec, "replicas")
        ]
        workload = find_object_by_reference(
            target, scalable, build_builtin_resource_table(), "scalable workload"
        )
        before, wanted, others = workload.spec.replicas, 1, None
    name, config = (
        object_reference(workload),
        _config_without_preemption(simulator.common.get("scheduler", {})),
    )

    def build_scenario(extra: int, duration: int) -> dict[str, Any]:
        scaled = replace(workload, spec=replace(workload.spec, replicas=before + extra))
        step = (
            {"scale": name, "replicas": before + extra}
            if others is None
            else {"apply": to_manifests([*others, scaled])}
        )
        return {"duration": duration, "scheduler": config, "steps": [{"at": 0, **step}]}

    probe = _Probe(workload, config, {pod.metadata.uid for pod in origin.objects_of_kind(Pod)})
    first = trial = simulator.run("fit", build_scenario(1, _ONE_REPLICA_SECONDS), inspect=probe.place_copies)
    found = _read_headroom(trial, name, before)
    if found.more and probe.pod is not None:
        most = 1 + cross_checks.count_replicas_in_room(
            cross_checks.compute_free_room(trial.nodes, trial.pods), probe.pod
        )
        if probe.headroom is None:
            trial = simulator.run(
                "fit", build_scenario(min(most, _MAX_EXTRA_REPLICAS) + 1, _ALL_REPLICAS_SECONDS)
            )
        found = probe.headroom or _read_headroom(trial, name, before)
        if not any(each.is_displaced for each in trial.input_pods if trial is not first):
            cross_checks.check_replica_count(found.more, most)
        simulator.save("fit", build_scenario(found.more + 1, _ALL_REPLICAS_SECONDS))

    ledger = _record_evidence(trial, name)
    if injected := isinstance(target, Path) and origin.siblings.injected(
        workload.metadata.namespace or "default"
    ):
        ledger.leave_unchecked(
            name, Omission("unlike-replacement", f"a webhook may add {', '.join(injected)}")
        )
    if found.limits and found.more >= wanted:
        ledger.hold(name)
    elif found.limits and all(each.reason != "missing-pods" for _, each in trial.omissions):
        ledger.fail(name, "no-room", " ".join(found.limits))
    elif found.more < wanted:
        ledger.leave_unchecked(name, Omission(NOT_TRIED, "no replica was placed" if not found.more else ""))

    fit = f"{pluralize(found.more, 'replica' if isinstance(target, Path) else 'more replica')} of {name} fit{'s' * (found.more == 1)}"
    summary = f"{fit}{f', but {target} asks for {wanted:,}' * (found.more < wanted and wanted > 1)}."
    what = ", ".join(dict.fromkeys(word for each in found.limits for word in _exhausted_resources(each)))
    row = name, format_number(before), format_number(found.more), what or "not known"
    return build_answer(
        ledger.close(simulator.accepted),
        summary if found.limits else f"At least {fit}, but the limit was not found.",
        (("workload", "replicas", "more fit", "runs out first"), [row]),
        (*found.limits, *found.remarks),
        (*notes, *trial.result.notes),
    )


def _read_headroom(trial: Trial, name: str, before: int) -> _Headroom:
    """Reads from a run how many replicas were added, and why the next one was not."""
    found = next((each for each in trial.result.availability if each.name == name), None)
    if found is None:
        return _Headroom(0, (), [trial.result.steps[0].obstacle])
    causes = found.gaps[-1].causes if found.gaps and found.gaps[-1].end is None else ()
    # An object that is not found, or a PVC that no driver provisions, may be an artifact of the dump.
    limits = [
        each.text
        for each in causes
        if each.reason in ("Unschedulable", "FailedCreate")
        if not any(words in each.text for words in ("not found", "was found", "PersistentVolumeClaim"))
    ]
    remarks = [
        each.text
        for each in causes
        if each.text not in limits and not (limits and each.reason in STARTUP_REASONS)
    ]
    if any("PersistentVolumeClaim" in each for each in remarks) and any("volume" in each for each in limits):
        limits, remarks = [], [*limits, *remarks]
    return _Headroom(
        max(0, found.placed - before), limits, [*remarks, *filter(None, [trial.result.steps[0].obstacle])]
    )


def _record_evidence(trial: Trial, name: str) -> Ledger:
    """Records the nodes, and the pods whose room was taken into account."""
    ledger = trial.open_ledger(irrelevant=("no-budgets",))
    for node in trial.nodes:
        ledger.hold(f"node/{node.metadata.name}")
    for each in trial.input_pods:
        if not is_pod_active(each.pod):
            ledger.leave_unchecked(each.subject, Omission(NOT_ASKED))
        elif each.is_displaced and is_job_pod(each.pod):
            ledger.leave_unchecked(each.subject, Omission("job"))
        elif not each.is_displaced or trial.placed[each.workload]:
            ledger.hold(each.subject)
        if each.workload == name or each.is_displaced:
            ledger.leave_unchecked(each.subject, *each.omissions)
    ledger.leave_unchecked(name, *trial.added_workloads.get(name, ()))
    return ledger


class _Probe:
    """Finds the replica that a run has added, and places copies of it until one is refused."""

    def __init__(self, workload: Any, config: Mapping[str, Any], known: set[str]) -> None:
        """``known`` has the UIDs of the pods in the dump."""
        self.pod: Pod | None = None
        self.headroom: _Headroom | None = None
        """Stays None if each replica has volumes or devices of its own, which copies of one pod would share."""
        self._workload, self._config, self._known = workload, config, known

    async def place_copies(self, cluster: ScenarioCluster) -> None:
        client, spec = cluster.reader, self._workload.spec
        namespace = self._workload.metadata.namespace or "default"
        labels = spec.template.metadata.labels.items()
        added = [
            pod
            for pod in await client.list(Pod, namespace=namespace)
            if pod.metadata.uid not in self._known
            and pod.spec.node_name
            and labels <= pod.metadata.labels.items()
            if (owner := controller_of(pod.metadata)) and owner.name.startswith(self._workload.metadata.name)
        ]
        self.pod = pod = next(iter(added), None)
        if (
            pod is None
            or getattr(spec, "volume_claim_templates", None)
            or pod.spec.resource_claims
            or has_ephemeral_volume(pod)
        ):
            return
        configuration = load_scheduler_config(self._config)
        replay = SchedulerReplay(client, pod, "", configuration.profiles, configuration.registry)
        await replay.load_cluster_state()  # without the pod itself, whose place the first copy may take
        cycle, quota = (
            replay.scheduler.cycles[pod.spec.scheduler_name],
            await _find_tightest_quota(client, pod),
        )
        node, remarks = await _find_disk_node(cluster, pod)
        copy, count = replace(pod, spec=replace(pod.spec, node_name=node), status=PodStatus()), 0
        while quota is None or count <= quota.more:
            name = f"{pod.metadata.name}-{count}"
            result = cycle.run(replace(copy, metadata=replace(pod.metadata, name=name, uid=name)))
            if isinstance(result, RejectionResult):
                is_full = result.status.is_rejected
                self.headroom = _Headroom(
                    count, [result.message] * is_full, remarks if is_full else [result.message]
                )
                return
            count += 1
        self.headroom = quota._replace(more=count)


async def _find_disk_node(cluster: ScenarioCluster, pod: Pod) -> tuple[str, list[str]]:
    """Returns the node to which a disk confines the pod's copies, or "", and a remark on it. The scheduler does
    not know about attachments, but replicas on other nodes would never start.
    """
    client, namespace = cluster.reader, pod.metadata.namespace
    disks = {
        each.metadata.name
        for each in await client.list(PersistentVolume)
        if cluster.volumes.is_single_node(each)
    }
    for claim in await client.list(PersistentVolumeClaim, namespace=namespace):
        if claim.spec.volume_name in disks and (name := claim.metadata.name) in pod_pvc_names(pod):
            pods = await client.list(Pod, namespace=namespace)
            user = next(
                (each for each in pods if each.status.phase == "Running" and name in pod_pvc_names(each)), pod
            )
            return user.spec.node_name, [
                f"The ReadWriteOnce volume {name} is attached to {user.spec.node_name}."
            ]
    return "", []


async def _find_tightest_quota(client: TypedClient, pod: Pod) -> _Headroom | None:
    """Returns how many copies of the pod the ResourceQuotas allow, or None if none restricts them."""
    usage, found = compute_object_quota_usage(client.resource(Pod), pod, 0.0), []
    for quota in await client.list(ResourceQuota, namespace=pod.metadata.namespace):
        used = to_amounts(quota.status.used)
        for name, hard in to_amounts(quota.status.hard).items():
            if usage.get(name) and matches_scopes(quota, pod):
                why = f"exceeded quota: {quota.metadata.name}, limited: {name}={quota.status.hard[name]}"
                found.append(_Headroom(max(0, hard - used.get(name, 0)) // usage[name], [why]))
    return min(found, default=None)


def _exhausted_resources(message: str) -> list[str]:
    if "exceeded quota" in message:
        return ["quota"]
    return parse_insufficient_resources(message) or ["nodes that it may use"]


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
