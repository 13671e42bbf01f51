"""Limits for functions whose result or running time can be far larger than their arguments.

Upstream charges the cost of a call only after it returns. That is too late for a call such as
`text.replace('', text)`, whose result is quadratic in size.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.cel.errors import CostExceeded

_MAX_STEPS: Final = 10_000_000


def enforce_work_limit(steps: int) -> None:
    """Raises CostExceeded if an operation would take too many ``steps``. A step is one character of output,
    or 100 ns of work.
    """
    if steps > _MAX_STEPS:
        raise CostExceeded("operation cancelled: actual cost limit exceeded")


def count_nested_elements(value: Any, known: dict[int, int] | None = None) -> int:
    """Counts the elements of a list or map recursively. A list that appears several times is counted each time,
    and so are every ten characters of a string.
    """
    if isinstance(value, (str, bytes)):
        return 1 + len(value) // 10
    if not isinstance(value, (Mapping, Sequence)):
        return 1
    known = {} if known is None else known
    if id(value) not in known:
        inner = value.values() if isinstance(value, Mapping) else value
        known[id(value)] = 1 + sum(count_nested_elements(part, known) for part in inner)
    return known[id(value)]
