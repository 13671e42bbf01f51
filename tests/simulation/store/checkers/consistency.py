"""Checks that a history is strictly serializable, and that reads of old revisions and of slow members are
right.
"""

from msgspec import Struct
from msgspec.structs import replace

from kube.store.errors import (
    CompactedError,
    FutureRevisionError,
    KeyNotFoundError,
    LeaseExistsError,
    LeaseNotFoundError,
    StoreError,
)
from kube.store.kv import Put, Range, RangeResult
from kube.store.requests import LeaseRevokeRequest, OptimisticPut
from tests.simulation.store.checkers import linearizability
from tests.simulation.store.checkers.linearizability import Interval
from tests.simulation.store.checkers.model import State, check_revision, read, same_answer, step
from tests.simulation.store.checkers.replay import Replay
from tests.simulation.store.checkers.violation import ViolationError
from tests.simulation.store.history import NEVER, History, KeepAlive, Operation, TimeToLive

EARNED = (CompactedError, FutureRevisionError, KeyNotFoundError, LeaseExistsError, LeaseNotFoundError)
"""Errors that the key space itself gives. After any other error, the request was not carried out, or may not
have been.
"""


BUDGET = 50_000
"""The limit of the search's steps. A correct history takes a few steps for each operation."""


class AnyOutcome(Struct, frozen=True):
    """The client got no answer."""


class Input(Struct, frozen=True):
    """A request and its answer: a result, an error of ``EARNED``, or AnyOutcome. ``client`` is -1 for the
    store's own requests.

    ``changes`` has the possible values of ``State.changes`` after the request, according to the log. There
    may be several, because equal requests of different clients look the same there. With them, the search skips
    many orders that only the end of the history would refute.
    """

    client: int
    request: object
    answer: object
    changes: tuple[int, ...]


def check_history(history: History, replay: Replay) -> int:
    """Returns the number of operations in the history's order. Raises ViolationError."""
    intervals = _intervals(history, replay)
    verdict = linearizability.check(intervals, State(), _next, State.fingerprint, budget=BUDGET)
    if not verdict.ok:
        stuck = "; ".join(
            f"client {each.client}: {each.request} -> {_words(each.answer)}" for each in verdict.stuck[:8]
        )
        raise ViolationError(
            "strict serializability",
            f"{len(verdict.order)} of {len(intervals)} operations explained, none of these can follow: {stuck}",
        )
    _check_refusals(history, replay)
    for operation in history.operations:
        if operation.answered and isinstance(operation.request, Range):
            _check_past(operation, operation.request, replay)
    return len(intervals)


def _words(answer: object) -> str:
    return f"{type(answer).__name__}{vars(answer)}" if isinstance(answer, StoreError) else repr(answer)


# ---- the order of the operations


def _intervals(history: History, replay: Replay) -> list[Interval[Input]]:
    log = _Log(replay)
    intervals: list[Interval[Input]] = []
    for operation in history.operations:
        request = operation.request
        if operation.serializable or isinstance(request, (KeepAlive, TimeToLive)):
            continue
        changes = log.changes(request)
        if operation.answered or isinstance(operation.error, EARNED):
            answer = operation.result if operation.answered else operation.error
            what = Input(operation.client, request, answer, changes)
            intervals.append(Interval(operation.call, operation.returned, what))
        elif operation.unknown and changes:
            what = Input(operation.client, request, AnyOutcome(), changes)
            intervals.append(Interval(operation.call, NEVER, what, optional=True))
    intervals.extend(log.expiries())
    return intervals


class _Log:
    """The moments when requests took effect, according to the log."""

    def __init__(self, replay: Replay) -> None:
        self._replay = replay
        self._effects: dict[str, list[int]] = {}
        for index in range(1, replay.index + 1):
            state = replay.states[index]
            if state is not replay.states[index - 1]:
                self._effects.setdefault(repr(replay.requests[index]), []).append(state.changes)

    def changes(self, request: object) -> tuple[int, ...]:
        """Empty if the request never changed anything."""
        if isinstance(request, Range):
            return ()
        return tuple(self._effects.get(repr(request), ()))

    def expiries(self) -> list[Interval[Input]]:
        """The store's own requests: those that revoke expired leases.

        The result also has the revocations by clients. That does no harm, because a lease can be revoked only
        once.
        """
        replay = self._replay
        return [
            Interval(0, NEVER, Input(-1, request, AnyOutcome(), (state.changes,)), optional=True)
            for request, answer, state in zip(replay.requests, replay.answers, replay.states, strict=True)
            if isinstance(request, LeaseRevokeRequest) and not isinstance(answer, StoreError)
        ]


def _next(state: State, what: Input) -> State | None:
    request, answer = what.request, what.answer
    if isinstance(request, Range) and request.revision:
        return state if _may_read(state, request, answer) else None
    unknown = isinstance(answer, AnyOutcome)
    if unknown and state.changes + 1 not in what.changes:
        return None
    expected, after, _ = step(state, request)
    if after is not state and after.changes not in what.changes:
        return None
    return after if unknown or same_answer(expected, answer) else None


def _may_read(state: State, request: Range, answer: object) -> bool:
    """Whether a read of an old revision was possible at this moment. ``_check_past`` checks its result."""
    try:
        check_revision(state, request.revision)
    except StoreError as error:
        return same_answer(error, answer)
    return isinstance(answer, RangeResult) and answer.revision == state.revision


# ---- old reads, and refusals


def _check_past(operation: Operation, request: Range, replay: Replay) -> None:
    """A read of an old revision must return its content. A read that may be stale must return the content of
    some revision.
    """
    result = operation.result
    assert isinstance(result, RangeResult)
    if not operation.serializable and not request.revision:
        return
    try:
        state = replay.at(request.revision or result.revision)
    except KeyError:
        raise ViolationError("reads see committed data only", f"{request} -> {result}") from None
    expected = read(state, replace(request, revision=0), now=result.revision)
    if expected != result:
        raise ViolationError(
            "a read returns the content of its revision", f"{request}: {result}, not {expected}"
        )


def _check_refusals(history: History, replay: Replay) -> None:
    """A write that was definitely refused must not be in the log, and no value may be there twice."""
    writes = (Put, OptimisticPut)
    written: dict[bytes, None] = {}
    for request in replay.requests:
        if isinstance(request, writes) and request.value:
            if request.value in written:
                raise ViolationError("a request takes effect at most once", f"{request} is in the log twice")
            written[request.value] = None
    for operation in history.operations:
        request, error = operation.request, operation.error
        if error is None or error.maybe_applied or isinstance(error, EARNED):
            continue
        if isinstance(request, writes) and request.value in written:
            raise ViolationError(
                "a refused request has no effect", f"{request} took effect, but was refused: {error}"
            )
