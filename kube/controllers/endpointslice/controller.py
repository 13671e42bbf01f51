"""Maintains the EndpointSlices of Services with a selector. Modelled on pkg/controller/endpointslice."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import Any, Final

from msgspec import Struct, field

from kube.api.types.core_v1 import Node, Pod, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.endpointslice import topology
from kube.controllers.endpointslice.endpoint import (
    Ports,
    build_endpoint_ports,
    get_pod_addresses,
    get_service_ip_families,
    pod_to_endpoint,
)
from kube.controllers.endpointslice.membership import (
    TriggerTimeTracker,
    build_pod_watch,
    build_service_watch,
    compute_sync_delay,
    find_pods_for_service,
    has_managed_endpoints,
    should_pod_be_in_endpoints,
)
from kube.controllers.endpointslice.reconciler import (
    CONTROLLER,
    plan_slices,
    service_keys_of_managed_slices,
    with_trigger_time,
)
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import is_namespace_terminating

BY_SERVICE: Final = "endpointslice/service"
MISSING_NODE_RETRY_SECONDS: Final = 1.0
"""The seconds until a Service is requeued if the node of one of its pods is unknown."""


_service_keys: Final = partial(service_keys_of_managed_slices, CONTROLLER)


class _PodEndpoints(Struct, frozen=True):
    """A pod's cached endpoints, and the objects that they were built from."""

    pod: Pod
    node: Node | None
    ports: Ports
    endpoints: tuple[tuple[str, Endpoint], ...]
    """Pairs of address type and endpoint."""


class _ServiceState(Struct):
    """The state that is kept for one Service between syncs."""

    service: Service | None = None
    made: dict[str, _PodEndpoints] = field(default_factory=dict)
    written: dict[str, str] = field(default_factory=dict)
    """The writes that the cache has not seen yet, as a map from slice name to resource version."""

    def endpoints_by_pod(self) -> dict[str, tuple[Any, ...]]:
        return {name: (made.ports, made.endpoints) for name, made in self.made.items()}


class EndpointSliceController:
    """Reconciles EndpointSlices. Work queue keys are the Service's ``namespace/name``."""

    name = "endpointslice"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._services = environment.listers.lister(Service)
        self._pods = environment.listers.lister(Pod)
        self._nodes = environment.listers.lister(Node)
        self._slices = environment.listers.lister(EndpointSlice)
        self._trigger_times = TriggerTimeTracker()
        self._pacing = ReconcileThrottle(environment.monotonic)
        self._states: dict[str, _ServiceState] = {}
        self._hint_messages: dict[str, dict[str, str]] = {}
        """For each Service with Topology Aware Routing, the latest Event's message by address type."""
        self._meter = ControllerMetrics(environment.metrics, "endpoint_slice_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            build_service_watch(own_key),
            self._pacing.throttle_watch(build_pod_watch(self._services), self._environment.enqueue_after),
            Watch(EndpointSlice, self._queue_keys_for_slice_change, {BY_SERVICE: _service_keys}),
            Watch(Node, self._queue_keys_for_node_change),
        )

    def _queue_keys_for_node_change(self, old: Node | None, new: Node | None) -> Iterable[str]:
        if self._hint_messages and topology.get_zone_and_cpu(old) != topology.get_zone_and_cpu(new):
            return tuple(self._hint_messages)
        return ()

    def _queue_keys_for_slice_change(
        self, old: EndpointSlice | None, new: EndpointSlice | None
    ) -> Iterable[str]:
        """Enqueues the Service if another writer has changed one of its slices."""
        states = self._states
        return [
            key
            for key in _service_keys(old, new)
            if key not in states or not _pop_if_event_is_own_write(states[key], old, new)
        ]

    def differences(self) -> Iterable[str]:
        yield from describe_keys_missing_from_cache(self._states, self._services)
        for key, state in self._states.items():
            service = self._services.get_by_key(key)
            if service is None or not has_managed_endpoints(service):
                continue
            fresh = _ServiceState()
            self._refresh_pod_endpoints(service, find_pods_for_service(self._pods, service), fresh)
            if fresh.endpoints_by_pod() != state.endpoints_by_pod():
                yield f"{key} has stale endpoints"
            if state.written:
                yield f"{key} waits to see its slices {', '.join(state.written)}"

    async def reconcile(self, key: str) -> Result:
        service = self._services.get_by_key(key)
        if service is None:
            self._states.pop(key, None)
            self._hint_messages.pop(key, None)
            self._pacing.forget(key)
            self._trigger_times.forget(key)
            return Result()
        if not has_managed_endpoints(service):
            return Result()
        state = self._states.setdefault(key, _ServiceState())
        if (early := self._pacing.defer_if_throttled(key, service.metadata.resource_version)) is not None:
            return early
        try:
            result = await self._sync_service_slices(key, service, state)
        except Exception:
            self._meter.inc("syncs", "error")
            raise
        self._meter.inc("syncs", "success")
        return result

    async def _sync_service_slices(self, key: str, service: Service, state: _ServiceState) -> Result:
        pods = find_pods_for_service(self._pods, service)
        trigger_time = self._trigger_times.compute_trigger_time(key, service, pods)
        lacks_node = self._refresh_pod_endpoints(service, pods, state)
        self._pacing.set_reconcile_delay(
            key, service.metadata.resource_version, compute_sync_delay(len(pods))
        )
        existing = [
            each
            for each in self._slices.by_index(BY_SERVICE, key)
            if each.metadata.deletion_timestamp is None
        ]
        families = get_service_ip_families(service)
        meter, added, removed = self._meter, 0, 0
        calls = [partial(self._delete_slice, each) for each in existing if each.address_type not in families]
        is_auto = topology.is_topology_mode_auto(service)
        for family in families:
            desired: dict[Ports, list[Endpoint]] = {}
            for made in state.made.values():
                of_ports = desired.setdefault(made.ports, [])
                of_ports.extend(endpoint for kind, endpoint in made.endpoints if kind == family)
            if is_auto:
                desired = self._add_zone_hints(key, service, family, desired)
            todo = plan_slices(
                service, family, desired, [each for each in existing if each.address_type == family]
            )
            for operation, slices in (("create", todo.create), ("update", todo.update)):
                calls += [
                    partial(self._write_slice, state, operation, with_trigger_time(each, trigger_time))
                    for each in slices
                ]
            calls += [partial(self._delete_slice, each) for each in todo.delete]
            added += todo.added
            removed += todo.removed
        if not is_auto:
            for family, message in self._hint_messages.pop(key, {}).items():
                if message == topology.HINTS_ENABLED:
                    self._record_hint_event(service, family, topology.HINTS_DISABLED)
        meter.observe("endpoints_added_per_sync", added)
        meter.observe("endpoints_removed_per_sync", removed)
        meter.observe(
            "endpointslices_changed_per_sync",
            len(calls),
            "Auto" if is_auto else "Disabled",
            "" if is_auto else service.spec.traffic_distribution or "",
        )
        await self._run_slice_writes_concurrently(service, calls)
        self._trigger_times.mark_trigger_time_written(key)
        return Result(MISSING_NODE_RETRY_SECONDS if lacks_node else None)

    def _add_zone_hints(
        self, key: str, service: Service, family: str, desired: dict[Ports, list[Endpoint]]
    ) -> dict[Ports, list[Endpoint]]:
        endpoints, message = topology.assign_zone_hints(
            list(chain(*desired.values())), topology.compute_zone_shares(self._nodes.list())
        )
        recorded = self._hint_messages.setdefault(key, {})
        if recorded.get(family) != message:
            recorded[family] = message
            self._record_hint_event(service, family, message)
        rest = iter(endpoints)
        return {ports: list(islice(rest, len(group))) for ports, group in desired.items()}

    def _record_hint_event(self, service: Service, family: str, message: str) -> None:
        kind, state = (NORMAL, "Enabled") if message == topology.HINTS_ENABLED else (WARNING, "Disabled")
        self._environment.recorder.event(
            service, kind, f"TopologyAwareHints{state}", f"{message}, addressType: {family}"
        )

    def _refresh_pod_endpoints(self, service: Service, pods: Sequence[Pod], state: _ServiceState) -> bool:
        """Updates the per-pod endpoint cache ``state.made``. Endpoints are rebuilt only for new and changed
        pods.

        Returns whether any pod was skipped because its Node is not in the cache.
        """
        known = state.made if state.service is service else {}
        families = get_service_ip_families(service)
        publish = service.spec.publish_not_ready_addresses
        get_node = self._nodes.get
        made: dict[str, _PodEndpoints] = {}
        lacks_node = False
        for pod in pods:
            name = pod.metadata.name
            node = get_node("", pod.spec.node_name)
            held = known.get(name)
            if held is not None and held.pod is pod and held.node is node:
                made[name] = held
                continue
            if not should_pod_be_in_endpoints(pod, include_terminating=True):
                continue
            if node is None and not publish:
                lacks_node = True
                continue
            endpoints = [
                (family, pod_to_endpoint(pod, node, service, addresses))
                for family in families
                if (addresses := get_pod_addresses(pod, family))
            ]
            made[name] = _PodEndpoints(pod, node, build_endpoint_ports(service, pod), tuple(endpoints))
        state.service, state.made = service, made
        return lacks_node

    async def _delete_slice(self, slice_: EndpointSlice) -> None:
        await delete(self._client, slice_)
        self._meter.inc("changes", "delete")

    async def _write_slice(self, state: _ServiceState, operation: str, slice_: EndpointSlice) -> None:
        """Writes a slice. ``operation`` is ``create`` or ``update``."""
        metadata = (await getattr(self._client, operation)(slice_)).metadata
        self._meter.inc("changes", operation)
        if not self._slices.reached(metadata.resource_version):
            state.written[metadata.name] = metadata.resource_version

    async def _run_slice_writes_concurrently(
        self, service: Service, calls: Sequence[Callable[[], Any]]
    ) -> None:
        of = meta_namespace_key(service)
        for result in await self._environment.gather(calls):
            if isinstance(result, Exception):
                self._pacing.forget(of)
                if is_namespace_terminating(result):
                    continue
                message = f"Error updating Endpoint Slices for Service {of}: {result}"
                self._environment.recorder.event(service, WARNING, "FailedToUpdateEndpointSlices", message)
                raise result


def _pop_if_event_is_own_write(
    state: _ServiceState, old: EndpointSlice | None, new: EndpointSlice | None
) -> bool:
    """Returns whether a watch event only reports this controller's own write. If so, removes the write from
    ``state.written``.
    """
    obj = old if new is None else new
    assert obj is not None
    version = state.written.get(obj.metadata.name)
    if new is not None and new.metadata.resource_version != version:
        return False
    state.written.pop(obj.metadata.name, None)
    return new is not None
