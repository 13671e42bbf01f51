"""Every public call survives a timeout, a cancellation, its owner's stop and a second close. See ``rows.py``."""

import asyncio
import re
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from importlib import import_module
from itertools import count
from pathlib import Path

import pytest

from kube import ApiError, Cluster
from kube.actors import ActorStoppedError
from kube.base.outgoing import connections
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from kube.store import StoreError
from kube.testing import BlockingClient, KubeServer, cluster_in_thread
from tests.counts import LeakError, restoring_counts
from tests.integration.interruptions.rows import BARE, ROWS, WITHOUT_ROW
from tests.integration.interruptions.world import Awaited, World, close_repeatedly, open_world
from tests.leftovers import leaving_nothing
from tests.repetitions import sample

SIGNATURES = Path(__file__).parents[2] / "docs/public_signatures.txt"
WAITING = re.compile(
    r"^async |-> (Coroutine|Awaitable|\w*(Iterator|Generator|ContextManager|Watch))\b|^kube.testing.(BlockingClient|KubeServer)\.[a-z]\w+(\(| =)"
)
PROTOCOLS = ("__aenter__", "__enter__", "__anext__", "__next__", "__await__")
BLOCKING_CLASSES = {"Client": "BlockingClient", "Cluster": "KubeServer"}
HANG_SECONDS = 120
EXPLAINED = (
    ApiError,
    StoreError,
    ActorStoppedError,
    ConnectionError,
    asyncio.IncompleteReadError,
    StopAsyncIteration,
)
OWNERS = [
    ("in process", "cluster"),
    ("in process", "client"),
    ("https", "cluster"),
    ("https", "client"),
    ("actors", "system"),
    ("store", "store"),
    ("etcd", "store"),
]
LOOPS = ["asyncio", "uvloop"][: 1 if sys.platform == "win32" else sample(1, of=2)]


def list_waiting_calls():
    for line in SIGNATURES.read_text(encoding="utf-8").splitlines():
        package, name = re.search(r"(kube(?:\.[a-z]+(?=\.))?)\.([\w.]+)", line).groups()
        if line.startswith("class "):
            if any(hasattr(getattr(import_module(package), name), each) for each in PROTOCOLS):
                yield name
        elif WAITING.search(line):
            yield name


def test_each_public_coroutine_stream_and_context_manager_has_a_test_case():
    covered = {*" ".join(WITHOUT_ROW.values()).split(), *SERVERS}
    for row in ROWS:
        covered.update(row.names)
        for name in row.names if "blocking" in row.ways else ():
            owner, _, member = name.partition(".")
            covered.add(f"{BLOCKING_CLASSES.get(owner, owner)}.{member}")
    calls = set(list_waiting_calls())
    assert {"Client.get", "Client.watch", "BlockingClient.get", "KubeServer.drain", "Informer"} < calls
    assert sorted(calls - covered) == []


def list_rows(way):
    return [row for row in ROWS if way in row.ways]


def iterate_moments(first=0):
    """Yields ever larger numbers of loop iterations. With all repetitions, the steps are much smaller."""
    moment = sample(first, of=0)
    while moment < 300:
        yield moment
        moment += 1 + sample(moment, of=moment // 20)


async def wait_for_moment(task, moment):
    for _ in range(moment + 1):
        await asyncio.sleep(0)
    return not task.done()


@contextmanager
def naming(row, failures):
    try:
        yield
    except Exception as error:  # noqa: BLE001  # the other rows still run
        error.add_note(f"in the row of {', '.join(row.names)}")
        failures.append(error)


def raise_all(failures):
    if failures:
        raise ExceptionGroup("rows have failed", failures)


@contextmanager
def allowing_explained_errors():
    try:
        yield
    except EXPLAINED:
        pass
    except (RuntimeError, LookupError, ValueError) as error:
        if not re.search("not running|stopp|is closed|was closed", str(error)):
            raise


@pytest.fixture(params=LOOPS)
def run(request, caplog, monkeypatch):
    monkeypatch.setattr("kube.sdk.client._CLOSE_GRACE_SECONDS", 0)
    with asyncio.Runner(loop_factory=import_module(request.param).new_event_loop) as runner:
        yield lambda main: runner.run(leaving_nothing()(main)())
    assert not [each.getMessage() for each in caplog.get_records("call") if each.name == "asyncio"]


@pytest.fixture
def count_client_sockets(monkeypatch):
    def create(address, original=connections._socket_with_keepalive):
        created.append(original(address))
        return created[-1]

    created = []
    monkeypatch.setattr(connections, "_socket_with_keepalive", create)
    return lambda: sum(each.fileno() >= 0 for each in created)


async def check_counts(work):
    """Some parts start late, or when they are first used. A leak shows each time."""
    for _ in range(2):
        with suppress(LeakError):
            async with restoring_counts(seconds=1):
                return await work()
    async with restoring_counts():
        return await work()


async def interrupt(row, world, moment, *, is_timeout, stalls=False):
    """Returns whether the row was still running."""

    async def run_row():
        async with timeout:
            await row.run(world)

    timeout = asyncio.timeout(None)
    task = asyncio.create_task(run_row())
    if not await wait_for_moment(task, moment):
        task.result()
        return False
    if stalls:
        world.stall()
    if is_timeout:
        timeout.reschedule(0)
    else:
        task.cancel()
    await asyncio.wait([task])
    if not task.cancelled():
        with suppress(TimeoutError):
            task.result()
            assert is_timeout, "the cancellation was swallowed"
            assert not timeout.expired(), "the timeout was swallowed"
    return True


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("way", sorted({way for row in ROWS for way in row.ways} - {"blocking"}))
def test_each_call_works_again_after_a_timeout_or_a_cancellation(way, run, count_client_sockets):
    async def sweep(row, world):
        for number, moment in enumerate(iterate_moments(ROWS.index(row) % 3)):
            async with asyncio.timeout(HANG_SECONDS), world.connect():
                await interrupt(row, world, moment, is_timeout=number % 2 == 0)
                await row.run(world)
                was_running = await interrupt(row, world, moment, is_timeout=number % 2 == 1, stalls=True)
            assert not count_client_sockets(), "a closed client has an open socket"
            if not was_running:
                break
        await run_once(row, world)

    async def run_once(row, world):
        async with asyncio.timeout(HANG_SECONDS), world.connect():
            await row.run(world)

    async def main():
        async with open_world(way) as world:
            for row in list_rows(way):
                with naming(row, failures):
                    await run_once(row, world)
                    await check_counts(partial(sweep, row, world))
            raise_all(failures)

    failures = []
    run(main)


@pytest.mark.long
@pytest.mark.parametrize("moment", [3, 40, *range(0, 100, 7)][: sample(2, of=17)])
@pytest.mark.parametrize(("way", "owner"), OWNERS)
def test_each_call_ends_or_says_why_when_its_owner_stops_twice(way, owner, moment, run, count_client_sockets):
    async def repeat(row, world):
        with naming(row, failures):
            async with asyncio.timeout(HANG_SECONDS):
                with allowing_explained_errors():
                    while not stopped.is_set():
                        await row.run(world)
                        await asyncio.sleep(0)
                await stopped.wait()
                with allowing_explained_errors():
                    await row.run(world)

    async def main():
        async with open_world(way) as world, world.connect():
            rows = asyncio.gather(*(repeat(row, world) for row in list_rows(way)))
            await wait_for_moment(rows, moment)
            await close_repeatedly(world.owners[owner])
            if way == "https":  # until then, it waits for its server to return
                await world.client.aclose()
            stopped.set()
            await rows
            raise_all(failures)
            assert not count_client_sockets(), "a closed client has an open socket"

    failures, stopped = [], asyncio.Event()
    run(main)


@pytest.mark.long
def test_a_cluster_that_is_stopped_while_it_starts_says_so_and_can_start_again(run):
    async def main():
        cluster = Cluster(listen=("127.0.0.1", 0), controllers=["nodeipam"], scheduler=False)
        for moment in iterate_moments():
            async with leaving_nothing():
                starting = asyncio.create_task(cluster.start())
                await wait_for_moment(starting, moment)
                await close_repeatedly(cluster.stop)
                (error,) = await asyncio.gather(starting, return_exceptions=True)
                assert error is None or "stopped while it was starting" in str(error)
        async with cluster:
            await cluster.client.get("node/node-0")

    run(main)


# Blocking calls


class Interrupted(BaseException):
    """Like what Ctrl-C and pytest-timeout raise in the waiting thread."""


@contextmanager
def interrupting_wait(number):
    """Interrupts one of this thread's waits for the cluster. Yields a list that is empty unless that happened."""

    def wait(future, timeout=None, original=Future.result):
        if threading.current_thread() is caller and next(waits) == number:
            hits.append(number)
            with suppress(TimeoutError):
                original(future, 0.0005)
            raise Interrupted
        return original(future, timeout)

    caller, waits, hits = threading.current_thread(), count(), []
    with pytest.MonkeyPatch.context() as patch, suppress(Interrupted):
        patch.setattr(Future, "result", wait)
        yield hits


@pytest.fixture
def blocking_world():
    world = World()
    with KubeServer(**world.build_settings()) as server:
        world.cluster, world.client = Awaited(server), Awaited(server.client)
        world.owners["cluster"] = server.__exit__
        asyncio.run(world.prepare())
        yield world


@pytest.mark.long
async def test_each_blocking_call_works_again_after_ctrl_c_or_a_timeout(blocking_world):
    async def sweep(row):
        for number in count():
            with interrupting_wait(number) as hits:
                await row.run(blocking_world)
            if not hits:
                break

    failures = []
    for row in list_rows("blocking"):
        with naming(row, failures):
            await row.run(blocking_world)
            await check_counts(partial(sweep, row))
    raise_all(failures)


@pytest.mark.long
def test_each_blocking_call_says_why_when_its_server_stops_twice(blocking_world):
    async def repeat(row):
        with naming(row, failures), allowing_explained_errors():
            started.wait()
            while True:
                await row.run(blocking_world)

    failures, rows = [], list_rows("blocking")
    started = threading.Barrier(len(rows) + 1)
    with ThreadPoolExecutor(len(rows)) as threads:
        results = threads.map(asyncio.run, map(repeat, rows))
        started.wait()
        for _ in range(2):
            blocking_world.owners["cluster"]()
        list(results)
    raise_all(failures)


SERVERS = {
    # It makes no request, so the address needs no server.
    "BlockingClient": lambda _: BlockingClient.from_kubeconfig(
        build_kubeconfig("a", "https://a.invalid", ca=b"")
    ),
    "KubeServer": lambda _: KubeServer(**BARE),
    "cluster_in_thread": lambda directory: cluster_in_thread(directory / "config", **BARE),
}


@pytest.mark.long
@pytest.mark.parametrize("name", SERVERS)
async def test_a_server_whose_start_or_stop_is_interrupted_leaves_nothing(name, tmp_path):
    for number in count():
        async with restoring_counts():
            with interrupting_wait(number) as hits, SERVERS[name](tmp_path):
                pass
        if not hits:
            break
