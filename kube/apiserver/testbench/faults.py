"""The active fault injection rules of a cluster."""

from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import count
from math import inf
from typing import Any, Protocol, Self, Unpack, cast

import msgspec

from kube.api.resources import ResourceTable
from kube.apimachinery.errors import ApiError
from kube.apiserver.interception import ApiRequestInterceptor, InterceptedCall, InterceptedWatch
from kube.apiserver.testbench.injection import DelayedWatch, InjectedRequestFault, send_with_injected_fault
from kube.apiserver.testbench.rules import WATCH_ACTIONS, FaultSelection, RuleSpec, parse_rule
from kube.base.chance import SeededRandom
from kube.base.clock import Clock, get_timer_scheduler
from kube.base.durations import Span, parse_positive_duration, to_whole_seconds
from kube.base.running_test import FAULT_LISTENERS
from kube.client.interface import WatchSink


class Rule:
    """A fault that stays active until ``remove`` is called or its ``with`` block exits. ``hits`` counts the
    requests and watches that it has affected. Unless the fault is optional, it must have a hit by then.
    """

    def __init__(self, id_: int, spec: RuleSpec, removed: Callable[[int], None], sides: str = "") -> None:
        self.id = id_
        self.spec = spec
        self.hits = 0
        """The number of requests and watches that the rule has affected. For a fault between pods, it grows with each affected packet."""
        self._removed = removed
        self._sides = sides
        self.must_hit = not spec.optional
        self._seen = 0
        self._rng = SeededRandom(spec.seed)
        self._delayed_watches: dict[DelayedWatch, None] = {}
        self._seconds = spec.seconds or inf
        for listener in FAULT_LISTENERS[-1:]:
            listener(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object = None, *_: object) -> None:
        __tracebackhide__ = True
        if kind is None:
            self.remove()
        else:  # the block may have ended before its request. If the test passes anyway, the plugin fails it.
            self.deactivate()

    def __repr__(self) -> str:
        return f"<rule {self.id}: {self.spec.action}, {self.hits} hits>"

    def remove(self) -> None:
        """Deactivates the fault. Watch events that it delayed are delivered immediately. Idempotent.

        Raises AssertionError if the fault has affected nothing, and is not optional.
        """
        __tracebackhide__ = True
        try:
            self.deactivate()
        except RuntimeError:
            self.must_hit = False  # this error says why the fault has missed its traffic
            raise
        self.require_hit()

    def deactivate(self) -> None:
        self._removed(self.id)
        self._seconds = 0.0
        for late in tuple(self._delayed_watches):
            late.forward_due_events(everything=True)

    def require_hit(self) -> None:
        """Raises AssertionError, at most once."""
        __tracebackhide__ = True
        if self.must_hit and not self.hits:
            self.must_hit = False
            raise AssertionError(self.explain_failure())

    def explain_failure(self) -> str:
        # A lone surrogate in a test's report crashes pytest-xdist.
        message = self.describe_lack_of_hits().encode(errors="backslashreplace").decode()
        return f"{message}. If it need not happen, pass optional=True."

    def describe_lack_of_hits(self) -> str:
        if self._sides:
            return f"the fault {self.spec.action} {self._sides} never matched any traffic: check its sides"
        fields = msgspec.to_builtins(self.spec)
        words = [fields.pop("action"), *(f"{name}={value}" for name, value in fields.items())]
        subject = f'the fault "{" ".join(words)}"'
        if self._seen:
            return f"{subject} affected no request, although it matched {self._seen}: check its nth or share"
        return f"{subject} never matched a request: compare it with cluster.requests or `kube requests`"

    def takes(self, call: InterceptedCall) -> bool:
        """Returns whether the fault should be injected into this request, and updates the rule's request counters."""
        spec = self.spec
        if self.hits == (spec.times or (1 if spec.nth else inf)) or not spec.matches(call):
            return False
        self._seen += 1
        is_hit = self._seen >= (spec.nth or 1) and self._rng.random() < spec.share
        self.hits += is_hit
        return is_hit

    def hold(self, watch: InterceptedWatch, clock: Clock) -> None:
        """Starts delaying the watch's events."""
        late: DelayedWatch = DelayedWatch(
            cast("WatchSink", watch.sink),
            lambda: self._seconds,
            timeline=get_timer_scheduler(clock),
            on_end=lambda: self._delayed_watches.pop(late, None),
        )
        late.handle, watch.sink = watch, late
        self._delayed_watches[late] = None


class Traffic(Protocol):
    """The traffic between the pods of a cluster."""

    def add(self, rule: Rule, first: str, second: str | None) -> None:
        """Delays the traffic by the rule's seconds, or drops it if the rule has none. Raises ValueError or RuntimeError."""

    def remove(self, rule: Rule) -> None:
        """Ends the fault. Then raises RuntimeError if it has missed traffic, or affected too much."""


class Faults:
    """Injects faults into the API, and into the traffic between pods.

    Each method adds a rule and returns it, or raises ValueError for an unknown
    resource, verb or keyword.

    Requests are selected by ``user``, ``agent``, ``verb``, ``resource``, ``namespace`` and ``name``. By
    default a rule affects every selected request. It can be limited to the ``nth`` request, the next
    ``times`` requests, or a random fraction (``share``) that is determined by ``seed``.

    A rule that has affected nothing raises AssertionError when it ends, unless it has ``optional=True``.
    """

    def __init__(
        self,
        interceptor: ApiRequestInterceptor,
        table: Callable[[], ResourceTable],
        clock: Clock,
        on_added: Callable[[], None],
    ) -> None:
        self._on_added = on_added
        self._clock = clock
        self._interceptor = interceptor
        self._table = table
        self._rules: dict[int, Rule] = {}
        self._traffic_rules: dict[int, tuple[Rule, Traffic]] = {}
        self._ids = count(1)

    def __iter__(self) -> Iterator[Rule]:
        return iter((*self._rules.values(), *(rule for rule, _ in self._traffic_rules.values())))

    def fail(
        self, *, status: int = 500, retry_after: Span | None = None, **which: Unpack[FaultSelection]
    ) -> Rule:
        """Rejects requests with ``status`` (400 to 599). A 429 tells the client to retry after
        ``retry_after`` seconds (default 1).
        """
        return self.add(
            {
                "action": "fail",
                "status": status,
                "retryAfter": to_whole_seconds(retry_after, "retry_after"),
                **which,
            }
        )

    def delay(self, seconds: Span, **which: Unpack[FaultSelection]) -> Rule:
        """Delays requests before they are executed."""
        return self.add({"action": "delay", "seconds": seconds, **which})

    def drop(self, **which: Unpack[FaultSelection]) -> Rule:
        """Closes the connection without executing the request."""
        return self.add({"action": "drop", **which})

    def lose_answer(self, **which: Unpack[FaultSelection]) -> Rule:
        """Executes writes, then closes the connection instead of sending the response."""
        return self.add({"action": "lose-answer", **which})

    def delay_watches(self, seconds: Span | None = None, **which: Unpack[FaultSelection]) -> Rule:
        """Delays the events of existing and new watches. Without ``seconds``, events are held until the rule
        is removed.
        """
        return self.add({"action": "delay-watches", "seconds": seconds, **which})

    def break_watches(self, **which: Unpack[FaultSelection]) -> Rule:
        """Closes the connections of existing and new watches."""
        return self.add({"action": "break-watches", **which})

    def expire_watches(self, **which: Unpack[FaultSelection]) -> Rule:
        """Ends existing and new watches with status 410, which forces their clients to relist."""
        return self.add({"action": "expire-watches", **which})

    def partition(self, first: str, second: str | None = None, *, optional: bool = False) -> Rule:
        """Drops all packets between two groups of pods, or between ``first`` and all others. A group is
        ``"pod/NAME"``, ``"node/NAME"``, ``"zone/NAME"``, a label selector such as ``"app=web"``, or ``"test"``
        for the test's own connections.

        Raises RuntimeError if the fault can't be applied, as on real nodes. If that turns out only later, removing
        the rule raises it.
        """
        return self._add_traffic_rule(RuleSpec(action="partition", optional=optional), first, second)

    def delay_traffic(
        self, seconds: Span, first: str, second: str | None = None, *, optional: bool = False
    ) -> Rule:
        """Delays the packets between two groups of pods in each direction. The groups are as for ``partition``."""
        spec = RuleSpec(
            action="delay-traffic", seconds=parse_positive_duration(seconds, "the delay"), optional=optional
        )
        return self._add_traffic_rule(spec, first, second)

    def heal(self) -> None:
        """Removes the rules of ``partition`` and ``delay_traffic``."""
        remove_all(rule for rule, _ in self._traffic_rules.values())

    def _add_traffic_rule(self, spec: RuleSpec, first: str, second: str | None) -> Rule:
        traffic: Traffic | None = self._interceptor.pod_traffic
        if traffic is None:
            raise RuntimeError(
                "faults between pods need a running cluster with programs: pass programs=, and use the default nodes"
            )
        sides = f"between {first} and {second or 'all others'}"
        rule = Rule(next(self._ids), spec, self._remove_traffic_rule, sides)
        try:
            traffic.add(rule, first, second)
        except BaseException:
            rule.must_hit = False
            raise
        self._traffic_rules[rule.id] = rule, traffic
        return rule

    def _remove_traffic_rule(self, id_: int) -> None:
        if id_ in self._traffic_rules:
            rule, traffic = self._traffic_rules.pop(id_)
            traffic.remove(rule)

    def add(self, fields: dict[str, Any]) -> Rule:
        """Adds a fault injection rule, given as the JSON object that the HTTP API accepts."""
        spec = parse_rule(fields, self._table())
        rule = Rule(next(self._ids), spec, self._unregister_rule)
        self._rules[rule.id] = rule
        self._interceptor.faults = self
        self._on_added()
        if spec.action not in WATCH_ACTIONS:
            return rule
        for watch in tuple(self._interceptor.watches):
            if not rule.takes(watch.call):
                continue
            if spec.action == "delay-watches":
                rule.hold(watch, self._clock)
            else:
                watch.cancel()
                watch.sink.closed(spec.build_error(watch.call))
        return rule

    def clear(self) -> None:
        """Remove all rules."""
        remove_all(self)

    def _unregister_rule(self, id_: int) -> None:
        self._rules.pop(id_, None)
        if not self._rules:
            self._interceptor.faults = None

    async def disturb[T](
        self, call: InterceptedCall, send: Callable[[], Awaitable[T]], watch: InterceptedWatch | None
    ) -> T:
        """Sends a request, injecting the faults of the matching rules in order. Delays add up. Rules after
        the first injected error are skipped.
        """
        delay = 0.0
        for rule in tuple(self._rules.values()):
            spec = rule.spec
            if not rule.takes(call):
                continue
            if spec.action == "delay":
                delay += spec.seconds or 0.0
            elif spec.action == "delay-watches" and watch is not None:
                rule.hold(watch, self._clock)
            else:
                error, is_lost = partial(_build_error, spec, call), spec.action == "lose-answer"
                return await send_with_injected_fault(
                    InjectedRequestFault(delay=delay, error=error, is_carried_out=is_lost),
                    send,
                    self._clock.sleep,
                )
        return await send_with_injected_fault(InjectedRequestFault(delay=delay), send, self._clock.sleep)


def remove_all(rules: Iterable[Rule], remove: Callable[[Rule], None] = Rule.remove) -> None:
    """Removes the rules in order, even if one of them raises."""
    with ExitStack() as removals:
        for rule in reversed(tuple(rules)):
            removals.callback(remove, rule)


async def _build_error(spec: RuleSpec, call: InterceptedCall) -> ApiError:
    return spec.build_error(call)
