"""Stops and starts members of the store during a step, and checks what the store guarantees in spite of that."""

import json
from array import array
from collections import deque
from collections.abc import Iterable
from functools import partial
from math import inf

from kube.bench.definition import Fault, Step
from kube.bench.http.connection import ApiEndpoint
from kube.bench.http.load import Generator
from kube.bench.http.streams import CallPool, TimedCall
from kube.bench.reporting.results import Check, Failure
from kube.bench.rows import Measurement
from kube.scenarios.inputs.values import Seconds

GIVE_UP_SECONDS = 5.0
"""How long the store stays without a quorum if no fault of the step restores it."""


class Failover:
    """Sends a step's faults in order. ``admin`` needs no role, because the store may be unable to serve one."""

    def __init__(
        self, generator: Generator, admin: ApiEndpoint, step: Step, measurement: Measurement
    ) -> None:
        self.pool = CallPool(generator, admin, 1)
        self._generator = generator
        self._admin = admin
        self._measurement = measurement
        self._faults = deque(step.faults)
        self._stopped: dict[int, tuple[str, Failure]] = {}
        """The former role and the failure of each stopped member."""
        self._quorum_lost_at: float | None = None
        self._open_writes = 0
        self._silent_since = 0.0
        self._is_stop_untested = False

    @property
    def is_waiting(self) -> bool:
        """Whether a fault is still to be sent, and the server has answered all earlier ones."""
        return bool(self._faults and self.pool.free)

    @property
    def is_done(self) -> bool:
        return not self._faults and not self.pool.calls

    def send_due_fault(self, now: float) -> float:
        """Returns when to call it again."""
        if not self.is_waiting:
            return inf
        if (due := self._generator.began + self._faults[0].at) > now:
            return due
        fault = self._faults.popleft()
        if fault.stop:
            route = f"stop-member?member={fault.stop}"
        else:
            members = (str(member) for member, (role, _) in self._stopped.items() if role == fault.start)
            route = f"start-member?member={next(members, 'all')}"
        request = self._admin.request("POST", f"/testbench/{route}")
        self.pool.send(TimedCall(request, now, array("d"), partial(self._record_fault, fault)))
        return inf

    def restart_members(self) -> None:
        if self._stopped:
            self._faults.append(Fault(at=Seconds(0), start="all"))

    def _record_fault(self, fault: Fault, body: bytes, now: float) -> None:
        measurement = self._measurement
        response = json.loads(body)
        at = now - self._generator.began
        for member in response["members"]:
            if fault.stop:
                measurement.failures.append(Failure(f"{fault.stop} stopped", at, at))
                self._stopped[member] = fault.stop, measurement.failures[-1]
                self._is_stop_untested = True
            else:
                self._stopped.pop(member)[1].end = at
        if self._quorum_lost_at is not None:
            measurement.without_quorum += at - self._quorum_lost_at
        self._quorum_lost_at = None if response["quorum"] else at
        if not response["quorum"] and not self._faults:
            measurement.is_incomplete = True
            self._faults.append(Fault(at=Seconds(at + GIVE_UP_SECONDS), start="all"))

    def record_write(self, now: float) -> None:
        if not self._open_writes:
            self._silent_since = now
        self._open_writes += 1

    def record_acknowledgement(self, now: float) -> None:
        measurement = self._measurement
        if measurement.failures:
            measurement.write_pause = max(measurement.write_pause or 0, now - self._silent_since)
        self._open_writes -= 1
        self._silent_since = now
        self._is_stop_untested = False

    def check_recovery(self) -> Check:
        if self._measurement.is_incomplete:
            return Check(
                "fails",
                "the store lost its quorum, and no fault restored it. The benchmark started the stopped "
                f"members after {GIVE_UP_SECONDS:g} s, so the step's figures are incomplete",
            )
        if self._is_stop_untested:
            return Check(
                "not checked", "the writes had ended when a member stopped: give the step a longer duration"
            )
        return Check("holds", "writes went on after each stop of a member")


def check_delivery(watches: Iterable[tuple[array[int], set[int]]]) -> Check:
    """Takes the versions that each watch got, and those that it must have got."""
    for versions, written in watches:
        distinct = set(versions)
        if missed := written - distinct:
            return Check("fails", f"a watcher missed {len(missed):,} of {len(written):,} writes")
        if repeated := len(versions) - len(distinct):
            return Check("fails", f"a watcher got {repeated:,} events again")
        if list(versions) != sorted(versions):
            return Check("fails", "a watcher got events out of order")
    return Check("holds", "each write reached each watcher once and in order")
