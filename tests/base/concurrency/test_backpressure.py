"""A backlog throttles the writes that cause it, and no others."""

import asyncio

import pytest

from kube.base.concurrency.backpressure import (
    BACKPRESSURE,
    MAX_PENDING_BYTES,
    MAX_PENDING_COSTLY_WRITES,
    MAX_PENDING_WRITES,
    Backlog,
    Backpressure,
    PendingWrites,
)
from kube.base.concurrency.checkpoints import (
    MAX_PAUSE_ITERATIONS,
    MAX_STORE_PAUSE_SECONDS,
    PAUSE_ROUND_TRIPS,
    STUCK_AFTER_PAUSES,
)
from kube.simulation.loop import run
from tests.base.concurrency.test_checkpoints import iterations


class Trial:
    def __init__(self) -> None:
        self.backpressure = Backpressure()
        self.done: list[str] = []

    async def write(self, client: str = "a", resource: str = "pods", **options) -> None:
        await self.backpressure.admit_request(client, resource, "", is_write=True, **options)
        self.done.append(f"{client} {resource}")

    def flood(self, count: int, resource: str = "pods"):
        return [self.write("flood", resource) for _ in range(count)]

    async def work_off_backlog(self, steps: int, seconds_per_step: float = 0.0) -> None:
        backlog = Backlog(["pods"], self.backpressure)
        for _ in range(steps):
            backlog.report(True)
            self.done.append("step")
            asyncio.get_running_loop()._now += seconds_per_step
            await asyncio.sleep(0)
        backlog.report(False)

    def run(self, *work) -> list[list[str]]:
        return run(iterations(self.done, work))


@pytest.fixture
def trial():
    return Trial()


def test_throttled_writes_get_their_minimum_share_round_robin_and_leases_pass(trial):
    steps = 4 * MAX_PAUSE_ITERATIONS - 8
    others = trial.write("other", "deployments"), trial.write("flood", "leases")
    found = trial.run(trial.work_off_backlog(steps), *trial.flood(100), *others)
    during = [name for each in found[:steps] for name in each if name != "step"]
    assert during == ["flood pods", "flood leases", "flood pods", "other deployments", "flood pods"]
    assert len(found) < steps + 10


def test_writes_of_other_resources_pass_those_that_are_throttled(trial):
    found = trial.run(trial.work_off_backlog(100), *trial.flood(100), *trial.flood(50, "secrets"))
    assert found[0].count("flood secrets") == 50


def test_the_backlog_of_another_cluster_throttles_nothing(trial):
    assert len(trial.run(Trial().work_off_backlog(100), *trial.flood(64))) == 1


def test_a_backlog_that_makes_no_progress_stops_throttling(trial):
    backlog = Backlog(["pods"], trial.backpressure)
    backlog.report(True)
    found = trial.run(*trial.flood(STUCK_AFTER_PAUSES + 6))
    assert list(map(len, found)) == [1] * (STUCK_AFTER_PAUSES + 1) + [5]


def test_slow_iterations_do_not_admit_a_write_each(trial):
    found = trial.run(trial.work_off_backlog(40, 0.05), *trial.flood(100))
    assert 8 <= sum(each.count("flood pods") for each in found[:40]) <= 11


def test_throttled_writes_begin_at_their_own_deadlines_wherever_they_wait(trial):
    began: dict[float, float] = {}

    async def write_within(max_wait: float) -> None:
        loop = asyncio.get_running_loop()
        arrived = loop.time()
        await trial.write("flood", max_wait=max_wait)
        began[max_wait] = loop.time() - arrived

    trial.run(trial.work_off_backlog(200, 0.01), *trial.flood(100), *map(write_within, (1.0, 0.25, 0.5)))
    assert began == pytest.approx({0.25: 0.25, 0.5: 0.5, 1.0: 1.0}, abs=0.03)


def test_without_a_backlog_the_writes_of_64_clients_share_an_iteration(trial):
    assert len(trial.run(*(trial.write(str(client)) for client in range(64)))) == 1


@pytest.mark.parametrize(
    ("resource", "size", "limit"),
    [
        ("pods", 0, MAX_PENDING_WRITES),
        ("pods", MAX_PENDING_BYTES // 4, 4),
        ("jobs", 0, MAX_PENDING_COSTLY_WRITES),
    ],
)
def test_writes_that_wait_for_the_store_throttle_only_their_resource(trial, resource, size, limit):
    pending = PendingWrites(resource)

    async def write():
        await trial.write("a", resource)
        await pending.track(asyncio.sleep(0.1), size)

    async def main():
        BACKPRESSURE.set(trial.backpressure)
        writes = asyncio.gather(*(write() for _ in range(2 * limit)))
        await asyncio.sleep(0.05)  # virtual time passes only if the loop does not spin
        await asyncio.gather(*trial.flood(200, "secrets"))
        assert limit <= trial.done.count(f"a {resource}") <= limit + 2
        await asyncio.wait_for(writes, 0.2)

    run(main())


@pytest.mark.parametrize(
    ("latency", "pause"), [(0.02, 0.02 * PAUSE_ROUND_TRIPS), (3600, MAX_STORE_PAUSE_SECONDS)]
)
def test_a_pause_lasts_several_round_trips_to_the_store_up_to_a_limit(trial, latency, pause):
    async def main():
        loop, writes = asyncio.get_running_loop(), trial.backpressure.writes
        writes.started = 1
        loop.call_later(latency, setattr, writes, "finished", 1)
        Backlog(["pods"], trial.backpressure).report(True)
        began = loop.time()
        await asyncio.wait_for(asyncio.gather(*trial.flood(2)), 10)
        return loop.time() - began

    assert run(main()) == pytest.approx(pause, abs=0.01)


def test_a_nodes_heartbeat_passes_the_writes_that_wait(trial):
    async def send_heartbeat():
        await trial.backpressure.admit_request("flood", "nodes", "status", is_write=True)
        trial.done.append("heartbeat")

    found = trial.run(*trial.flood(1000, "nodes"), send_heartbeat())
    assert "heartbeat" in found[0]
    assert len(found) > 2


def test_reads_and_the_first_pod_sync_pass_a_backlog_without_waiting(trial):
    async def read_and_sync() -> None:
        for _ in range(3):
            await trial.backpressure.admit_request("a", "pods", "", is_write=False)
        await trial.backpressure.admit_pod_sync("web")
        trial.done.append("passed")

    assert trial.run(trial.work_off_backlog(10), read_and_sync())[0] == ["step", "passed"]


async def test_a_write_outside_of_a_cluster_is_only_awaited():
    assert await PendingWrites("pods").track(asyncio.sleep(0, "written"), 1) == "written"
