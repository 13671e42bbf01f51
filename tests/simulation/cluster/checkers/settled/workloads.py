"""Workloads, and what limits or changes their number of pods."""

from collections.abc import Iterator
from typing import Final

from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.types.apps_v1 import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import Node, Pod, ReplicationController, ResourceQuota, Service
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery.meta.accessor import has_condition
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.actions.nodes import RESERVED
from tests.simulation.cluster.checkers.settled.pods import target_of
from tests.simulation.cluster.checkers.settled.view import Check, View


def replica_sets(view: View) -> Iterator[str]:
    sets: list[ReplicaSet | ReplicationController] = [
        *view.of(ReplicaSet),
        *view.of(ReplicationController),
    ]
    for each in sets:
        there = [pod for pod in view.owned[each.metadata.uid] if not is_pod_terminal(pod)]
        if len(there) != each.spec.replicas:
            yield f"{each.kind} {meta_namespace_key(each)} wants {each.spec.replicas} pods and has {len(there)}"


def rollouts(view: View) -> Iterator[str]:
    workloads: list[Deployment | StatefulSet] = [*view.of(Deployment), *view.of(StatefulSet)]
    for each in workloads:
        name = (
            f"{'deployment' if isinstance(each, Deployment) else 'stateful set'} {meta_namespace_key(each)}"
        )
        status = each.status
        counts = (status.replicas, status.updated_replicas, status.ready_replicas, status.available_replicas)
        if status.observed_generation != each.metadata.generation:
            yield f"{name} was changed, and its controller has not seen the change"
        elif each.metadata.uid not in view.excused and set(counts) != {each.spec.replicas}:
            yield f"{name} wants {each.spec.replicas} replicas; all, updated, ready, available: {counts}"


def autoscalers(view: View) -> Iterator[str]:
    deployments = {meta_namespace_key(each): each.spec.replicas for each in view.of(Deployment)}
    for each in view.of(HorizontalPodAutoscaler):
        replicas = deployments.get(f"{each.metadata.namespace}/{each.spec.scale_target_ref.name}")
        least, most = each.spec.min_replicas or 1, each.spec.max_replicas
        if replicas and not least <= replicas <= most:
            yield f"autoscaler {meta_namespace_key(each)} wants {least} to {most} replicas, not {replicas}"


def stateful_sets(view: View) -> Iterator[str]:
    for each in view.of(StatefulSet):
        numbers = sorted(int(pod.metadata.name.rpartition("-")[2]) for pod in view.owned[each.metadata.uid])
        if each.metadata.uid not in view.excused and numbers != list(range(each.spec.replicas or 0)):
            yield f"stateful set {meta_namespace_key(each)} wants {each.spec.replicas} replicas and has the pods {numbers}"


def jobs(view: View) -> Iterator[str]:
    for each in view.of(Job):
        status = each.status
        done = has_condition(status.conditions, "Complete")
        if done and status.succeeded != each.spec.completions:
            yield f"job {meta_namespace_key(each)} is complete with {status.succeeded} of {each.spec.completions}"
        elif done and each.spec.ttl_seconds_after_finished is not None:
            yield f"job {meta_namespace_key(each)} is complete, and its time to live does not end"
        elif not done and each.spec.parallelism and each.metadata.uid not in view.excused:
            yield f"job {meta_namespace_key(each)} is not complete: {status}"


def cron_jobs(view: View) -> Iterator[str]:
    for each in view.of(CronJob):
        if each.status.last_schedule_time is None:
            yield f"cron job {meta_namespace_key(each)} has never started a job"


def budgets(view: View) -> Iterator[str]:
    for each in view.of(PodDisruptionBudget):
        selector = each.spec.selector
        wanted = {} if selector is None else selector.match_labels
        healthy = sum(
            is_pod_ready(pod) and pod.metadata.deletion_timestamp is None
            for pod in view.of(Pod)
            if pod.metadata.namespace == each.metadata.namespace
            and wanted.items() <= pod.metadata.labels.items()
        )
        if each.status.observed_generation != each.metadata.generation:
            yield f"budget {meta_namespace_key(each)} was not reconciled"
        elif each.status.current_healthy != healthy:
            yield f"budget {meta_namespace_key(each)} counts {each.status.current_healthy} healthy pods of {healthy}"


def daemon_sets(view: View) -> Iterator[str]:
    nodes = sorted(node.metadata.name for node in view.of(Node) if RESERVED not in node.spec.taints)
    for each in view.of(DaemonSet):
        there = sorted(target_of(pod) for pod in view.owned[each.metadata.uid] if not is_pod_terminal(pod))
        updated = each.status.updated_number_scheduled
        if there != nodes:
            yield f"daemon set {meta_namespace_key(each)} has pods for {there}, and the nodes are {nodes}"
        elif updated != len(nodes) and each.metadata.uid not in view.excused:
            yield f"daemon set {meta_namespace_key(each)} has {updated} updated pods on {len(nodes)} nodes"


def quotas(view: View) -> Iterator[str]:
    for quota in view.of(ResourceQuota):
        namespace = quota.metadata.namespace
        pods = [pod for pod in view.of(Pod) if not is_pod_terminal(pod)]
        counts = {
            name: str(sum(each.metadata.namespace == namespace for each in objects))
            for name, objects in (("pods", pods), ("services", view.of(Service)))
        }
        if quota.status.used != counts:
            yield f"quota {meta_namespace_key(quota)} counts {quota.status.used} instead of {counts}"


CHECKS: Final[tuple[Check, ...]] = (
    replica_sets,
    rollouts,
    autoscalers,
    stateful_sets,
    jobs,
    cron_jobs,
    budgets,
    daemon_sets,
    quotas,
)
