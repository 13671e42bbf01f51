"""Checks for shared fixtures: what a test has started must have ended when its fixtures have closed."""

import asyncio
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import pytest_asyncio

from kube.api.resources.builtin import EVENT_TTL
from kube.apiserver.storage.lease_manager import REUSE_SECONDS
from kube.simulation.loop import VirtualTimeLoop

_CHILDREN = Path("/proc/thread-self/children")
_EVENT_LEASE_SECONDS = EVENT_TTL + REUSE_SECONDS
"""The leases of Events must outlast the API server, because revoking one would delete its Events."""
_SHORT_TIMER_SECONDS = 0.25
"""On real time, such a timer may run out, because the machine's speed decides whether it is still pending."""
_PAUSES = (0,) * 20 + (0.01,) * 1000
"""Cancelling and closing take a few iterations, or longer if a thread or another process takes part."""


@asynccontextmanager
async def leaving_nothing():
    """Fails if the block leaves a task, timer, listener, connection or child process.

    uvloop does not show its timers and sockets, and only Linux lists child processes.
    """
    before = _find_activities() | _find_timers()
    yield
    for pause in _PAUSES:
        if not _find_activities() - before:
            break
        await asyncio.sleep(pause)
    left = (_find_activities() | _find_timers()) - before
    assert not left, f"left behind: {left}"


@pytest.fixture
async def leaves_nothing():
    async with leaving_nothing():
        yield


@pytest.fixture(autouse=True)
def checks_leftovers(request):
    """A conftest.py that imports both fixtures checks all quick async tests of its folder."""
    if pytest_asyncio.is_async_test(request.node) and not request.node.get_closest_marker("long"):
        request.getfixturevalue("leaves_nothing")


def _find_activities():
    loop = asyncio.get_running_loop()
    found = asyncio.all_tasks() - {asyncio.current_task()}
    if isinstance(loop, VirtualTimeLoop):
        return found
    found |= {timer for timer in _find_timers() if timer.when() < loop.time() + _SHORT_TIMER_SECONDS}
    if isinstance(loop, asyncio.SelectorEventLoop):
        # gRPC never unregisters its socket from a loop.
        found |= {
            key for key in loop._selector.get_map().values() if "PollerCompletionQueue" not in repr(key.data)
        }
    if _CHILDREN.exists():
        found |= {f"process {pid}" for pid in _CHILDREN.read_text().split()}
    return found


def _find_timers():
    loop = asyncio.get_running_loop()
    if isinstance(loop, VirtualTimeLoop):
        timers = [timer for _, _, timer in loop._timers]
    else:
        timers = getattr(loop, "_scheduled", ())
    return {timer for timer in timers if not timer.cancelled()}


def assert_store_released(store, *, leaves_leases=False):
    """Fails if a watch or lease remains. Call this before the store closes, which ends all watches."""
    count = len(store.front.subscriptions)
    assert not count, f"left behind: {count} watches of the store"
    if not leaves_leases:
        assert_no_leases(store)


def assert_no_leases(store):
    """Reads the most advanced member directly, because a test may end without a quorum."""
    if members := store.front.running_members:
        lessor = max(members, key=lambda member: member.applied_index).machine.lessor
        left = [lease for lease in map(lessor.get, lessor.ids()) if lease.ttl != _EVENT_LEASE_SECONDS]
        assert not left, f"left behind: {left}. Revoke each lease, or opt out with leaves_leases"
