"""A check for shared fixtures: after the work, and before the stop, all counts are back where they began.

``leaving_nothing`` can't see such leaks, because the stop frees everything.
"""

import asyncio
import threading
import time
from collections import Counter
from contextlib import asynccontextmanager
from functools import wraps
from weakref import WeakSet

from kube.apiserver.flowcontrol.max_in_flight import MaxInFlight
from kube.apiserver.flowcontrol.seats import PriorityLevel
from kube.base.concurrency.timers import TimerScheduler
from kube.client.http.transport import HTTPTransport
from kube.cri.programs.processes.watchdog import Watchdog
from kube.health.blocked_loop import THREAD_NAME
from tests.store.waiting import open_descriptors

_SETTLING_SECONDS = 25
"""Less than the 30 s after which asyncio abandons a TLS connection that is being closed."""
_ON_DEMAND_THREADS = (THREAD_NAME, "asyncio_", "ThreadPoolExecutor-")
"""The threads of the default executors of asyncio and uvloop, and the one that watches a stalling loop. They are bounded and stay."""


class LeakError(AssertionError):
    pass


def _observe(cls, name, observer):
    method = getattr(cls, name)

    @wraps(method)
    def observed(self, *arguments, **keywords):
        result = method(self, *arguments, **keywords)
        observer(self, *arguments)
        return result

    setattr(cls, name, observed)


def _name_callback(call):
    call = getattr(call, "func", call)
    return getattr(call, "__qualname__", type(call).__name__)


def _list_timers(timers):
    calls = [] if timers._owner.closed else [entry[2].call for entry in timers._heap]
    names = [_name_callback(call) for call in calls if call is not None]
    # The nodes' heartbeats share timers, whose number depends on how their moments coincide.
    return [f"timer for {name}" for name in names if "coalesced" not in name]


def _get_pids(watchdog):
    return vars(watchdog).setdefault("observed_pids", set())


_HOLDINGS = {
    TimerScheduler: _list_timers,
    MaxInFlight: lambda limit: ["in-flight slot"] * sum(limit._running),
    PriorityLevel: lambda level: [f"seat of {level.name}"] * level.in_use,
    HTTPTransport: lambda http: ["client's slot"] * sum(each._running for each in http._limiters.values()),
    Watchdog: lambda watchdog: [f"remembered PID {pid}" for pid in _get_pids(watchdog)],
}
_HOLDERS = {cls: WeakSet() for cls in _HOLDINGS}
for _cls, _holders in _HOLDERS.items():
    _observe(_cls, "__init__", lambda self, *_, holders=_holders: holders.add(self))
_observe(Watchdog, "watch_process", lambda self, pid, *_: _get_pids(self).add(pid))
_observe(Watchdog, "forget_process", lambda self, pid: _get_pids(self).discard(pid))


def take_counts():
    counts = Counter(descriptor=len(open_descriptors()))
    counts.update(
        f"thread {each.name}"
        for each in threading.enumerate()
        if not each.name.startswith(_ON_DEMAND_THREADS)
    )
    for cls, list_holdings in _HOLDINGS.items():
        # Copying the references is atomic, and another thread may be adding one.
        for holder in [reference() for reference in _HOLDERS[cls].data.copy()]:
            if holder is not None:
                counts.update(list_holdings(holder))
    return counts


@asynccontextmanager
async def restoring_counts(*, ignore=(), seconds=_SETTLING_SECONDS):
    """Fails if the block adds timers, request slots, threads, descriptors or remembered PIDs.

    ``ignore`` has the prefixes of the counts that the block may raise.
    """
    before = take_counts()
    yield
    deadline, pause = time.monotonic() + seconds, 0.0
    while added := {name: n for name, n in (take_counts() - before).items() if not name.startswith(ignore)}:
        if time.monotonic() > deadline:
            raise LeakError(f"still held before the stop: {added}")
        await asyncio.sleep(pause)
        pause = min(pause + 0.0002, 0.05)
