"""Reports container changes from the runtime's event stream, or by listing containers every second if the
runtime has no such stream.

Modelled on CRI's GetContainerEvents, and on the generic and evented PLEG in pkg/kubelet/pleg.
"""

from typing import Final

from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.cri.containerd.client import ContainerdClient, CRICallError
from kube.cri.containerd.fields import ListedContainer
from kube.cri.containerd.messages import decode, decode_first_protobuf_field
from kube.cri.interface import ContainerEvent, ContainerEventType, ContainerState, EventListener

POD_UID: Final = "io.kubernetes.pod.uid"
"""The label with which the kubelet marks the containers of a pod."""
RELIST_SECONDS: Final = 1.0

_EVENT_TYPE_BY_STATE: Final = frozendict(
    {
        ContainerState.CREATED: ContainerEventType.CREATED,
        ContainerState.RUNNING: ContainerEventType.STARTED,
        ContainerState.EXITED: ContainerEventType.STOPPED,
        ContainerState.UNKNOWN: ContainerEventType.STOPPED,
    }
)
Known = dict[str, tuple[str, ContainerEventType]]
"""Maps the ID of each existing container to its pod's UID and its last event type."""


class ContainerEvents:
    def __init__(self, client: ContainerdClient, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        self._tasks: TaskOwner | None = None
        self._listener: EventListener | None = None

    def listen(self, listener: EventListener | None) -> None:
        self._listener = listener
        if listener is not None and self._tasks is None:
            self._tasks = TaskOwner("CRI events")
            self._tasks.start(self._watch_events(), name="watch")

    async def aclose(self) -> None:
        self._listener = None
        if self._tasks is not None:
            await self._tasks.aclose()

    async def _watch_events(self) -> None:
        """Follows the runtime's event stream. After each interruption, lists all containers to catch up on
        missed changes.
        """
        known: Known = {}
        has_events = True
        while True:
            try:
                known = self._emit_state_change_events(known, await self._list_containers())
                if has_events:
                    async for message in self._client.stream("RuntimeService/GetContainerEvents"):
                        event = decode(ContainerEvent, message)
                        if event.type is ContainerEventType.DELETED:
                            known.pop(event.container_id, None)
                        else:
                            known[event.container_id] = event.pod_uid, event.type
                        self._notify_listener(event)
            except CRICallError as error:
                has_events = error.code != "Unimplemented"
            await self._clock.sleep(RELIST_SECONDS)

    async def _list_containers(self) -> Known:
        response = await self._client.call("RuntimeService/ListContainers")
        return {
            each.id: (each.labels.get(POD_UID, ""), _EVENT_TYPE_BY_STATE[each.state])
            for each in decode_first_protobuf_field(tuple[ListedContainer, ...], response)
        }

    def _emit_state_change_events(self, known: Known, found: Known) -> Known:
        """Emits an event for each container whose state differs between ``known`` and ``found``, and returns
        ``found``.
        """
        now = self._clock.now()
        for container_id, (pod_uid, type_) in found.items():
            if known.get(container_id) != (pod_uid, type_):
                self._notify_listener(ContainerEvent(type_, container_id, pod_uid, now))
        for container_id, (pod_uid, _) in known.items():
            if container_id not in found:
                self._notify_listener(ContainerEvent(ContainerEventType.DELETED, container_id, pod_uid, now))
        return found

    def _notify_listener(self, event: ContainerEvent) -> None:
        if self._listener is not None:
            self._listener(event)
