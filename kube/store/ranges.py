"""Implements ``KV.range`` by converting its keyword arguments to a ``Range`` struct."""

from abc import ABC, abstractmethod
from collections.abc import Coroutine
from typing import Any

from kube.store.kv import Range, RangeResult, SortOrder, SortTarget


class RangeReader(ABC):
    @abstractmethod
    def read(self, request: Range, *, serializable: bool = False) -> Coroutine[Any, Any, RangeResult]:
        """Executes a range request. This is ``KV.range`` with the arguments packed into ``request``."""

    def range(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        revision: int = 0,
        limit: int = 0,
        keys_only: bool = False,
        count_only: bool = False,
        serializable: bool = False,
        sort_order: SortOrder = SortOrder.NONE,
        sort_target: SortTarget = SortTarget.KEY,
        min_mod_revision: int = 0,
        max_mod_revision: int = 0,
        min_create_revision: int = 0,
        max_create_revision: int = 0,
    ) -> Coroutine[Any, Any, RangeResult]:
        request = Range(
            key,
            range_end,
            revision,
            limit,
            keys_only,
            count_only,
            sort_order,
            sort_target,
            min_mod_revision,
            max_mod_revision,
            min_create_revision,
            max_create_revision,
        )
        return self.read(request, serializable=serializable)
