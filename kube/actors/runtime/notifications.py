"""Timers and monitors: the messages that an actor instance orders for itself, and that end with it."""

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from kube.actors.runtime.ask import Ticket
from kube.actors.runtime.mailbox import Mailbox
from kube.actors.runtime.ref import Ref, get_mailbox, watch_stop
from kube.base.callbacks import call_host_function
from kube.base.clock import Clock
from kube.base.concurrency.timers import Timer, TimerScheduler


class Terminated(Struct, frozen=True):
    """The message that `Context.monitor` sends when an actor has stopped permanently."""

    ref: Ref[Any]
    """The actor that has stopped."""
    reason: BaseException | None
    """The exception that has ended the actor, or None after a normal stop."""


class Notifications:
    """The timers and monitors of one actor instance."""

    def __init__(
        self, mailbox: Mailbox, clock: Clock, scheduler: TimerScheduler, fail: Callable[[Exception], None]
    ) -> None:
        self.mailbox = mailbox
        self.clock = clock
        self.scheduler = scheduler
        self.fail = fail
        self.timers: dict[Timer, None] = {}
        self._monitors: dict[Ref[Any], _Monitor] = {}
        self._prune_at = 0
        self._is_closed = False

    def start_timer(self, seconds: float, message: Any, *, repeats: bool = False) -> Timer:
        timer = _MessageTimer(self, message, seconds if repeats else None)
        if self._is_closed:
            timer.cancel()
        else:
            timer.schedule(seconds)
        return timer

    def monitor(self, ref: Ref[Any]) -> None:
        if self._is_closed or (ref in self._monitors and self._monitors[ref].is_pending):
            return
        # Drop finished monitors only when their number has doubled, to avoid quadratic time.
        if len(self._monitors) >= self._prune_at:
            self._monitors = {key: each for key, each in self._monitors.items() if each.is_pending}
            self._prune_at = 2 * len(self._monitors)
        self._monitors[ref] = _Monitor(ref, self.mailbox)

    def demonitor(self, ref: Ref[Any]) -> None:
        if ref in self._monitors:
            self._monitors.pop(ref).cancel()

    def close(self) -> None:
        self._is_closed = True
        self.mailbox.withdraw_own_messages()
        for timer in list(self.timers):
            timer.cancel()
        for ref in list(self._monitors):
            self.demonitor(ref)


class _MessageTimer(Timer):
    """A timer that sends a message, and withdraws it when it is cancelled."""

    __slots__ = ("_message", "_next", "_owner", "_period", "_ticket")

    def __init__(self, owner: Notifications, message: Any, period: float | None) -> None:
        super().__init__(owner.scheduler, 0.0, self._fire)
        self._owner = owner
        self._message = message
        self._period = period
        self._ticket = Ticket(is_own=True, is_timer=True)
        self._next: Timer | None = None

    def schedule(self, seconds: float) -> None:
        self._next = self._timers.call_later(seconds, self._fire)
        self.deadline = self._next.deadline
        self._owner.timers[self] = None

    def cancel(self) -> None:
        self._deactivate()
        self._owner.mailbox.withdraw(self._ticket)

    def _deactivate(self) -> None:
        self.call = None
        self._owner.timers.pop(self, None)
        if self._next is not None:
            self._next.cancel()

    def _fire(self) -> None:
        owner = self._owner
        if self._period is None:
            self._deactivate()
        else:
            skipped, late = divmod(max(0.0, owner.clock.monotonic() - self.deadline), self._period)
            owner.mailbox.coalesced += int(skipped)
            self.schedule(self._period - late)
        if self._ticket.is_queued:
            owner.mailbox.coalesced += 1
            return
        try:
            call_host_function(owner.mailbox.put_in_line, self._message, self._ticket)
        except Exception as error:  # noqa: BLE001  # raised by the mailbox's key function
            owner.fail(error)


class _Monitor:
    def __init__(self, ref: Ref[Any], mailbox: Mailbox) -> None:
        self._ref = ref
        self._mailbox = mailbox
        self._ticket = Ticket(is_own=True, may_coalesce=False)
        self._is_waiting = True
        self._stopped = watch_stop(ref)
        self._stopped.add_done_callback(self._notify)

    @property
    def is_pending(self) -> bool:
        return self._is_waiting or self._ticket.is_queued

    def cancel(self) -> None:
        self._is_waiting = False
        self._stopped.remove_done_callback(self._notify)
        get_mailbox(self._ref).stop_waiters.pop(self._stopped, None)
        self._mailbox.withdraw(self._ticket)

    def _notify(self, _: object) -> None:
        if self._is_waiting:
            self._is_waiting = False
            get_mailbox(self._ref).stop_waiters.pop(self._stopped, None)
            self._mailbox.put_in_line(Terminated(self._ref, get_mailbox(self._ref).failure), self._ticket)
