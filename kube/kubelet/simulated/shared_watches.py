"""Serves the pod and Node watches of many kubelets from two informers. Each would otherwise need two connections."""

from collections.abc import Callable, Iterable
from functools import partial
from types import SimpleNamespace
from typing import Any, cast

from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.errors import expired
from kube.apimachinery.watch import ADDED, DELETED, MODIFIED, AnyWatchEvent, WatchEvent
from kube.base.chance import SeededRandom
from kube.base.clock import Clock
from kube.client.cache.list_watch import ListWatchScope
from kube.client.cache.shared_informer import SharedInformer
from kube.client.interface import ApiRequest, ObjectList, WatchHandle, WatchSink
from kube.client.typed import TypedClient


class SharedWatches:
    """The caller runs the informers ``pods`` and ``nodes``."""

    def __init__(self, client: TypedClient, clock: Clock, rng: SeededRandom) -> None:
        self.transport = client.transport
        create = partial(SharedInformer, client.transport, clock=clock, rng=rng, latest=True)
        self.pods: SharedInformer[Pod] = create(
            ListWatchScope(client.resource(Pod), field_selector="spec.nodeName!=")
        )
        self.nodes: SharedInformer[Node] = create(ListWatchScope(client.resource(Node)))
        self.pods.add_index("node", lambda pod: (pod.spec.node_name,))
        self.pods.listen(partial(self._dispatch, lambda pod: pod.spec.node_name))
        self.nodes.listen(partial(self._dispatch, lambda node: node.metadata.name))
        self._views: dict[str, NodeView] = {}

    def create_view(self, name: str) -> NodeView:
        """Returns a node's transport, which replaces its earlier one."""
        view = self._views[name] = NodeView(self, name)
        return view

    def _dispatch(self, get_node_name: Callable[[Any], str], old: Any, new: Any) -> None:
        # A pod's name may have moved to another node while the informer was disconnected.
        if old is not None and (new is None or new.metadata.uid != old.metadata.uid):
            self._send(get_node_name(old), WatchEvent(DELETED, old))
        if new is not None:
            self._send(get_node_name(new), WatchEvent(ADDED if old is None else MODIFIED, new))

    def _send(self, name: str, event: AnyWatchEvent) -> None:
        if (view := self._views.get(name)) is not None:
            view.deliver(event)


class NodeView:
    """Implements ``Transport`` for one kubelet. All other requests go to the shared transport."""

    def __init__(self, shared: SharedWatches, name: str) -> None:
        self._shared = shared
        self._name = name
        self._sinks: dict[type, WatchSink] = {}
        self._since_list: dict[str, AnyWatchEvent] | None = None
        """The last event of each pod between a list and its watch. Nothing older is kept, so a watch can't resume."""

    async def call(self, request: ApiRequest) -> Any:
        if request.verb != "list" or self._find_shared_kind(request) is not Pod:
            return await self._shared.transport.call(request)
        await self._shared.pods.wait_synced()
        self._since_list = {}
        return ObjectList(tuple(self._shared.pods.lister.by_index("node", self._name)), "1")

    async def watch(self, request: ApiRequest, sink: WatchSink) -> WatchHandle:
        kind = self._find_shared_kind(request)
        if kind is None:
            return await self._shared.transport.watch(request, sink)
        missed: Iterable[AnyWatchEvent]
        if kind is Node:
            node = self._shared.nodes.lister.get("", self._name)
            missed = () if node is None else (WatchEvent(ADDED, node),)
        elif self._since_list is None:
            raise expired("the shared watch has no history")
        else:
            missed, self._since_list = self._since_list.values(), None
        self._sinks[kind] = sink
        for event in missed:
            self.deliver(event)
        return cast("WatchHandle", SimpleNamespace(cancel=partial(self._remove_sink, kind, sink)))

    def deliver(self, event: AnyWatchEvent) -> None:
        kind = type(event.object)
        if (sink := self._sinks.get(kind)) is not None:
            if not sink.deliver((event,)):
                self._remove_sink(kind, sink)
        elif kind is Pod and self._since_list is not None:
            self._since_list[event.object.metadata.uid] = event

    async def aclose(self) -> None:
        while self._sinks:
            self._sinks.popitem()[1].closed(None)

    def _remove_sink(self, kind: type, sink: WatchSink) -> None:
        if self._sinks.get(kind) is sink:
            del self._sinks[kind]

    def _find_shared_kind(self, request: ApiRequest) -> type | None:
        shared = {
            ("pods", f"spec.nodeName={self._name}"): Pod,
            ("nodes", f"metadata.name={self._name}"): Node,
        }
        return shared.get((request.resource.plural, request.options.field_selector))
