"""Notices that a wait for the end of a pod or a Job can't succeed, because a simulated container never exits."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from kube.api.helpers.simulated_exits import NEVER_EXITS
from kube.api.types.batch_v1 import Job
from kube.api.types.core_v1 import Pod
from kube.apimachinery import labels
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.accessor import has_condition
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
from kube.client.wait import ObjectWaiter
from kube.cri.simulated.behaviour import has_exit_annotation

_FIRST_CHECK_SECONDS: Final = 0.1
_MAX_INTERVAL_SECONDS: Final = 2.0
_MAX_PODS: Final = 100


async def wait_for_endless_object(client: TypedClient, wait: ObjectWaiter, *, awaits_failure: bool) -> Any:
    """Returns the first object of the wait that will never end. It polls, because a Job's status need not change
    when its pod starts, and a second watch would cost each wait another connection.
    """
    seconds = _FIRST_CHECK_SECONDS
    real_jobs: set[str] = set()
    while True:
        await asyncio.sleep(seconds)
        seconds = min(2 * seconds, _MAX_INTERVAL_SECONDS)
        for obj in tuple(wait.objects):
            if isinstance(obj, Pod) and _is_endless_pod(obj, awaits_failure=awaits_failure):
                return obj
            if not isinstance(obj, Job) or not obj.status.active or obj.metadata.uid in real_jobs:
                continue
            with suppress(ApiError):  # the user may be allowed to read only Jobs
                pods = await _list_running_pods(client, obj)
                if _is_endless_job(obj, pods, awaits_failure=awaits_failure):
                    return obj
                if pods and not any(map(_is_on_simulated_node, pods)):
                    real_jobs.add(obj.metadata.uid)


async def _list_running_pods(client: TypedClient, job: Job) -> Sequence[Pod]:
    listed = await client.list(
        Pod,
        namespace=job.metadata.namespace,
        label_selector=str(labels.from_label_selector(job.spec.selector)),
        field_selector="status.phase=Running",
        limit=_MAX_PODS,
    )
    return listed.items


def _is_on_simulated_node(pod: Pod) -> bool:
    return any(each.container_id.startswith("simulated://") for each in pod.status.container_statuses)


def _is_endless_job(job: Job, pods: Sequence[Pod], *, awaits_failure: bool) -> bool:
    if awaits_failure and job.spec.active_deadline_seconds is not None:
        return False
    endless = sum(_is_endless_pod(each, awaits_failure=awaits_failure) for each in pods)
    if awaits_failure or job.spec.success_policy is not None:  # another pod may decide the outcome
        return endless >= job.status.active
    return endless > 0


def _is_endless_pod(pod: Pod, *, awaits_failure: bool) -> bool:
    metadata, spec = pod.metadata, pod.spec
    if pod.status.phase != "Running" or metadata.deletion_timestamp:
        return False
    # The kubelet may not have seen a new annotation yet.
    if all(has_exit_annotation(metadata.annotations, each.name) for each in spec.containers):
        return False
    may_be_killed = spec.active_deadline_seconds is not None or any(
        each.liveness_probe or each.startup_probe for each in spec.containers
    )
    return has_condition(pod.status.conditions, NEVER_EXITS) and not (awaits_failure and may_be_killed)
