"""At most one of the candidates for a Lease leads."""

import asyncio
from contextlib import aclosing
from typing import Any

import pytest
from memory_api import MemoryApi
from msgspec.structs import replace

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery import errors
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, LoopClock
from kube.client.leaderelection.candidate import ElectionConfig, LeaseCandidateState
from kube.client.leaderelection.elector import LeaderElector, LeaderGatedTransport
from kube.client.leaderelection.observer import LeaseObserver
from kube.sdk.client import Client
from tests.clock import FakeClock
from tests.leftovers import leaving_nothing
from tests.logs import list_problems
from tests.models import for_each_seed, now, respond_late


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"lease_duration": 10.0}, "leaseDuration must be greater than renewDeadline"),
        ({"renew_deadline": 2.4}, r"renewDeadline must be greater than retryPeriod\*JitterFactor"),
        ({"lease_duration": 0.9, "renew_deadline": 0.5, "retry_period": 0.1}, "must be greater than zero"),
    ],
    ids=["lease", "renew", "zero"],
)
def test_durations_that_cannot_work_are_refused(config, message):
    with pytest.raises(ValueError, match=message):
        ElectionConfig(**config)


def lease(holder: str, *, duration: int = 15, transitions: int = 0) -> Lease:
    return Lease(
        spec=LeaseSpec(holder_identity=holder, lease_duration_seconds=duration, lease_transitions=transitions)
    )


def test_a_lease_that_does_not_change_runs_out_by_the_candidates_own_clock():
    candidate = LeaseCandidateState("me", ElectionConfig())
    candidate.record_lease_read(lease("other"), 100.0)
    candidate.record_lease_read(lease("other"), 114.9)
    assert not candidate.can_acquire(114.9)
    assert candidate.can_acquire(115.0)
    candidate.record_lease_read(lease("other", transitions=1), 115.0)
    assert not candidate.can_acquire(129.0)


def test_a_lease_that_was_given_up_may_be_taken_at_once():
    candidate = LeaseCandidateState("me", ElectionConfig())
    candidate.record_lease_read(lease("", duration=1, transitions=3), 100.0)
    assert candidate.can_acquire(100.0)
    claim = candidate.build_acquired_lease_spec(0.0)
    assert (claim.holder_identity, claim.lease_transitions) == ("me", 4)
    assert claim.acquire_time == claim.renew_time == "1970-01-01T00:00:00.000000Z"
    assert claim.lease_duration_seconds == 15


def test_a_renewal_keeps_the_acquire_time_and_the_transition_count():
    candidate = LeaseCandidateState("me", ElectionConfig())
    candidate.record_lease_write(replace(lease("x"), spec=candidate.build_acquired_lease_spec(5.0)), 100.0)
    again = candidate.build_acquired_lease_spec(7.0)
    assert again.acquire_time == "1970-01-01T00:00:05.000000Z"
    assert again.renew_time == "1970-01-01T00:00:07.000000Z"
    assert again.lease_transitions == 0


async def settle(turns: int = 30) -> None:
    for _ in range(turns):
        await asyncio.sleep(0)


class Skewed:
    """The clock of a host that shows another time than the clocks of the others."""

    def __init__(self, clock: FakeClock, seconds: float) -> None:
        self._clock = clock
        self._seconds = seconds
        self.monotonic = clock.monotonic
        self.sleep = clock.sleep

    def now(self) -> float:
        return self._clock.now() + self._seconds


class World:
    def __init__(self):
        self.api = MemoryApi()
        self.transport = self.api.transport()
        self.clock = FakeClock()
        self.leading: list[str] = []
        self.log: list[str] = []
        self.tasks: dict[str, asyncio.Task[None]] = {}

    def run(
        self,
        name: str,
        seed: int = 1,
        config: ElectionConfig | None = None,
        clock: Clock | None = None,
        **options: Any,
    ) -> LeaderElector:
        elector = LeaderElector(
            Client(self.transport, resources=self.api.resources),
            clock or self.clock,
            SeededRandom(seed),
            name="scheduler",
            identity=name,
            config=config,
            recorder=self,
            **options,
        )

        async def lead() -> None:
            self.leading.append(name)
            try:
                await asyncio.Event().wait()
            finally:
                self.leading.remove(name)

        self.tasks[name] = asyncio.get_running_loop().create_task(elector.run(lead))
        return elector

    def event(self, obj, type_, reason, message):
        assert (obj.kind, type_, reason) == ("Lease", "Normal", "LeaderElection")
        self.log.append(message)

    async def pass_(self, seconds: float, step: float = 0.5) -> None:
        for _ in range(int(seconds / step)):
            self.clock.advance(step)
            await settle()

    async def aclose(self) -> None:
        for task in self.tasks.values():
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        assert not self.api.watchers

    def lease(self) -> LeaseSpec:
        [found] = self.api.objects.values()
        assert (found.metadata.namespace, found.metadata.name) == ("kube-system", "scheduler")
        return found.spec


@pytest.fixture
async def world():
    async with leaving_nothing(), aclosing(World()) as made:
        yield made


async def test_the_first_candidate_leads_and_renews(world):
    elector = world.run("a")
    await settle()
    assert world.leading == ["a"]
    assert elector.is_leader
    first = world.lease()
    await world.pass_(60)
    assert world.leading == ["a"]
    assert world.lease().acquire_time == first.acquire_time
    assert world.lease().renew_time > first.renew_time
    assert world.lease().lease_transitions == 0
    verbs = [request.verb for request in world.api.requests]
    assert verbs[:2] == ["get", "create"]
    assert set(verbs[2:]) == {"update"}


async def test_a_leader_that_steps_down_is_replaced_at_once(world):
    world.run("a", 1)
    await settle()
    second = world.run("b", 2)
    await world.pass_(30)
    assert world.leading == ["a"]
    assert second.leader == "a"
    world.tasks["a"].cancel()
    await settle()  # and no time passes
    assert world.leading == ["b"]
    assert world.lease().lease_transitions == 1
    assert world.log == ["a became leader", "a stopped leading", "b became leader"]


async def test_a_leader_that_dies_is_replaced_when_the_lease_expires(world):
    world.run("a", 1, ElectionConfig(release_on_cancel=False))
    await settle()
    world.run("b", 2)
    await world.pass_(10)
    world.tasks["a"].cancel()
    await settle()
    assert world.lease().holder_identity == "a"
    await world.pass_(12.5)
    assert world.leading == []
    await world.pass_(2.5)
    assert world.leading == ["b"]
    assert world.lease().lease_transitions == 1


async def test_a_leader_that_cannot_renew_stops_before_another_starts(world):
    world.run("a")
    await settle()
    world.api.fail("update", errors.internal_error("x"), times=100)
    world.api.fail("get", errors.internal_error("x"), times=100)
    await world.pass_(9.5)
    assert world.leading == ["a"]
    await world.pass_(1)
    assert world.leading == []
    await asyncio.gather(world.tasks["a"])


async def test_a_renewal_that_hangs_counts_as_failed(world):
    world.run("a")
    await settle()
    gate = world.api.hold()
    await world.pass_(13)
    assert world.leading == []
    gate.set()
    await settle()


async def test_a_candidate_watches_the_lease_and_does_not_poll(world):
    world.run("a")
    await settle()
    world.run("b")
    await settle()
    asked = len(world.api.requests)
    await world.pass_(300)
    assert {request.verb for request in world.api.requests[asked:]} == {"update"}  # the leader's renewals
    assert len(world.api.requests) - asked <= 150


@pytest.mark.parametrize(
    "error", [None, errors.expired("too old"), errors.internal_error("x")], ids=["time-out", "410", "500"]
)
async def test_a_watch_that_ends_is_begun_again(world, error):
    world.run("a")
    await settle()
    world.run("b")
    for _ in range(3):
        await world.pass_(7)
        world.api.close_watches(error)
    await world.pass_(7)
    assert world.leading == ["a"]
    world.tasks["a"].cancel()
    await settle()
    assert world.leading == ["b"]


async def test_a_leader_that_sees_another_in_the_lease_stops_at_its_next_renewal(world):
    world.run("a")
    await settle()
    [found] = world.api.objects.values()
    world.api.put(replace(found, spec=replace(found.spec, holder_identity="b")))
    await world.pass_(2)
    assert world.leading == []
    await asyncio.gather(world.tasks["a"])
    assert world.lease().holder_identity == "b"


async def test_a_deleted_lease_stays_with_its_holder(world):
    world.run("a")
    await settle()
    world.run("b")
    await world.pass_(3.5)
    [found] = world.api.objects.values()
    world.api.remove(found)
    await world.pass_(30)
    assert world.leading == ["a"]
    assert world.lease().holder_identity == "a"


async def test_a_candidate_does_not_wait_for_a_predecessor_that_has_exited(world):
    world.run("a", config=ElectionConfig(release_on_cancel=False))
    await settle()
    world.tasks["a"].cancel()
    await settle()
    world.run("b", predecessors=("a",))
    await settle()
    assert world.leading == ["b"]


@pytest.mark.parametrize("hours", [-1, 1])
async def test_a_skewed_clock_neither_takes_nor_loses_the_lease(world, hours):
    """The candidate's own clock counts from when it saw the Lease change; the times in the Lease do not
    count.
    """
    world.run("a")
    await settle()
    world.run("b", clock=Skewed(world.clock, hours * 3600))
    await world.pass_(40)
    assert world.leading == ["a"]
    world.tasks["a"].cancel()
    await settle()
    world.run("c")
    await world.pass_(40)
    assert world.leading == ["b"]


async def test_a_suspended_process_does_not_write_after_losing_the_lease(world):
    """The process continues where it was stopped: in the middle of a request, and before any of its timers."""
    stopped = [0.0]
    elector = world.run("a", elapsed=lambda: world.clock.monotonic() + stopped[0])
    transport = LeaderGatedTransport(world.api.transport(), elector)
    client = Client(transport, resources=world.api.resources)
    await settle()
    made = await client.create(ConfigMap(metadata=ObjectMeta(name="x", namespace="default")))
    stopped[0] = 10.1
    writing = asyncio.create_task(client.update(made))
    await world.pass_(2)
    assert world.leading == []
    assert await client.get(ConfigMap, "x") == made
    assert not writing.done()
    writing.cancel()  # as the component that leads no longer is


async def test_the_lease_is_released_although_the_last_renewal_got_no_response(world):
    world.run("a")
    await settle()
    [found] = world.api.objects.values()
    client = Client(world.api.transport(), resources=world.api.resources)
    await client.update(replace(found, spec=replace(found.spec, renew_time="2030-01-01T00:00:00.000000Z")))
    world.tasks["a"].cancel()
    await settle()
    assert world.lease().holder_identity == ""


async def test_what_the_leader_raises_is_raised_and_the_lease_released(world):
    elector = LeaderElector(
        Client(world.api.transport(), resources=world.api.resources),
        world.clock,
        SeededRandom(1),
        name="scheduler",
        identity="a",
    )

    async def lead() -> None:
        raise RuntimeError("a bug")

    with pytest.raises(RuntimeError, match="a bug"):
        await elector.run(lead)
    assert world.lease().holder_identity == ""


async def test_new_leaders_are_reported_once(world):
    heard = []
    world.run("a")
    await settle()
    other = LeaderElector(
        Client(world.api.transport(), resources=world.api.resources),
        world.clock,
        SeededRandom(2),
        name="scheduler",
        identity="b",
        on_new_leader=heard.append,
    )
    task = asyncio.get_running_loop().create_task(other.run(asyncio.Event().wait))
    await world.pass_(20)
    assert heard == ["a"]
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


@for_each_seed
async def test_one_candidate_leads_and_only_for_ten_seconds_after_it_sent_its_last_successful_write(rng):
    async def call_slowly(request):
        sent = now()
        if rng.random() < 0.1:
            raise errors.internal_error("x")
        response = await respond_late(call, lambda: rng.random() + rng.choice([0, 0, 0, 4, 8.5]))(request)
        if request.verb != "get":
            leads_until[response.spec.holder_identity] = sent + 10
        return response

    def start(name):
        electors[name] = world.run(
            name, rng.getrandbits(32), ElectionConfig(release_on_cancel=rng.random() < 0.5)
        )

    world, electors, leads_until = World(), {}, {}
    world.clock = LoopClock(0)
    call, world.transport.call = world.transport.call, call_slowly
    for name in "abc":
        start(name)
    for name in rng.choices("abc", k=300):
        await asyncio.sleep(rng.random())
        assert len(world.leading) <= 1
        for leader in world.leading:
            assert now() < leads_until[leader]
            assert electors[leader].holds_valid_lease
        if world.tasks[name].done():
            start(name)
        elif rng.random() < 0.03:
            world.tasks[name].cancel()
    assert world.log
    await world.aclose()


def test_a_released_lease_expires_after_a_second_and_keeps_its_transitions():
    candidate = LeaseCandidateState("me", ElectionConfig())
    candidate.record_lease_write(lease("me", transitions=3), 100.0)
    moment = "1970-01-01T00:00:07.000000Z"
    expected = replace(lease("", duration=1, transitions=3).spec, acquire_time=moment, renew_time=moment)
    assert candidate.build_released_lease_spec(7.0) == expected


def put_lease(world, namespace, name, holder):
    return world.api.put(replace(lease(holder), metadata=ObjectMeta(name=name, namespace=namespace)))


async def test_a_candidate_watches_only_its_own_lease(world):
    held = put_lease(world, "shop", "scheduler", "other")
    elector = world.run("a", namespace="shop")
    await settle()
    for namespace, name in (("default", "scheduler"), ("kube-system", "scheduler"), ("shop", "manager")):
        put_lease(world, namespace, name, "stranger")
        await settle()
        assert elector.leader == "other"
    assert elector.key == "shop/scheduler"
    assert world.api.requests[-1].options.resource_version == held.metadata.resource_version


async def test_an_observer_reads_only_the_leases_of_its_namespace(world):
    def fail():
        pytest.fail("the observer has read another Lease")

    for namespace, holder in (("default", ""), ("shop", "a"), ("third", "")):
        put_lease(world, namespace, "scheduler", holder)
        put_lease(world, namespace, f"peer-{namespace}", holder)
    client, clock = Client(world.transport, resources=world.api.resources), world.clock
    observer = LeaseObserver(client, clock, clock.monotonic, namespace="shop", config=ElectionConfig())
    await observer.wait_for_lease_state("scheduler", held=True, meanwhile=fail)
    assert await observer.list_lease_names("peer-") == ["peer-shop"]


async def test_a_candidate_outlasts_an_attempt_that_times_out(world):
    responses = world.api.hold()
    world.run("a")
    await world.pass_(12)
    responses.set()
    await world.pass_(5)
    assert world.leading == ["a"]


async def test_a_failure_of_the_leader_is_raised_and_not_logged_too(world, caplog):
    async def fail():
        raise ValueError("broken")

    client = Client(world.transport, resources=world.api.resources)
    with pytest.raises(ValueError, match="broken"):
        await LeaderElector(client, world.clock, SeededRandom(1), name="scheduler", identity="a").run(fail)
    assert not list_problems(caplog.records)
