"""Finds what a run has left unfinished, or without a node that it could use. Does no I/O."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from math import inf
from typing import Any

from kube.api.defaults.pod import default_pod
from kube.api.helpers.node_affinity import matches_node_selector_and_affinity, matches_selector
from kube.api.helpers.resources import pod_requests, to_amounts
from kube.api.helpers.taints import NO_EXECUTE, NO_SCHEDULE, find_untolerated_taint
from kube.api.readiness import count_outdated_pods
from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import Node, PersistentVolume, Pod, PodSpec
from kube.apimachinery.meta.accessor import has_condition
from kube.scenarios.cross_checks import compute_free_room, count_replicas_in_room
from kube.scenarios.inputs.manifests import get_workload_pod_spec
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.names import object_reference


def needs_node_later(obj: Any) -> bool:
    """Returns whether the object can depend on a node although no pod would have to move."""
    if isinstance(obj, PersistentVolume):
        return obj.spec.claim_ref is not None and obj.spec.node_affinity is not None
    if isinstance(obj, Job):
        return bool(obj.spec.suspend)
    return isinstance(obj, CronJob | DaemonSet) or (
        isinstance(obj, Deployment | StatefulSet) and obj.spec.replicas == 0
    )


def find_stranded(objects: Iterable[Any], removed: Sequence[Node], left: Sequence[Node]) -> Iterator[str]:
    """Yields the volumes, DaemonSets and idle workloads that could use one of the ``removed`` nodes, but none that is left."""
    for obj in filter(needs_node_later, objects):
        if any(_can_use(obj, node) for node in removed) and not any(_can_use(obj, node) for node in left):
            yield object_reference(obj)


def find_crowded_out(origin: SourceCluster, nodes: Sequence[Node], pods: Sequence[Pod]) -> Iterator[str]:
    """Yields the CronJobs whose next Job had room in the dump, and has less beside these pods. Each is checked on its
    own. A Job that is running holds its room already.
    """
    idle = [each for each in origin.objects_of_kind(CronJob) if not (each.spec.suspend or each.status.active)]
    if idle:
        before = _count_fitting_pods(idle, origin.objects_of_kind(Node), origin.objects_of_kind(Pod))
        after = _count_fitting_pods(idle, nodes, pods)
        yield from (name for name in before if after[name] < before[name])


def _count_fitting_pods(
    cron_jobs: Iterable[CronJob], nodes: Sequence[Node], pods: Sequence[Pod]
) -> dict[str, int]:
    rooms = compute_free_room(nodes, pods)
    counts = {}
    for each in cron_jobs:
        job = each.spec.job_template.spec
        usable = [room for node, room in zip(nodes, rooms, strict=True) if _can_use(each, node)]
        wanted = min(job.parallelism or 1, job.completions or inf)
        counts[object_reference(each)] = int(
            min(wanted, count_replicas_in_room(usable, _build_pod(job.template.spec)))
        )
    return counts


def _build_pod(template: PodSpec) -> Pod:
    """Applies the defaults of pods, by which a limit stands in for a missing request."""
    return default_pod(Pod(spec=template))


def _can_use(obj: Any, node: Node) -> bool:
    spec = get_workload_pod_spec(obj)
    if spec is None:
        required = obj.spec.node_affinity.required
        return required is None or matches_selector(required, node)
    room = to_amounts(node.status.allocatable)
    # The taint of a cordon outlasts it by a moment.
    taints = [
        each
        for each in node.spec.taints
        if node.spec.unschedulable or each.key != "node.kubernetes.io/unschedulable"
    ]
    return (
        spec.node_name in ("", node.metadata.name)
        and matches_node_selector_and_affinity(spec, node)
        and find_untolerated_taint(taints, spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)) is None
        and all(amount <= room.get(name, 0) for name, amount in pod_requests(_build_pod(spec)).items())
    )


def has_never_started(job: Job, placed_owners: Collection[str]) -> bool:
    """``placed_owners`` has the UIDs of the owners of all pods that have a node."""
    is_wanted = not job.spec.suspend and job.spec.parallelism != 0 and job.spec.completions != 0
    return is_wanted and not (job.status.succeeded or job.status.failed or job.metadata.uid in placed_owners)


def describe_unfinished(
    obj: Deployment | StatefulSet | DaemonSet | Job, placed_owners: Collection[str]
) -> str:
    """Returns why the Job or the workload's rollout is not on track, or an empty string."""
    if isinstance(obj, Job):
        if has_condition(obj.status.conditions, "Failed"):
            return "it failed"
        return "it never started" if has_never_started(obj, placed_owners) else ""
    if isinstance(obj, Deployment) and obj.spec.paused:
        return ""
    pods = obj.status.current_number_scheduled if isinstance(obj, DaemonSet) else obj.status.replicas
    outdated = count_outdated_pods(obj, pods)
    return f"its rollout has not replaced {outdated:,} of its pods" if outdated > 0 else ""
