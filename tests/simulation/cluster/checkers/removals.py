"""Checks every deletion: a user asked for it, the object's owners or namespace are gone, or a job has expired."""

from collections.abc import Callable
from typing import Any, Final

from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import ConfigMap, Namespace, PersistentVolumeClaim, ReplicationController, Service
from kube.apimachinery.meta.accessor import has_condition
from kube.client.keys import meta_namespace_key
from tests.simulation.store.checkers.violation import ViolationError

KINDS: Final = (
    *(Deployment, DaemonSet, StatefulSet, ReplicationController, Job, CronJob),
    *(Service, ConfigMap, PersistentVolumeClaim),
)
"""No controller may delete these without a reason."""


class RemovalChecker:
    """``asked`` tells whether a user is deleting the object of this kind, namespace and name right now."""

    def __init__(self, asked: Callable[[type, str, str], bool]) -> None:
        self._asked = asked
        self._going: dict[str, bool] = {}
        """Whether each existing object is being deleted, by uid."""
        self._namespaces: dict[str, bool] = {}
        self._replacing: dict[str, bool] = {}
        """Whether a cron job stops its last job for the next one, by uid."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        going = new is None or new.metadata.deletion_timestamp is not None
        metadata = (new or old).metadata
        first = going and not self._going.get(metadata.uid, False)
        if new is None:
            self._going.pop(metadata.uid, None)
        else:
            self._going[metadata.uid] = going
        if isinstance(new, CronJob):
            self._replacing[metadata.uid] = new.spec.concurrency_policy == "Replace"
        if isinstance(new or old, Namespace):
            self._namespaces[metadata.name] = going
        elif first and old is not None and isinstance(old, KINDS):
            self.checked += 1
            self._check(revision, old)

    def _check(self, revision: int, obj: Any) -> None:
        metadata = obj.metadata
        if self._namespaces.get(metadata.namespace, True):
            return
        if self._asked(type(obj), metadata.namespace, metadata.name):
            return
        owners = [reference.uid for reference in metadata.owner_references]
        if owners and all(self._going.get(uid, True) for uid in owners):
            return
        if isinstance(obj, Job) and self._has_expired(obj, owners):
            return
        raise ViolationError(
            "no object is deleted without a reason",
            f"{obj.kind} {meta_namespace_key(obj)} was deleted at revision {revision}, without a request by "
            "a user",
        )

    def _has_expired(self, job: Job, owners: list[str]) -> bool:
        """Whether a cron job or the job's time to live may end it."""
        if any(self._replacing.get(uid, False) for uid in owners):
            return True
        is_over = any(has_condition(job.status.conditions, kind) for kind in ("Complete", "Failed"))
        return is_over and (bool(owners) or job.spec.ttl_seconds_after_finished is not None)
