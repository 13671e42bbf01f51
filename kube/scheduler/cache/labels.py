"""Node labels as arrays. A label key gets an array once a pod's selector uses it."""

from collections.abc import Mapping

import numpy as np
import numpy.typing as npt

Codes = npt.NDArray[np.int64]


class LabelColumn:
    """The values of one label key on all nodes, stored as integer codes.
    - ``values[code]`` is a label value. Code 0 means that the label is missing.
    - ``codes[node]`` is the node's code.
    - ``sizes[code]`` is the number of nodes with that code (not valid for code 0).
    """

    def __init__(self, capacity: int) -> None:
        self.codes: Codes = np.zeros(capacity, np.int64)
        self.values: list[str | None] = [None]
        self.index: dict[str | None, int] = {None: 0}
        self.sizes = [0]
        self._free: list[int] = []
        """The codes that no node has any more. Their value is None until they are reused."""

    def put(self, row: int, value: str | None) -> None:
        code = self.index.get(value)
        if code is None:
            if not self._free:
                self._free.append(len(self.values))
                self.values.append(None)
                self.sizes.append(0)
            code = self.index[value] = self._free.pop()
            self.values[code] = value
        old = self.codes.item(row)
        self.sizes[old] -= 1
        self.sizes[code] += 1
        self.codes[row] = code
        if old and not self.sizes[old]:
            del self.index[self.values[old]]
            self.values[old] = None
            self._free.append(old)


class LabelColumns:
    """The labels of all nodes. Labels are stored in dictionaries, and a NumPy column is built for a label key
    when it is first queried.
    """

    def __init__(self) -> None:
        self._columns: dict[str, LabelColumn] = {}
        self._by_key: dict[str, dict[int, str]] = {}
        self._capacity = 64

    def update_node(self, row: int, old: Mapping[str, str], new: Mapping[str, str]) -> None:
        for key in old:
            if key not in new:
                del self._by_key[key][row]
                self._update_column(key, row, None)
                if not self._by_key[key]:
                    del self._by_key[key]
                    self._columns.pop(key, None)
        for key, value in new.items():
            if old.get(key) != value:
                self._by_key.setdefault(key, {})[row] = value
                self._update_column(key, row, value)

    def _update_column(self, key: str, row: int, value: str | None) -> None:
        column = self._columns.get(key)
        if column is not None:
            column.put(row, value)

    def grow(self, capacity: int) -> None:
        self._capacity = capacity
        for column in self._columns.values():
            missing = capacity - len(column.codes)
            column.codes = np.concatenate([column.codes, np.zeros(missing, np.int64)])

    def labels_on_node(self, row: int) -> dict[str, str]:
        """Returns the labels of the node at index ``row``. This is slow, because it scans every label key."""
        return {key: rows[row] for key, rows in self._by_key.items() if row in rows}

    def column(self, key: str) -> LabelColumn:
        column = self._columns.get(key)
        if column is None:
            column = self._columns[key] = LabelColumn(self._capacity)
            for row, value in self._by_key.get(key, {}).items():
                column.put(row, value)
        return column
