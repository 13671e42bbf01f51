"""Maintains the desired number of pods for a ReplicaSet or ReplicationController (pkg/controller/replicaset)."""

from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from kube.api.helpers.pods import active_pods, is_pod_active, is_pod_terminating
from kube.api.types.core_v1 import Pod
from kube.apimachinery.meta.accessor import controller_of
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.cache.lister import Lister
from kube.controllers.framework import pod_ranking
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.framework.ownership import (
    INDEXES,
    ControllerRefManager,
    list_controlled,
    validate_owner_selector,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import BURST, PodControl, pod_from_template
from kube.controllers.framework.replacement import (
    ReplacementBackoff,
    has_recently_rejected_pod,
    shortest_delay,
)
from kube.controllers.replicaset.kinds import REPLICA_SET, REPLICATION_CONTROLLER, ReplicaOwnerKind
from kube.controllers.replicaset.status import calculate_status


class ReplicaSetController:
    """Reconciles ReplicaSets or ReplicationControllers. Work queue keys are ``namespace/name``."""

    workers = 5

    def __init__(self, environment: Environment, kind: ReplicaOwnerKind = REPLICA_SET) -> None:
        self.name = kind.name
        self._kind = kind
        self._environment = environment
        self._owners: Lister[Any] = environment.listers.lister(kind.type)
        self._pods = environment.listers.lister(Pod)
        self._control = PodControl(environment)
        self._refs = ControllerRefManager(environment.client, environment.gather)
        self._pacing = ReconcileThrottle(environment.monotonic)
        self._replacements = ReplacementBackoff(environment.monotonic)
        self._meter = ControllerMetrics(environment.metrics, "replicaset_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        kind = self._kind
        observer = OwnerKeyMapper(kind.kind, kind.group, self._owners, kind.selector)
        return (
            Watch(kind.type, own_key, {**INDEXES, **SELECTOR_INDEX}),
            Watch(Pod, observer, INDEXES),
        )

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache((*self._pacing, *self._replacements), self._owners)

    async def reconcile(self, key: str) -> Result:
        owner = self._owners.get_by_key(key)
        if owner is None:
            self._pacing.forget(key)
            self._replacements.forget(key)
            return Result()
        if (early := self._pacing.defer_if_throttled(key, owner.metadata.generation)) is not None:
            return early
        return await self._sync(key, owner)

    async def _sync(self, key: str, owner: Any) -> Result:
        selector = self._kind.selector(owner)
        validate_owner_selector(owner, selector)
        pods = await self._refs.claim(owner, selector, self._pods, Pod, may_change=is_pod_active)
        active = active_pods(pods)
        terminating = 0 if len(active) == len(pods) else sum(map(is_pod_terminating, pods))
        error: Exception | None = None
        pause: float | None = None
        if len(active) < (owner.spec.replicas or 0) and (
            self._replacements.was_recently_replaced(key)
            or has_recently_rejected_pod(pods, self._environment.now())
        ):
            pause = self._replacements.reserve_replacement_or_get_delay(key) or None
        if owner.metadata.deletion_timestamp is None and pause is None:
            error = await self._manage_replicas(owner, active)
        status, wait = calculate_status(
            self._kind, owner, active, terminating, error=error, now=self._environment.now()
        )
        more = abs(len(active) - (owner.spec.replicas or 0)) > BURST
        self._pacing.throttle_by_pod_count(key, owner.metadata.generation, len(pods), more=more)
        if status != owner.status:
            await self._environment.client.update_status(replace(owner, status=status))
        if error is not None:
            raise error
        return Result(shortest_delay(wait, pause))

    async def _manage_replicas(self, owner: Any, active: Sequence[Pod]) -> Exception | None:
        wanted = owner.spec.replicas or 0
        excess = len(active) - wanted
        if excess < 0:
            pod = pod_from_template(owner.spec.template, owner)
            return (await self._control.create(owner, [pod] * min(-excess, BURST))).error
        if excess > 0:
            now = self._environment.now()
            doomed = pod_ranking.pods_to_delete(
                active, self._find_related_pods(owner), min(excess, BURST), now
            )
            if wanted:
                for ratio in pod_ranking.ages_relative_to_youngest_pod(doomed, active, now):
                    self._meter.observe("sorting_deletion_age_ratio", ratio)
            return (await self._control.delete(owner, doomed)).error
        return None

    def _find_related_pods(self, owner: Any) -> list[Pod]:
        """Returns the pods of all ReplicaSets that have the same controller as ``owner``."""
        above = controller_of(owner.metadata)
        namespace = owner.metadata.namespace
        siblings = (owner,) if above is None else list_controlled(self._owners, namespace, above.uid)
        return [pod for each in siblings for pod in list_controlled(self._pods, namespace, each.metadata.uid)]


def replication_controller(environment: Environment) -> ReplicaSetController:
    return ReplicaSetController(environment, REPLICATION_CONTROLLER)
