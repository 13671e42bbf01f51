"""The metrics of one cluster: plain numbers, which a scrape reads in Prometheus' text format.

Code on a hot path keeps a child (`family.child("pods", "create")`) and calls `inc`, `set` or `observe` on it.
That is an addition without a lock, because a cluster runs in one loop.
"""

from bisect import bisect_left
from collections import Counter as Tally
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final, Generic, TypeVar

from kube.base.logging import get_logger

DEFAULT_BUCKETS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""Prometheus' default, in seconds."""

MOST_RECENT: Final = 1000

MAX_FAMILY_BYTES: Final = 8 << 20
"""The limit for the children of one metric. Users choose many label values, such as the names of their webhooks."""
_CHILD_BYTES: Final = 512
"""About the memory of a histogram without its label values."""

_ESCAPES: Final = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})

Labels = tuple[str, ...]
Sample = tuple[Labels, float] | tuple[Labels, float, float]
"""Label values, a value, and when it was measured in Unix time if that was not just now."""
Reading = Iterable[Sample]


class Counter:
    """A number that grows."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0.0

    def inc(self, amount: float = 1) -> None:
        self.value += amount


class Gauge:
    """A number that goes up and down."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0.0

    def set(self, value: float) -> None:
        self.value = value

    def inc(self, amount: float = 1) -> None:
        self.value += amount

    def dec(self, amount: float = 1) -> None:
        self.value -= amount


class Reader(Gauge):
    """A gauge whose value is computed at each scrape."""

    __slots__ = ("_read",)

    def __init__(self, read: Callable[[], float]) -> None:
        self._read = read

    @property
    def value(self) -> float:  # type: ignore[override]  # computed where the others store
        return self._read()


class Histogram:
    """Counts observations by upper bounds. The last count is for values above all bounds.

    ``recent`` is for code that observes several values for each request, because appending one to a list takes a fifth of
    the time. That code calls ``Metrics.settle`` after at most ``MOST_RECENT`` requests.
    """

    __slots__ = ("bounds", "counts", "recent", "total")

    def __init__(self, bounds: Sequence[float]) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.recent: list[float] = []
        self.total = 0.0

    def observe(self, value: float) -> None:
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value

    def observe_all(self, values: Sequence[float]) -> None:
        """Count values that are not negative."""
        total, first = sum(values), self.bounds[0]
        if total <= first or max(values, default=0.0) <= first:  # often, and much faster
            self.counts[0] += len(values)
        else:
            for index, number in Tally(map(partial(bisect_left, self.bounds), values)).items():
                self.counts[index] += number
        self.total += total

    def settle(self) -> None:
        """Count the recent values."""
        self.observe_all(self.recent)
        self.recent.clear()

    @property
    def count(self) -> int:
        self.settle()
        return sum(self.counts)

    def cumulative(self) -> list[tuple[str, float]]:
        """For each upper bound, as Prometheus writes it, the number of observations up to it."""
        self.settle()
        pairs: list[tuple[str, float]] = []
        below = 0
        for bound, count in zip((*self.bounds, float("inf")), self.counts, strict=True):
            below += count
            pairs.append(("+Inf" if bound == float("inf") else f"{bound:g}", below))
        return pairs


C = TypeVar("C", Counter, Gauge, Histogram)


class Family(Generic[C]):
    """The children of one metric, by label values."""

    __slots__ = ("_bytes", "_children", "_has_warned", "_make", "help", "kind", "labels", "name")

    def __init__(self, name: str, help_: str, labels: Labels, kind: str, make: Callable[[], C]) -> None:
        self.name = name
        self.help = help_
        self.labels = labels
        self.kind = kind
        self._make: Callable[[], C] = make
        self._children: dict[Labels, C] = {}
        self._bytes = 0
        self._has_warned = False

    def child(self, *values: str) -> C:
        """The child with these label values, which the first call creates. Keep it on a hot path.

        If the family is full, the child works but is not exported.
        """
        child = self._children.get(values)
        if child is None:
            if len(values) != len(self.labels):
                raise ValueError(f"{self.name} has the labels {self.labels}, not values {values}")
            child = self._make()
            self._add(values, child)
        return child

    def _add(self, values: Labels, child: C) -> None:
        if self._bytes + _weight(values) <= MAX_FAMILY_BYTES:
            self._children[values] = child
            self._bytes += _weight(values)
        elif not self._has_warned:
            self._has_warned = True
            get_logger(__name__).warning(
                "a metric has too many series, and leaves new ones out", metric=self.name
            )

    def read_from(self: "Family[Gauge]", read: Callable[[], float], *values: str) -> None:
        """Compute the value of the child with these label values at each scrape. The child keeps `read` alive
        until `remove`.
        """
        self.remove(*values)
        self._add(values, Reader(read))

    def remove(self, *values: str) -> None:
        """Remove a child whose subject no longer exists. Unknown ones are ignored."""
        if self._children.pop(values, None) is not None:
            self._bytes -= _weight(values)

    @property
    def is_used(self) -> bool:
        return bool(self._children)

    def children(self) -> Iterator[tuple[Labels, C]]:
        yield from self._children.items()


def _weight(values: Labels) -> int:
    return _CHILD_BYTES + sum(map(len, values))


class Metrics:
    """All metrics of one cluster. Two calls with the same name return the same family."""

    def __init__(self) -> None:
        self._families: dict[str, Family[Any]] = {}
        self._readings: dict[str, tuple[str, str, Labels, Callable[[], Reading]]] = {}
        self._collectors: dict[str, Callable[[], None]] = {}
        self._forgetters: dict[str, Callable[[], None]] = {}

    def counter(self, name: str, help_: str, labels: Sequence[str] = ()) -> Family[Counter]:
        """`name` ends in `_total`, as upstream's do."""
        return self._family(Family(name, help_, tuple(labels), "counter", Counter))

    def gauge(self, name: str, help_: str, labels: Sequence[str] = ()) -> Family[Gauge]:
        return self._family(Family(name, help_, tuple(labels), "gauge", Gauge))

    def histogram(
        self, name: str, help_: str, labels: Sequence[str] = (), buckets: Sequence[float] = DEFAULT_BUCKETS
    ) -> Family[Histogram]:
        """`buckets` are the upper bounds in ascending order; +Inf is added."""
        bounds = tuple(buckets)
        if list(bounds) != sorted(bounds):
            raise ValueError(f"{name}: bounds must ascend, not {bounds}")
        return self._family(Family(name, help_, tuple(labels), "histogram", lambda: Histogram(bounds)))

    def reading(
        self,
        name: str,
        help_: str,
        read: Callable[[], Reading],
        *,
        labels: Sequence[str] = (),
        kind: str = "gauge",
    ) -> None:
        """A counter or gauge whose values are computed at each scrape.

        This is for numbers that exist anyway. Another call with the same name replaces it.
        """
        if kind not in ("counter", "gauge"):
            raise ValueError(f"{name}: a reading is a counter or a gauge, not a {kind}")
        if name in self._families:
            raise ValueError(f"the metric {name} is already registered")
        self._readings[name] = (kind, help_, tuple(labels), read)

    def collect(self, name: str, add: Callable[[], None]) -> None:
        """Call ``add`` before recent values are counted. It adds values that are derived on demand. Another call with
        the same name replaces it.
        """
        if name in self._collectors:
            self._collectors[name]()
        self._collectors[name] = add

    def forget(self, **labels: str) -> None:
        """Remove the children with these label values from all metrics, because their subject no longer exists."""
        for family in self._families.values():
            if labels.keys() <= set(family.labels):
                wanted = [(family.labels.index(name), value) for name, value in labels.items()]
                for values, _ in tuple(family.children()):
                    if all(values[at] == value for at, value in wanted):
                        family.remove(*values)
        for drop in self._forgetters.values():
            drop()

    def on_forget(self, name: str, drop: Callable[[], None]) -> None:
        """``forget`` calls ``drop``, so that code which keeps children asks for them again. Another call with the same
        name replaces it.
        """
        self._forgetters[name] = drop

    def settle(self) -> None:
        for add in self._collectors.values():
            add()
        for family in self._families.values():
            if family.kind == "histogram":
                for _, child in family.children():
                    child.settle()

    def render(self) -> bytes:
        """Prometheus' text format, version 0.0.4. Metrics without values are left out."""
        self.settle()
        lines: list[str] = []
        for family in self._families.values():
            if not family.is_used:
                continue
            lines += _head(family.name, family.kind, family.help)
            for values, child in family.children():
                labels = _pairs(family.labels, values)
                if isinstance(child, Histogram):
                    lines += [
                        _sample(f"{family.name}_bucket", [*labels, f'le="{bound}"'], count)
                        for bound, count in child.cumulative()
                    ]
                    lines.append(_sample(f"{family.name}_count", labels, child.count))
                    lines.append(_sample(f"{family.name}_sum", labels, child.total))
                else:
                    lines.append(_sample(family.name, labels, child.value))
        for name, (kind, help_, names, read) in self._readings.items():
            samples = [_sample(name, _pairs(names, values), *measured) for values, *measured in read()]
            if samples:
                lines += (*_head(name, kind, help_), *samples)
        return "".join(lines).encode()

    def _family(self, family: Family[C]) -> Family[C]:
        known = self._families.setdefault(family.name, family)
        if (known.kind, known.labels) != (family.kind, family.labels) or family.name in self._readings:
            raise ValueError(f"{family.name} is a {known.kind} with labels {known.labels} already")
        return known


def _head(name: str, kind: str, help_: str) -> tuple[str, str]:
    text = help_.replace("\\", r"\\").replace("\n", r"\n")
    return f"# HELP {name} {text}\n", f"# TYPE {name} {kind}\n"


def _pairs(names: Labels, values: Labels) -> list[str]:
    return [
        f'{name}="{value.translate(_ESCAPES)}"' for name, value in sorted(zip(names, values, strict=True))
    ]


def _sample(name: str, labels: list[str], value: float, at: float | None = None) -> str:
    time = "" if at is None else f" {round(at * 1000)}"
    return (
        f"{name}{{{','.join(labels)}}} {float(value)}{time}\n" if labels else f"{name} {float(value)}{time}\n"
    )
