"""Finds what a run has left unfinished, or without a node that it could use. Does no I/O."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any

from kube.api.helpers.node_affinity import matches_node_selector_and_affinity, matches_selector
from kube.api.helpers.resources import pod_requests, to_amounts
from kube.api.helpers.taints import NO_EXECUTE, NO_SCHEDULE, find_untolerated_taint
from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import Node, PersistentVolume, Pod
from kube.apimachinery.meta.accessor import has_condition
from kube.simulation.scenario.inputs.manifests import get_workload_pod_spec
from kube.simulation.scenario.names import object_reference


def needs_node_later(obj: Any) -> bool:
    """Returns whether the object can depend on a node although no pod shows it."""
    if isinstance(obj, PersistentVolume):
        return obj.spec.claim_ref is not None and obj.spec.node_affinity is not None
    if isinstance(obj, Job):
        return bool(obj.spec.suspend)
    return isinstance(obj, CronJob) or (isinstance(obj, Deployment | StatefulSet) and obj.spec.replicas == 0)


def find_stranded(objects: Iterable[Any], removed: Sequence[Node], left: Sequence[Node]) -> Iterator[str]:
    """Yields the volumes and idle workloads that could use one of the ``removed`` nodes, but none that is left."""
    for obj in filter(needs_node_later, objects):
        if any(_can_use(obj, node) for node in removed) and not any(_can_use(obj, node) for node in left):
            yield object_reference(obj)


def _can_use(obj: Any, node: Node) -> bool:
    spec = get_workload_pod_spec(obj)
    if spec is None:
        required = obj.spec.node_affinity.required
        return required is None or matches_selector(required, node)
    room = to_amounts(node.status.allocatable)
    return (
        spec.node_name in ("", node.metadata.name)
        and matches_node_selector_and_affinity(spec, node)
        and find_untolerated_taint(node.spec.taints, spec.tolerations, (NO_SCHEDULE, NO_EXECUTE)) is None
        and all(amount <= room.get(name, 0) for name, amount in pod_requests(Pod(spec=spec)).items())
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
    if isinstance(obj, Deployment):
        outdated = 0 if obj.spec.paused else obj.status.replicas - obj.status.updated_replicas
    elif obj.spec.update_strategy.type == "OnDelete":
        outdated = 0
    elif isinstance(obj, DaemonSet):
        outdated = obj.status.current_number_scheduled - obj.status.updated_number_scheduled
    else:
        rolling = obj.spec.update_strategy.rolling_update
        outdated = obj.status.replicas - obj.status.updated_replicas - ((rolling and rolling.partition) or 0)
    return f"its rollout has not replaced {outdated:,} of its pods" if outdated > 0 else ""
