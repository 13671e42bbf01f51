"""Checks whether a concurrent history could have been a sequential one.

This is the search of Wing and Gong, "Testing and Verifying Concurrent Objects" (1993), which memoizes failed
states as in Lowe, "Testing for Linearizability" (2017). Porcupine is the best-known implementation. Every
response of the store has a revision, so the search has few choices. Without revisions, it could not finish
histories of this length.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from math import inf

from msgspec import Struct


class Interval[I](Struct, frozen=True):
    """An operation that took effect at one moment between ``call`` and ``returned``, which are numbers of
    events.

    An ``optional`` one may have had no effect, because the client got no answer.
    """

    call: int
    returned: int
    what: I
    optional: bool = False


class Verdict[I](Struct, frozen=True):
    """``order`` is a sequential history that explains all operations. If there is none, it is the longest
    that explains some of them, and no operation in ``stuck`` can follow it. ``decided`` is False if the
    budget ended the search.
    """

    ok: bool
    order: tuple[I, ...]
    stuck: tuple[I, ...] = ()
    decided: bool = True


def check[I, S](
    history: Sequence[Interval[I]],
    start: S,
    step: Callable[[S, I], S | None],
    fingerprint: Callable[[S], Hashable],
    budget: int = 1_000_000,
) -> Verdict[I]:
    """``budget`` limits the calls of ``step``, which returns the state after an operation, or None if the
    operation is impossible in the given state.

    States with the same ``fingerprint`` must answer all later operations alike.
    """
    return _Search(history, step, fingerprint).run(start, budget)


class _Search[S, I]:
    """A depth-first search over the orders that real time allows.

    ``done`` is a bit mask of operations: first the answered ones in the order of their calls, then the
    optional ones in the same order. The next operation is near the lowest bit that is not set, even if an
    optional one is left out for long.
    """

    def __init__(
        self,
        history: Sequence[Interval[I]],
        step: Callable[[S, I], S | None],
        fingerprint: Callable[[S], Hashable],
    ) -> None:
        self._history = sorted(history, key=lambda each: (each.optional, each.call))
        self._step = step
        self._fingerprint = fingerprint
        self._known = sum(not each.optional for each in history)
        self._wanted = (1 << self._known) - 1

    def run(self, start: S, budget: int) -> Verdict[I]:
        path: list[int] = []
        best: list[int] = []
        done = 0
        seen: set[tuple[int, Hashable]] = {(0, self._fingerprint(start))}
        stack: list[tuple[S, Iterator[int]]] = [(start, self._candidates(0))]
        while stack and budget > 0:
            if done & self._wanted == self._wanted:
                return Verdict(True, self._operations(path))
            state, candidates = stack[-1]
            for at in candidates:
                budget -= 1
                after = self._step(state, self._history[at].what)
                if after is None:
                    continue
                place = (done | 1 << at, self._fingerprint(after))
                if place in seen:
                    continue
                seen.add(place)
                done |= 1 << at
                path.append(at)
                stack.append((after, self._candidates(done)))
                if len(path) > len(best):
                    best = path.copy()
                break
            else:
                stack.pop()
                if path:
                    done &= ~(1 << path.pop())
        done = sum(1 << at for at in best)
        return Verdict(False, self._operations(best), self._operations(self._candidates(done)), budget > 0)

    def _operations(self, positions: Sequence[int] | Iterator[int]) -> tuple[I, ...]:
        return tuple(self._history[at].what for at in positions)

    def _candidates(self, done: int) -> Iterator[int]:
        """The operations that may come next: those that were called before any other remaining operation
        returned. Answered operations come first.
        """
        history = self._history
        first = (~done & (done + 1)).bit_length() - 1
        candidates: list[int] = []
        horizon = inf
        for at in range(first, self._known):
            each = history[at]
            if each.call > horizon:
                break
            if not done >> at & 1:
                candidates.append(at)
                horizon = min(horizon, each.returned)
        for at in range(self._known, len(history)):
            if history[at].call > horizon:
                break
            if not done >> at & 1:
                candidates.append(at)
        return iter(candidates)
