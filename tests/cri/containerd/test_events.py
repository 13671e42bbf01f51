"""Every change of a container is reported once, also when the stream of events breaks."""

import pytest

pytest.importorskip("grpc")

from kube.cri.containerd.client import CRICallError
from kube.cri.containerd.events import RELIST_SECONDS, ContainerEvents
from kube.cri.containerd.fields import ListedContainer
from kube.cri.containerd.messages import encode, encode_positional_protobuf_message
from kube.cri.interface import ContainerEvent, ContainerEventType, ContainerState
from tests.clock import FakeClock
from tests.store.waiting import until


class Client:
    """A runtime whose stream breaks after two events. One of the two containers is created meanwhile."""

    def __init__(self):
        self.containers = ["old"]

    async def call(self, _):
        return encode_positional_protobuf_message(
            [ListedContainer(each, ContainerState.RUNNING, 1.0, {}) for each in self.containers]
        )

    async def stream(self, _):
        for type_ in (
            (ContainerEventType.STOPPED, ContainerEventType.DELETED) if "old" in self.containers else ()
        ):
            yield encode(ContainerEvent(type_, "old", "", 1.0))
        self.containers = ["new"]
        raise CRICallError("Unavailable", "the runtime has ended")


async def test_a_list_shows_what_the_stream_has_missed():
    clock, seen = FakeClock(), []
    events = ContainerEvents(Client(), clock)
    events.listen(lambda event: seen.append((event.container_id, event.type)))
    await until(lambda: len(seen) == 3)
    clock.advance(RELIST_SECONDS)
    await until(lambda: len(seen) > 3)
    await events.aclose()
    assert seen == [
        ("old", ContainerEventType.STARTED),
        ("old", ContainerEventType.STOPPED),
        ("old", ContainerEventType.DELETED),
        ("new", ContainerEventType.STARTED),
    ]
