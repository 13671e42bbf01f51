"""The versions of objects that a component has received, and on which it may therefore act."""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from math import inf
from typing import Any


class KnownVersions:
    """The versions of objects of some kinds, by uid, with the times at which the component received them.

    ``since`` returns when the component made the oldest decision that it may still be carrying out.
    """

    def __init__(self, kinds: Iterable[type], since: Callable[[], float]) -> None:
        self._kinds = frozenset(kinds)
        self._since = since
        self._versions: dict[str, deque[tuple[float, Any]]] = {}

    def add(self, obj: Any, *, answered: bool = False) -> None:
        """``answered``: the object came as the answer to a request. Caches get that version later, and until
        then the component acts on the previous one.
        """
        if type(obj) in self._kinds:
            versions = self._versions.setdefault(obj.metadata.uid, deque())
            versions.append((inf if answered else asyncio.get_running_loop().time(), obj))
            self._forget(versions)

    def of(self, uid: str) -> list[Any]:
        """The versions on which a request of this moment may be based, in the order of their arrival."""
        versions = self._versions.get(uid)
        if versions is None:
            return []
        self._forget(versions)
        return [obj for _, obj in versions]

    def _forget(self, versions: deque[tuple[float, Any]]) -> None:
        """Forget every version that the caches had replaced when the oldest current decision was made."""
        since = self._since()
        last = max((at for at, (heard, _) in enumerate(versions) if heard < since), default=0)
        for _ in range(last):
            versions.popleft()
