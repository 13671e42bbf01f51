"""Events are combined, limited and written."""

import asyncio
import sys

import pytest
from memory_api import MemoryApi

from kube.api.types.core_v1 import Event, EventSource, Node, ObjectReference, Pod
from kube.apimachinery import errors
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.cost import SLICE
from kube.base.metrics import Metrics
from kube.client.errors import ConnectionFailedError
from kube.client.event_broadcaster import (
    CONCURRENT_WRITES,
    EventBroadcaster,
    EventsDisabledError,
)
from kube.client.events import (
    EventCorrelator,
    EventNameGenerator,
    build_event_count_patch,
    build_event_template,
    build_object_reference,
    is_repeated_event,
    make_event,
)
from kube.sdk.client import Client
from tests.clock import FakeClock

SOURCE = EventSource(component="kubelet", host="n1")


def pod(name: str = "a", uid: str = "1") -> Pod:
    return Pod(metadata=ObjectMeta(name=name, namespace="default", uid=uid, resource_version="5"))


def event(
    message: str = "m", *, reason: str = "R", name: str = "a.1", of: str = "a", now: float = 0.0
) -> Event:
    template = build_event_template(SOURCE, "Normal", reason, "")
    return make_event(template, build_object_reference(pod(of)), message, name=name, now=now)


def test_an_event_has_its_source_message_and_involved_object():
    template = build_event_template(SOURCE, "Warning", "Failed", "")
    made = make_event(
        template, build_object_reference(pod(), "spec.containers{web}"), "why", name="a.1f", now=1.5
    )
    assert made.metadata == ObjectMeta(name="a.1f", namespace="default")
    assert made.involved_object == ObjectReference(
        kind="Pod",
        namespace="default",
        name="a",
        uid="1",
        api_version="v1",
        resource_version="5",
        field_path="spec.containers{web}",
    )
    assert (made.type, made.reason, made.message, made.count) == ("Warning", "Failed", "why", 1)
    assert made.first_timestamp == made.last_timestamp == "1970-01-01T00:00:01Z"
    assert (made.source, made.reporting_component, made.reporting_instance) == (SOURCE, "kubelet", "n1")


def test_events_of_cluster_scoped_objects_go_to_the_default_namespace():
    node = build_object_reference(Node(metadata=ObjectMeta(name="n")))
    template = build_event_template(SOURCE, "Normal", "R", "")
    assert make_event(template, node, "m", name="n.1", now=0).metadata.namespace == "default"


def test_equal_events_are_counted_in_one():
    correlator = EventCorrelator()
    first = correlator.correlate(event(name="a.1", now=10.0), 10)
    again = correlator.correlate(event(name="a.2", now=20.0), 20)
    assert (first.metadata.name, first.count) == ("a.1", 1)
    assert (again.metadata.name, again.count) == ("a.1", 2)
    assert (again.first_timestamp, again.last_timestamp) == ("1970-01-01T00:00:10Z", "1970-01-01T00:00:20Z")


def test_events_with_an_action_are_counted_in_a_series():
    template = build_event_template(SOURCE, "Warning", "FailedScheduling", "Scheduling")
    correlator = EventCorrelator()
    first, second = (
        correlator.correlate(
            make_event(template, build_object_reference(pod()), "m", name=f"a.{now}", now=now), now
        )
        for now in (10.25, 20.5)
    )
    assert (first.action, first.reporting_component, first.reporting_instance) == (
        "Scheduling",
        "kubelet",
        "kubelet-n1",
    )
    assert (first.source, first.count, first.first_timestamp, first.last_timestamp) == (
        EventSource(),
        0,
        None,
        None,
    )
    assert first.event_time == second.event_time == "1970-01-01T00:00:10.250000Z"
    assert (first.series, is_repeated_event(first), is_repeated_event(second)) == (None, False, True)
    assert second.metadata.name == first.metadata.name
    assert build_event_count_patch(second) == {
        "series": {"count": 2, "lastObservedTime": "1970-01-01T00:00:20.500000Z"}
    }


@pytest.mark.parametrize(
    "other",
    [event("other"), event(reason="Other"), event(of="b")],
    ids=["message", "reason", "object"],
)
def test_different_events_are_not_counted_together(other):
    correlator = EventCorrelator()
    correlator.correlate(event(), 0)
    assert correlator.correlate(other, 0).count == 1


def test_the_tenth_event_that_differs_by_message_alone_is_combined_with_those_that_follow():
    correlator = EventCorrelator()
    written = [correlator.correlate(event(f"m{number}", name=f"a.{number}"), 0) for number in range(12)]
    assert [found.message for found in written[:9]] == [f"m{number}" for number in range(9)]
    assert [(found.message, found.count, found.metadata.name) for found in written[9:]] == [
        (f"(combined from similar events): m{number}", number - 8, "a.9") for number in range(9, 12)
    ]


def test_after_ten_quiet_minutes_nothing_is_combined():
    correlator = EventCorrelator()
    for number in range(9):
        correlator.correlate(event(f"m{number}"), 0)
    assert correlator.correlate(event("m9"), 601).message == "m9"


def test_a_source_may_emit_25_events_per_object_and_then_one_every_five_minutes():
    correlator = EventCorrelator()
    accepted = [correlator.correlate(event(), 0) is not None for _ in range(30)]
    assert accepted == [True] * 25 + [False] * 5
    assert correlator.correlate(event(of="b"), 0) is not None
    assert correlator.correlate(event(), 299) is None
    assert correlator.correlate(event(), 301).count == 32
    assert correlator.correlate(event(), 301) is None


def test_memory_is_bounded_and_what_was_used_last_is_kept():
    correlator = EventCorrelator(capacity=2)
    correlator.correlate(event(of="a"), 0)
    correlator.correlate(event(of="b"), 0)
    correlator.correlate(event(of="a"), 0)
    correlator.correlate(event(of="c"), 0)
    assert correlator.correlate(event(of="a"), 0).count == 3
    assert correlator.correlate(event(of="b"), 0).count == 1


def test_an_event_is_counted_however_long_ago_the_last_equal_one_was():
    correlator = EventCorrelator()
    correlator.correlate(event(), 0)
    correlator.correlate(event("other"), 0)
    assert [correlator.correlate(event(), moment).count for moment in (3_600, 100_000)] == [2, 3]


def test_names_of_events_are_in_the_order_of_the_events_even_if_the_clock_is_set_back():
    names = EventNameGenerator(SeededRandom(1))
    made = [names.next("a", moment) for moment in (5.0, 5.0, 3.0, 7.0)]
    assert made == sorted(set(made))


def test_two_components_name_events_of_one_moment_differently():
    assert EventNameGenerator(SeededRandom(1)).next("a", 5.0) != EventNameGenerator(SeededRandom(2)).next(
        "a", 5.0
    )


def test_an_object_whose_name_is_no_dns_name_gets_a_uid():
    assert EventNameGenerator(SeededRandom(1)).next("system:node", 5.0).count("-") == 4


class World:
    def __init__(self, **options):
        self.api = MemoryApi()
        self.clock = FakeClock()
        self.metrics = Metrics()
        client = Client(self.api.transport(), resources=self.api.resources)
        self.broadcaster = EventBroadcaster(
            client, self.clock, SeededRandom(3), metrics=self.metrics, **options
        )
        self.recorder = self.broadcaster.recorder("kubelet", "n1")

    def events(self) -> list[tuple[str, int]]:
        return sorted((obj.message, obj.count) for obj in self.api.objects.values())

    def verbs(self) -> list[str]:
        return [request.verb for request in self.api.requests]


@pytest.fixture
async def world():
    made = World()
    yield made
    await made.broadcaster.aclose()


async def test_what_is_recorded_is_written(world):
    world.recorder.event(pod(), "Normal", "Pulled", "one")
    world.recorder.event(build_object_reference(pod()), "Warning", "Failed", "two")
    await world.broadcaster.flush()
    assert world.events() == [("one", 1), ("two", 1)]
    assert world.broadcaster.written == 2


async def test_pending_updates_of_one_event_are_written_once(world):
    for _ in range(5):
        world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    assert world.verbs() == ["create"]
    assert world.events() == [("m", 5)]
    world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    assert world.verbs() == ["create", "patch"]
    assert world.events() == [("m", 6)]


async def test_an_event_that_is_counted_while_it_is_written_is_written_again(world):
    gate = world.api.hold()
    world.recorder.event(pod(), "Normal", "R", "m")
    await settle()
    world.recorder.event(pod(), "Normal", "R", "m")
    world.recorder.event(pod(), "Normal", "R", "m")
    await settle()
    gate.set()
    await world.broadcaster.flush()
    assert world.verbs() == ["create", "patch"]
    assert world.events() == [("m", 3)]


async def test_the_events_of_a_node_without_a_connection_hold_up_no_other(world):
    cut = MemoryApi()
    cut.fail("create", ConnectionFailedError("refused", refused=True), times=20)
    client = Client(cut.transport(), resources=cut.resources)
    lonely = world.broadcaster.recorder("kubelet", "n2", client)
    for number in range(20):
        lonely.event(pod(f"a{number}"), "Normal", "R", "cut off")
    await settle()
    world.recorder.event(pod("b"), "Normal", "R", "connected")
    await settle()
    assert world.events() == [("connected", 1)]
    assert not cut.objects
    cut.faults.clear()
    world.clock.advance(10)
    await world.broadcaster.flush()
    assert len(cut.objects) == 20
    assert world.broadcaster.dropped == 0


async def test_nodes_whose_requests_get_no_response_block_no_other(world):
    silent = MemoryApi()
    silent.hold()
    client = Client(silent.transport(), resources=silent.resources)
    for number in range(CONCURRENT_WRITES + 20):
        world.broadcaster.recorder("kubelet", f"cut{number}", client).event(pod(), "Normal", "R", "silent")
    world.recorder.event(pod("b"), "Normal", "R", "connected")
    for _ in range(10):
        await settle()
        world.clock.advance(1)
    await settle()
    assert world.events() == [("connected", 1)]


async def test_events_do_not_wait_for_pods_that_have_yet_to_start(world):
    pods = [asyncio.create_task(checkpoint(SLICE, "pods")) for _ in range(1000)]  # one in each iteration
    world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    assert sum(each.done() for each in pods) < 10
    await asyncio.gather(*pods)


async def test_events_are_written_concurrently_up_to_a_limit(world):
    gate = world.api.hold()
    for number in range(2 * CONCURRENT_WRITES):
        world.recorder.event(pod(f"p{number}"), "Normal", "R", "m")
    while len(world.api.requests) < CONCURRENT_WRITES:
        await settle()
    await settle()
    assert len(world.api.requests) == CONCURRENT_WRITES
    gate.set()
    await world.broadcaster.flush()
    assert len(world.events()) == 2 * CONCURRENT_WRITES


async def test_an_event_that_expired_meanwhile_is_recreated(world):
    world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    world.api.objects.clear()
    world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    assert world.verbs() == ["create", "patch", "create"]
    assert world.events() == [("m", 2)]


async def test_what_the_server_refuses_is_dropped(world):
    world.api.fail("create", errors.forbidden("events", "", "no"))
    world.recorder.event(pod(), "Normal", "R", "m")
    await world.broadcaster.flush()
    assert (world.broadcaster.written, world.broadcaster.dropped) == (0, 1)
    assert 'event_broadcaster_events_total{result="dropped"} 1.0' in world.metrics.render().decode()


async def settle():
    for _ in range(20):
        await asyncio.sleep(0)


async def test_a_failed_event_write_is_retried_later(world):
    world.api.fail("create", ConnectionFailedError("refused", refused=True), times=3)
    world.recorder.event(pod(), "Normal", "R", "m")
    for seconds in (10, 10, 10):
        await settle()
        assert world.events() == []
        world.clock.advance(seconds)
    await world.broadcaster.flush()
    assert world.events() == [("m", 1)]
    assert world.verbs() == ["create"] * 4


async def test_an_event_that_was_stored_without_a_response_is_counted(world):
    """The connection broke after the server had created the event."""
    world.api.fail("create", ConnectionFailedError("broken"))
    world.recorder.event(pod(), "Normal", "R", "m")
    await settle()
    world.api.put(world.api.requests[-1].body)
    world.recorder.event(pod(), "Normal", "R", "m")
    await settle()
    world.clock.advance(10)
    await world.broadcaster.flush()
    assert world.events() == [("m", 2)]


async def test_an_event_is_dropped_after_twelve_attempts(world):
    world.api.fail("create", ConnectionFailedError("refused", refused=True), times=20)
    world.recorder.event(pod(), "Normal", "R", "m")
    for _ in range(12):
        await settle()
        world.clock.advance(10)
    await world.broadcaster.flush()
    assert len(world.verbs()) == 12
    assert world.broadcaster.dropped == 1


async def test_a_full_queue_drops_and_counts():
    world = World(max_queued=10)
    for number in range(15):
        world.recorder.event(pod(str(number)), "Normal", "R", "m")
    assert world.broadcaster.dropped == 5
    await world.broadcaster.flush()
    assert world.broadcaster.written == 10
    await world.broadcaster.aclose()


async def test_closing_drops_what_waits_and_leaves_no_task(world):
    world.api.hold()
    world.recorder.event(pod(), "Normal", "R", "m")
    await settle()
    await world.broadcaster.aclose()
    world.recorder.event(pod(), "Normal", "R", "late")
    assert world.broadcaster.dropped == 2


async def test_an_unknown_type_is_the_callers_mistake(world):
    with pytest.raises(ValueError, match="unsupported event type: 'Info'"):
        world.recorder.event(pod(), "Info", "R", "m")


def test_long_messages_are_counted_and_combined_but_not_kept():
    correlator, long = EventCorrelator(), "x" * 100_000
    references = sys.getrefcount(long)
    assert [correlator.correlate(event(long), 0).count for _ in range(2)] == [1, 2]
    assert sys.getrefcount(long) == references
    written = [correlator.correlate(event(f"{number}{long}"), 0).message for number in range(9)]
    assert (written[0], written[-1]) == (f"0{long}", f"(combined from similar events): 8{long}")


async def test_no_more_events_are_recorded_for_a_cluster_in_which_nothing_reads_them(world, monkeypatch):
    calls = []

    async def refuse(_, event):
        calls.append(event)
        raise EventsDisabledError

    monkeypatch.setattr(Client, "create", refuse)
    for name in "ab":
        world.recorder.event(pod(name), "Normal", "R", "m")
        await world.broadcaster.flush()
    assert len(calls) == 1


async def test_the_queue_is_limited_in_bytes_until_its_events_are_written(world, monkeypatch):
    monkeypatch.setattr("kube.client.event_broadcaster.MAX_QUEUED_BYTES", 3000)
    for turn in (1, 2):
        for name in "aabcd":
            world.recorder.event(pod(name), "Normal", "R", "m" * 1000)
        await world.broadcaster.flush()
        assert world.broadcaster.dropped == 2 * turn
