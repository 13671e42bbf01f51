"""Finds a Deployment's ReplicaSets and passes them to ``sync`` (pkg/controller/deployment)."""

from collections.abc import Iterable, Sequence
from typing import Any

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.api.types.core_v1 import Pod
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.events import WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.deployment import sync
from kube.controllers.deployment.arithmetic import is_rolling_update
from kube.controllers.framework.dependents import OwnerKeyMapper
from kube.controllers.framework.interface import Environment, Result, Watch, own_key
from kube.controllers.framework.ownership import (
    INDEXES,
    ControllerRefManager,
    list_controlled,
    parse_owner_selector,
    resolve_controller_ref,
    validate_owner_selector,
)


class DeploymentController:
    """Reconciles Deployments. Work queue keys are ``namespace/name``."""

    name = "deployment"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._deployments = environment.listers.lister(Deployment)
        self._sets = environment.listers.lister(ReplicaSet)
        self._pods = environment.listers.lister(Pod)
        self._refs = ControllerRefManager(environment.client, environment.gather)

    def watches(self) -> Sequence[Watch[Any]]:
        observer = OwnerKeyMapper("Deployment", "apps", self._deployments, parse_owner_selector)
        return (
            Watch(Deployment, own_key, SELECTOR_INDEX),
            Watch(ReplicaSet, observer, INDEXES),
            Watch(Pod, self._queue_keys_for_pod_change, INDEXES),
        )

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Requeues a Recreate Deployment when one of its pods terminates, because ReplicaSet status does not
        show when the old pods have stopped.
        """
        if old is None or (new is not None and not (is_pod_terminal(new) and not is_pod_terminal(old))):
            return ()
        owner = resolve_controller_ref(old, "ReplicaSet", "apps", self._sets)
        deployment = (
            None if owner is None else resolve_controller_ref(owner, "Deployment", "apps", self._deployments)
        )
        if deployment is None or is_rolling_update(deployment):
            return ()
        return (meta_namespace_key(deployment),)

    async def reconcile(self, key: str) -> Result:
        deployment = self._deployments.get_by_key(key)
        if deployment is None:
            return Result()
        selector = parse_owner_selector(deployment)
        if selector.empty:
            await self._reject_empty_selector(deployment)
            return Result()
        validate_owner_selector(deployment, selector)
        sets = await self._refs.claim(deployment, selector, self._sets, ReplicaSet)
        return Result(
            await sync.DeploymentSync(self._environment, deployment, sets, self._get_replica_set_pods).run()
        )

    def _get_replica_set_pods(self, replica_set: ReplicaSet) -> Sequence[Pod]:
        return list_controlled(self._pods, replica_set.metadata.namespace, replica_set.metadata.uid)

    async def _reject_empty_selector(self, deployment: Deployment) -> None:
        self._environment.recorder.event(
            deployment,
            WARNING,
            "SelectingAll",
            "This deployment is selecting all pods. A non-empty selector is required.",
        )
        generation = deployment.metadata.generation
        if deployment.status.observed_generation >= generation:
            return
        status = replace(deployment.status, observed_generation=generation)
        await self._environment.client.update_status(replace(deployment, status=status))
