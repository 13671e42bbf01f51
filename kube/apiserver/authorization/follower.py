"""Keeps an RBAC policy up to date by watching its four resources."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from kube.api.resources import Resource, ResourceTable
from kube.apimachinery.errors import ApiError
from kube.apimachinery.watch import AnyWatchEvent
from kube.apiserver.authorization.rbac import GROUP, AnyBinding, AnyRole, RbacPolicy
from kube.apiserver.storage.resume import restart_watch
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.client.interface import ApiRequest, Transport, WatchHandle

RESOURCES: Final = ("clusterroles", "clusterrolebindings", "roles", "rolebindings")


class PolicyWatcher:
    """Feeds RBAC objects into a Policy. A closed watch is restarted from the current state."""

    def __init__(self, policy: RbacPolicy, api: Transport, table: ResourceTable, clock: Clock) -> None:
        """`api` is the API server's loopback transport."""
        self._policy = policy
        self._api = api
        self._clock = clock
        resources = (table.get(GROUP, "v1", plural) for plural in RESOURCES)
        self._resources = tuple(resource for resource in resources if resource is not None)
        self._tasks = TaskOwner("rbac")
        self._watches: dict[str, WatchHandle] = {}

    async def start(self) -> None:
        """Starts watching the RBAC objects, and returns once they are loaded. Can be called again after it
        raises ApiError.
        """
        for resource in self._resources:
            if resource.plural not in self._watches:
                await self._start_rbac_resource_watch(resource)

    async def aclose(self) -> None:
        await self._tasks.aclose()
        for handle in self._watches.values():
            handle.cancel()
        self._watches.clear()

    async def _start_rbac_resource_watch(self, resource: Resource) -> None:
        again = partial(
            restart_watch,
            resource.plural,
            partial(self._start_rbac_resource_watch, resource),
            self._tasks,
            self._clock,
        )
        sink = _RbacPolicyWatchSink(self._policy, again)
        self._watches[resource.plural] = await self._api.watch(
            ApiRequest(verb="watch", resource=resource), sink
        )
        sink.finish_initial_sync(resource.kind)


class _RbacPolicyWatchSink:
    """Applies one watch's events to the policy. Objects missing from the initial state are treated as deleted."""

    def __init__(self, policy: RbacPolicy, ended: Callable[[], None]) -> None:
        self._policy = policy
        self._ended = ended
        self._initial: set[tuple[str, str]] | None = set()

    def finish_initial_sync(self, kind: str) -> None:
        assert self._initial is not None
        self._policy.remove_objects_not_in(kind, self._initial)
        self._initial = None

    def deliver(self, events: Sequence[AnyWatchEvent]) -> bool:
        for event in events:
            obj: AnyRole | AnyBinding = event.object
            if event.type == "DELETED":
                self._policy.remove(obj)
            elif event.type != "BOOKMARK":
                self._policy.set(obj)
                if self._initial is not None:
                    self._initial.add((obj.metadata.namespace, obj.metadata.name))
        return True

    def closed(self, _: ApiError | None) -> None:
        self._ended()
