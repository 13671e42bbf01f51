"""Advances a cluster's clock from one timer to the next, waiting for the cluster to become idle before each
jump.

Between jumps, the clock runs at normal speed. This prevents a deadlock if the cluster can only become idle
after a timer has fired.
"""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final, Self

from kube.actors.node.machine import KubeletNode
from kube.apiserver.authentication.interface import NODE_PREFIX
from kube.apiserver.loopback import LoopbackBackend
from kube.apiserver.request_log import LoggedRequest
from kube.base.clock import AdvanceableClock, Clock, LoopClock, StallTolerantClock
from kube.base.concurrency.offload import has_pending_thread_calls
from kube.base.durations import Span, parse_positive_duration
from kube.base.unpatched import asyncio
from kube.cluster.config import RUNTIMES, ClusterConfig
from kube.cluster.lifecycle import ClusterLifecycle

IDLE_ITERATIONS: Final = 12
"""Between two clock jumps, wait until this many event loop iterations pass without an API request."""
FINAL_IDLE_ITERATIONS: Final = 200
"""The longer wait before the first jump and after the last, when all pending work must finish."""
_POLL_SECONDS: Final = 0.001
_ROUNDING_MARGIN_SECONDS: Final = 1e-6
"""Each clock jump goes this many seconds past the timer's deadline, so that rounding errors can't keep the
timer from firing.
"""


def require_clock_jump_support(
    config: ClusterConfig, nodes: Mapping[str, KubeletNode], loopback: LoopbackBackend
) -> None:
    """Raises RuntimeError if the cluster has a component that does not support clock jumps."""
    runtimes = config.runtimes() | {node.config.runtime or config.default_runtime for node in nodes.values()}
    watchers = (watch.call for watch in loopback.interceptor.watches if watch.call.agent is not None)
    joined = sorted({call.user for call in watchers if call.user.startswith(NODE_PREFIX)})
    has_directory = config.data_dir is not None
    shared = "other processes can use its store, and their leases would expire"
    reasons = {
        f"{shared}: leave out --store or store=, to use a store in memory": config.store is not None,
        f"{shared}: leave out --etcd-port or etcd_listen=": config.etcd_listen is not None,
        "the next start would find objects from the future: leave out the data directory": has_directory,
        "real containers keep the host's time: choose the runtime simulated": bool(runtimes - {RUNTIMES[0]}),
        f"kubelets in other processes would miss their heartbeats: stop {', '.join(joined)}": bool(joined),
    }
    for reason in filter(reasons.get, reasons):
        raise RuntimeError(f"the clock of this cluster can't jump, because {reason}")


async def advance_clock(
    get_lifecycle: Callable[[], ClusterLifecycle], clock: Clock, loopback: LoopbackBackend, duration: Span
) -> datetime:
    """Implements ``Cluster.advance``. ``get_lifecycle`` raises RuntimeError once the cluster has stopped."""
    seconds = parse_positive_duration(duration, "the duration", is_jump=True)
    if not isinstance(clock, AdvanceableClock | LoopClock):
        raise RuntimeError("this cluster was given its own clock: advance that one, or leave out clock=")  # noqa: TRY004  # the cluster's state is wrong, not an argument's type
    async with get_lifecycle().renewals.skip_during_advance():
        if isinstance(clock, LoopClock):  # on virtual time, sleeping advances the clock
            await clock.sleep(seconds)
        else:
            await _jump(clock, lambda: get_lifecycle().clock, loopback, seconds)
    return datetime.fromtimestamp(clock.now(), UTC)


async def _jump(
    clock: AdvanceableClock,
    guard: Callable[[], StallTolerantClock],
    loopback: LoopbackBackend,
    seconds: float,
) -> None:
    """``guard()`` returns the timers' clock, which does not count event loop stalls."""
    async with clock.suspend_timers():
        with _ClusterIdleDetector(clock, loopback) as activity:
            # Before advancing the clock, let the cluster process recent writes. They may set timers that
            # must fire during the advance.
            await activity.wait_until_idle(FINAL_IDLE_ITERATIONS)
            end = guard().monotonic() + seconds
            while (left := end - guard().monotonic()) > 0:
                step = min(max(clock.seconds_until_next_timer(), 0.0), left) + _ROUNDING_MARGIN_SECONDS
                guard().record_jump(step)
                clock.ahead += step
                # Work that outlasts this short wait just appears slower, as on a slow machine.
                await activity.wait_until_idle(IDLE_ITERATIONS)
            await activity.wait_until_idle(FINAL_IDLE_ITERATIONS)


class _ClusterIdleDetector:
    """Detects when a cluster is idle. Other tasks on the event loop can delay the detection only briefly."""

    def __init__(self, clock: AdvanceableClock, loopback: LoopbackBackend) -> None:
        self._clock = clock
        self._loopback = loopback
        self._loop = asyncio.get_running_loop()
        self._ready = getattr(self._loop, "_ready", True)
        """The event loop's queue of ready callbacks, or True if the loop does not expose it. An empty queue
        means that the cluster is idle.
        """
        self._quiet = 0

    def __enter__(self) -> Self:
        self._loopback.interceptor.listeners.append(self._reset_idle_on_component_request)
        return self

    def __exit__(self, *_: object) -> None:
        self._loopback.interceptor.listeners.remove(self._reset_idle_on_component_request)

    def _reset_idle_on_component_request(self, request: LoggedRequest) -> None:
        if not request.agent:  # the request came from a cluster component
            self._quiet = 0

    async def wait_until_idle(self, turns: int) -> None:
        """Run the timers that are due, and wait until the work that follows from them is done."""
        while True:
            self._clock.run_due_timers()
            self._quiet = 0
            while self._ready and self._quiet < turns:
                self._quiet += 1
                await asyncio.sleep(0)
            if not self._has_external_work():
                return
            await asyncio.sleep(_POLL_SECONDS)

    def _has_external_work(self) -> bool:
        """Returns whether a thread, webhook or metric function is still running. The clock must not jump
        meanwhile, or the call would appear to take minutes.
        """
        if has_pending_thread_calls(self._loop):
            return True
        if (instance := self._loopback.instance) is None:
            return False
        functions = instance.options.external_metrics.values()
        return instance.outgoing.has_pending_requests or any(each.running_calls for each in functions)
