"""The allocatable and the requested amount of each resource on each node.

Common resources are stored in arrays. Rare resources are stored in dictionaries, because their arrays would
be mostly empty.
"""

from collections.abc import Iterable, Mapping
from typing import Final, Protocol

import numpy as np
import numpy.typing as npt

from kube.api.helpers.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY

Ints = npt.NDArray[np.int64]

INITIAL_DENSE_RESOURCES: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)
_DENSE_FRACTION: Final = 1 / 16
"""A resource is stored in an array once more than this fraction of the nodes has it. For rarer resources, a
dictionary takes less memory.
"""


class AmountsByNode(Protocol):
    """Read access to a resource's amount by node index."""

    def __getitem__(self, row: int, /) -> int: ...


class _SparseColumn(dict[int, int]):
    def __missing__(self, row: int) -> int:
        return 0


def to_memoryview(column: Ints) -> memoryview:
    """Returns a memoryview of a NumPy array. Reading single values through the view is more than twice as fast."""
    return memoryview(column)


class ResourceColumns:
    """Stores two arrays for each resource, indexed by node: the allocatable and the requested amounts."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self.common: dict[str, tuple[Ints, Ints]] = {
            name: (np.zeros(capacity, np.int64), np.zeros(capacity, np.int64))
            for name in INITIAL_DENSE_RESOURCES
        }
        self._rare: dict[str, tuple[_SparseColumn, _SparseColumn]] = {}

    def grow(self, capacity: int) -> None:
        more = np.zeros(capacity - self._capacity, np.int64)
        self._capacity = capacity
        for name, (allocatable, requested) in self.common.items():
            self.common[name] = np.concatenate([allocatable, more]), np.concatenate([requested, more])

    def names(self) -> Iterable[str]:
        return (*self.common, *self._rare)

    def set_allocatable(self, row: int, before: Iterable[str], amounts: Mapping[str, int]) -> list[str]:
        """Sets the allocatable amounts of the node at index ``row``. ``before`` names the resources that the
        node had until now.

        Returns the resources that so many nodes now have that they should move from sparse storage to arrays.
        """
        for name in before:
            if name not in amounts:
                self._set_allocatable_amount(name, row, 0)
        for name, amount in amounts.items():
            self._set_allocatable_amount(name, row, amount)
        return [
            name for name in amounts if len(self._rare.get(name, ((),))[0]) > self._capacity * _DENSE_FRACTION
        ]

    def _set_allocatable_amount(self, name: str, row: int, amount: int) -> None:
        pair = self.common.get(name)
        if pair is not None:
            pair[0][row] = amount
        elif amount:
            self._get_or_create_sparse_columns(name)[0][row] = amount
        else:
            self._get_or_create_sparse_columns(name)[0].pop(row, None)

    def add_requested(self, name: str, row: int, amount: int) -> None:
        """Adds to the requested amount of a resource on the node at index ``row``. ``amount`` is negative
        when a pod is removed.
        """
        pair = self.common.get(name)
        if pair is not None:
            pair[1][row] += amount
            return
        requested = self._get_or_create_sparse_columns(name)[1]
        requested[row] += amount
        if not requested[row]:
            del requested[row]

    def _get_or_create_sparse_columns(self, name: str) -> tuple[_SparseColumn, _SparseColumn]:
        pair = self._rare.get(name)
        if pair is None:
            pair = self._rare[name] = _SparseColumn(), _SparseColumn()
        return pair

    def ensure_dense_columns(self, name: str) -> bool:
        """Moves a resource's per-node amounts from dicts to NumPy arrays. Returns False if they are in arrays
        already. The move invalidates earlier results of ``allocatable_and_requested_views``.
        """
        if name in self.common:
            return False
        self.common[name] = self.amounts_for_nodes(name, slice(0, self._capacity))
        self._rare.pop(name, None)
        return True

    def drop_unused_resources(self, names: Iterable[str]) -> None:
        """Drops each named resource that no node has any more. This invalidates the views that
        ``allocatable_and_requested_views`` returned for it.
        """
        for name in names:
            pair = self._rare.get(name)
            if pair is not None and not any(pair):
                del self._rare[name]

    def allocatable_and_requested_views(self, name: str) -> tuple[AmountsByNode, AmountsByNode]:
        """Returns live views of a resource's allocatable and requested amounts. The views become invalid if
        the arrays grow, if the resource's storage changes from sparse to dense, or if the resource is
        dropped.
        """
        pair = self.common.get(name)
        return (
            self._get_or_create_sparse_columns(name)
            if pair is None
            else (to_memoryview(pair[0]), to_memoryview(pair[1]))
        )

    def amounts_for_nodes(self, name: str, rows: slice | Ints) -> tuple[Ints, Ints]:
        pair = self.common.get(name)
        if pair is not None:
            return pair[0][rows], pair[1][rows]
        allocatable, requested = self._rare.get(name, (_SparseColumn(), _SparseColumn()))
        return self._sparse_to_dense_column(allocatable)[rows], self._sparse_to_dense_column(requested)[rows]

    def _sparse_to_dense_column(self, few: Mapping[int, int]) -> Ints:
        column = np.zeros(self._capacity, np.int64)
        for row, amount in few.items():
            column[row] = amount
        return column
