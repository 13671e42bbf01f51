"""Locks that wait on virtual time. Conditions, events, semaphores, queues and futures are all built on them."""

import _thread
import gc
import queue
import sys
import threading
from typing import Any, Final
from weakref import WeakSet

from kube.simulation.patches.loop import PatchedLoop
from kube.simulation.patches.references import find_references
from kube.simulation.scope import SCOPE, is_user_code

_REAL_TYPES: Final = frozenset((_thread.LockType, type(_thread.RLock())))
_IGNORED: Final[WeakSet[Any]] = WeakSet()
"""The real locks that are inside a ``Lock``, or in no variable that could be changed."""


def _is_called_by_application(loop: PatchedLoop) -> bool:
    """A shared library takes some locks only in the first run, so a switch there would break replays."""
    frame = sys._getframe(1)  # noqa: SLF001  # a documented function
    frame = frame.f_back or frame
    if frame.f_code is threading.Condition.wait.__code__:  # it is about to wait anyway
        return False
    while frame.f_back and frame.f_globals.get("__name__") in ("threading", "queue", "contextlib"):
        frame = frame.f_back
    own = loop.get_state().modules
    return is_user_code(frame.f_code) or (own is not None and frame.f_globals.get("__name__") in own.names)


class Lock:
    """Wraps a real lock or RLock, so it stays valid in other threads and after the run."""

    __slots__ = ("__weakref__", "_real", "release")

    def __init__(self, real: Any) -> None:
        self._real = real
        self.release = real.release

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        real, loop = self._real, SCOPE.loop
        if loop is None or not blocking:
            return bool(real.acquire(blocking, timeout))
        if SCOPE.thread is not None and _is_called_by_application(loop):
            loop.offer_switch()
        while not real.acquire(False):
            if not loop.wait_until(lambda: not real.locked(), None if timeout < 0 else timeout):
                return False
        return True

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()

    def _acquire_restore(self, state: tuple[int, int] | None) -> None:
        """Is called by a Condition after its wait. An RLock's state begins with its depth."""
        for _ in range(state[0] if state else 1):
            self.acquire()

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_real"), name)


def create_lock(real: Any) -> Lock:
    lock = real()
    _IGNORED.add(lock)
    return Lock(lock)


def create_simple_queue(_: Any) -> Any:
    return vars(queue)["_PySimpleQueue"]()


class EarlierLocks:
    """Wraps the locks from before the run, such as a module's global one.

    Finding a lock's variables is slow. It is needed only for a lock that is held while other code gets to run.
    """

    def __init__(self, loop: PatchedLoop) -> None:
        self._cleanup = loop.cleanup
        self._locks: set[Any] | None = None

    def wrap_held_locks(self) -> None:
        if self._locks is None:
            found = gc.get_referrers(*_REAL_TYPES)
            self._locks = {each for each in found if type(each) in _REAL_TYPES and each not in _IGNORED}
            del found
        if held := {each for each in self._locks if each.locked()}:
            self._locks -= held
            references = find_references(held)
            for real in held:
                wrapper = Lock(real)
                own = [reference for target, reference in references if target == id(real)]
                for reference in own:
                    reference.replace(real, wrapper)
                    self._cleanup.callback(reference.replace, wrapper, real)
                if not own:
                    _IGNORED.add(real)
