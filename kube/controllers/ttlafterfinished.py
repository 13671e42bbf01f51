"""Deletes finished Jobs when their TTL expires (KEP-592). Modelled on pkg/controller/ttlafterfinished."""

from collections.abc import Iterable, Sequence
from typing import Any

from kube.api.types.batch_v1 import Job
from kube.apimachinery.errors import ignoring_errors, is_not_found
from kube.apimachinery.meta.v1 import Preconditions
from kube.apimachinery.time import to_seconds
from kube.controllers.framework.interface import Environment, Result, Watch, delete, own_key
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.job.conditions import COMPLETE, FAILED, find_true_condition


def get_job_expiry_time(job: Job) -> float | None:
    """Returns when the Job should be deleted, in seconds since the epoch, or None if no TTL is running."""
    ttl = job.spec.ttl_seconds_after_finished
    if ttl is None or job.metadata.deletion_timestamp is not None:
        return None
    condition = find_true_condition(job, COMPLETE, FAILED)
    if condition is None or condition.last_transition_time is None:
        return None
    return to_seconds(condition.last_transition_time) + ttl


def _queue_keys_for_expiring_job(old: Job | None, new: Job | None) -> Iterable[str]:
    return own_key(old, new) if new is not None and get_job_expiry_time(new) is not None else ()


class TTLAfterFinishedController:
    """Deletes expired Jobs. Work queue keys are ``namespace/name``."""

    name = "ttl-after-finished"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._now = environment.now
        self._jobs = environment.listers.lister(Job)
        self._meter = ControllerMetrics(environment.metrics, "ttl_after_finished_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (Watch(Job, _queue_keys_for_expiring_job),)

    async def reconcile(self, key: str) -> Result:
        job = self._jobs.get_by_key(key)
        if job is None:
            return Result()
        left = self._seconds_until_expiry(job)
        if left is None or left > 0:
            return Result(left)
        with ignoring_errors(is_not_found):
            # Read the Job again, because its TTL may have been extended since it was cached.
            job = await self._client.get(Job, job.metadata.name, namespace=job.metadata.namespace)
            left = self._seconds_until_expiry(job)
            if left is None or left > 0:
                return Result(left)
            preconditions = Preconditions(uid=job.metadata.uid)
            await delete(self._client, job, propagation_policy="Foreground", preconditions=preconditions)
            self._meter.observe("job_deletion_duration_seconds", -left)
        return Result()

    def _seconds_until_expiry(self, job: Job) -> float | None:
        end = get_job_expiry_time(job)
        return None if end is None else end - self._now()
