"""Records Events about what programs can't share with other processes: Services, and the files of volumes."""

from collections.abc import Callable

from kube.actors.object_changes import ObjectChanged, start_informer_for_actor
from kube.actors.runtime.actor import Actor
from kube.api.types.core_v1 import ObjectReference, PersistentVolume
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.meta.accessor import controller_of
from kube.client.events import WARNING, EventRecorder
from kube.client.typed import TypedClient
from kube.kubelet.events import UNSUPPORTED_BY_PROGRAM


class ProcessLimitReporter(Actor[ObjectChanged]):
    def __init__(
        self,
        client: TypedClient,
        recorder: EventRecorder,
        is_own_node: Callable[[str], bool],
        *,
        has_external_store: bool,
    ) -> None:
        self._client = client
        self._recorder = recorder
        self._is_own_node = is_own_node
        self._has_external_store = has_external_store

    def on_start(self) -> None:
        start_informer_for_actor(self, self._client, EndpointSlice)
        if self._has_external_store:
            start_informer_for_actor(self, self._client, PersistentVolume)

    def receive(self, message: ObjectChanged) -> None:
        if message.to is not self or message.new is None:
            return
        if message.kind is EndpointSlice:
            self._report_endpoints(message.old, message.new)
        else:
            self._report_volume(message.old, message.new)

    def _report_endpoints(self, old: EndpointSlice | None, new: EndpointSlice) -> None:
        foreign = [name for name in _list_nodes(new) - _list_nodes(old) if not self._is_own_node(name)]
        owner = controller_of(new.metadata)
        if not foreign or owner is None:
            return
        service = ObjectReference(
            api_version=owner.api_version,
            kind=owner.kind,
            namespace=new.metadata.namespace,
            name=owner.name,
            uid=owner.uid,
        )
        message = (
            f"programs in other processes can't reach the pods on {min(foreign)}: "
            "keep an application on the nodes of one process, or run it in containers"
        )
        self._recorder.event(service, WARNING, UNSUPPORTED_BY_PROGRAM, message)

    def _report_volume(self, old: PersistentVolume | None, new: PersistentVolume) -> None:
        was_claimed = old is not None and old.spec.claim_ref is not None
        if new.spec.claim_ref is not None and new.spec.node_affinity is None and not was_claimed:
            message = (
                f"the PersistentVolume {new.metadata.name} is not tied to a node, and programs in different "
                "processes see different files in it: keep its pods on the nodes of one process"
            )
            self._recorder.event(new.spec.claim_ref, WARNING, UNSUPPORTED_BY_PROGRAM, message)


def _list_nodes(endpoints: EndpointSlice | None) -> set[str]:
    if endpoints is None:
        return set()
    return {each.node_name for each in endpoints.endpoints or () if each.node_name and each.conditions.ready}
