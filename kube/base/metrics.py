"""A cluster's metrics, stored as plain numbers and rendered in the Prometheus text format.

Hot paths should keep the result of `get_or_create_series` and call `inc`, `set` or `observe` on it. These
need no lock, because a cluster runs in one event loop.
"""

from bisect import bisect_left
from collections import Counter as Tally
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from kube.base.logging import get_logger

DEFAULT_BUCKETS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
"""Prometheus' default histogram buckets, in seconds."""

MAX_BUFFERED_OBSERVATIONS: Final = 1000

MAX_FAMILY_BYTES: Final = 8 << 20
"""The memory limit for all series of one metric. It is needed because users control many label values, such
as webhook names.
"""
_BYTES_PER_SERIES: Final = 512
"""The approximate memory size of one histogram series, excluding its label values."""

_ESCAPES: Final = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})

Labels = tuple[str, ...]
Sample = tuple[Labels, float] | tuple[Labels, float, float]
"""Label values, a value, and optionally the Unix time of the measurement."""
Reading = Iterable[Sample]


class Counter:
    """A monotonically increasing metric."""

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


class CallbackGauge(Gauge):
    """A gauge whose value is computed at each scrape."""

    __slots__ = ("_read",)

    def __init__(self, read: Callable[[], float]) -> None:
        self._read = read

    @property
    def value(self) -> float:  # type: ignore[override]  # a property instead of an attribute
        return self._read()


class Histogram:
    """Counts observations in buckets by upper bound. The last bucket holds values above all bounds.

    Hot paths can append values to ``recent`` instead of calling ``observe``, which is five times slower. They
    must then call ``Metrics.settle`` at least once per ``MAX_BUFFERED_OBSERVATIONS`` requests.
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
        """Observes a batch of non-negative values."""
        total, first = sum(values), self.bounds[0]
        # Fast path: all values are in the first bucket.
        if total <= first or max(values, default=0.0) <= first:
            self.counts[0] += len(values)
        else:
            for index, number in Tally(map(partial(bisect_left, self.bounds), values)).items():
                self.counts[index] += number
        self.total += total

    def flush(self) -> None:
        """Counts the buffered observations in the histogram's buckets, and empties the buffer."""
        self.observe_all(self.recent)
        self.recent.clear()

    @property
    def count(self) -> int:
        self.flush()
        return sum(self.counts)

    def cumulative_buckets(self) -> list[tuple[str, float]]:
        """Returns (``le`` label, cumulative count) for each bucket."""
        self.flush()
        pairs: list[tuple[str, float]] = []
        below = 0
        for bound, count in zip((*self.bounds, float("inf")), self.counts, strict=True):
            below += count
            pairs.append(("+Inf" if bound == float("inf") else f"{bound:g}", below))
        return pairs


class MetricFamily[C: (Counter, Gauge, Histogram)]:
    """A metric with one time series per combination of label values."""

    __slots__ = ("_bytes", "_children", "_has_warned", "_indexes", "_make", "help", "kind", "labels", "name")

    def __init__(self, name: str, help_: str, labels: Labels, kind: str, make: Callable[[], C]) -> None:
        self.name = name
        self.help = help_
        self.labels = labels
        self.kind = kind
        self._make: Callable[[], C] = make
        self._children: dict[Labels, C] = {}
        self._indexes: dict[tuple[int, ...], dict[Labels, set[Labels]]] = {}
        """The series by their values at these label positions. ``remove_matching`` adds an index at first use."""
        self._bytes = 0
        self._has_warned = False

    def get_or_create_series(self, *values: str) -> C:
        """Returns the series with these label values, creating it if needed. Hot paths should keep the
        result.

        If the metric has reached ``MAX_FAMILY_BYTES``, a new series can be used but is not exported.
        """
        child = self._children.get(values)
        if child is None:
            if len(values) != len(self.labels):
                raise ValueError(f"{self.name} has the labels {self.labels}, not values {values}")
            child = self._make()
            self._add_series_within_limit(values, child)
        return child

    def _add_series_within_limit(self, values: Labels, child: C) -> None:
        if (total := self._bytes + _series_size(values)) <= MAX_FAMILY_BYTES:
            self._children[values] = child
            self._bytes = total
            for positions, index in self._indexes.items():
                index.setdefault(_select_labels(values, positions), set()).add(values)
        elif not self._has_warned:
            self._has_warned = True
            get_logger(__name__).warning(
                "a metric has too many series, so new series are dropped", metric=self.name
            )

    def add_callback_series(self: MetricFamily[Gauge], read: Callable[[], float], *values: str) -> None:
        """Adds a series whose value is computed by `read` at each scrape. `read` stays referenced until
        `remove` is called.
        """
        self.remove(*values)
        self._add_series_within_limit(values, CallbackGauge(read))

    def remove(self, *values: str) -> None:
        """Removes the series with these label values, if it exists."""
        if self._children.pop(values, None) is not None:
            self._bytes -= _series_size(values)
            for positions, index in self._indexes.items():
                key = _select_labels(values, positions)
                index[key].remove(values)
                if not index[key]:
                    del index[key]

    def remove_matching(self, labels: dict[str, str]) -> None:
        """Removes all series that have these values for some of their labels."""
        positions = tuple(map(self.labels.index, labels))
        if positions not in self._indexes:
            index = self._indexes[positions] = {}
            for values in self._children:
                index.setdefault(_select_labels(values, positions), set()).add(values)
        for values in tuple(self._indexes[positions].get(tuple(labels.values()), ())):
            self.remove(*values)

    @property
    def has_series(self) -> bool:
        return bool(self._children)

    def children(self) -> Iterator[tuple[Labels, C]]:
        yield from self._children.items()


def _select_labels(values: Labels, positions: tuple[int, ...]) -> Labels:
    return tuple(values[at] for at in positions)


def _series_size(values: Labels) -> int:
    return _BYTES_PER_SERIES + sum(map(len, values))


class Metrics:
    """The metrics registry of one cluster. Registering the same name twice returns the same family."""

    def __init__(self) -> None:
        self._families: dict[str, MetricFamily[Any]] = {}
        self._readings: dict[str, tuple[str, str, Labels, Callable[[], Reading]]] = {}
        self._collectors: dict[str, Callable[[], None]] = {}
        self._forgetters: dict[str, Callable[[], None]] = {}

    def counter(self, name: str, help_: str, labels: Sequence[str] = ()) -> MetricFamily[Counter]:
        """Registers a counter. By upstream convention, `name` ends in `_total`."""
        return self._register_family(MetricFamily(name, help_, tuple(labels), "counter", Counter))

    def gauge(self, name: str, help_: str, labels: Sequence[str] = ()) -> MetricFamily[Gauge]:
        return self._register_family(MetricFamily(name, help_, tuple(labels), "gauge", Gauge))

    def histogram(
        self, name: str, help_: str, labels: Sequence[str] = (), buckets: Sequence[float] = DEFAULT_BUCKETS
    ) -> MetricFamily[Histogram]:
        """Registers a histogram. `buckets` are the upper bounds in ascending order, and +Inf is added."""
        bounds = tuple(buckets)
        if list(bounds) != sorted(bounds):
            raise ValueError(f"{name}: bounds must ascend, not {bounds}")
        return self._register_family(
            MetricFamily(name, help_, tuple(labels), "histogram", lambda: Histogram(bounds))
        )

    def register_callback(
        self,
        name: str,
        help_: str,
        read: Callable[[], Reading],
        *,
        labels: Sequence[str] = (),
        kind: str = "gauge",
    ) -> None:
        """Registers a counter or gauge whose values are computed by ``read`` at each scrape.

        Use this for numbers that are already tracked elsewhere. Registering the same name again replaces the
        metric.
        """
        if kind not in ("counter", "gauge"):
            raise ValueError(f"{name}: a reading is a counter or a gauge, not a {kind}")
        if name in self._families:
            raise ValueError(f"the metric {name} is already registered")
        self._readings[name] = (kind, help_, tuple(labels), read)

    def collect(self, name: str, add: Callable[[], None]) -> None:
        """Registers ``add``, a callback that brings metrics up to date before they are flushed or scraped. It
        replaces any callback with the same name.
        """
        if name in self._collectors:
            self._collectors[name]()
        self._collectors[name] = add

    def remove_series(self, **labels: str) -> None:
        """Removes the series with these label values from all metrics."""
        for family in self._families.values():
            if labels.keys() <= set(family.labels):
                family.remove_matching(labels)
        for drop in self._forgetters.values():
            drop()

    def on_series_removed(self, name: str, drop: Callable[[], None]) -> None:
        """Registers the callback ``drop`` to run whenever ``remove_series`` is called, so that the caller can
        discard its cached series. It replaces an earlier callback with the same name.
        """
        self._forgetters[name] = drop

    def settle(self) -> None:
        for add in self._collectors.values():
            add()
        for family in self._families.values():
            if family.kind == "histogram":
                for _, child in family.children():
                    child.flush()

    def render(self, *, skip_prefix: str = "", **common: str) -> bytes:
        """Renders the Prometheus text format, version 0.0.4. Metrics without values are omitted, and so are those
        whose name starts with ``skip_prefix``.

        ``common`` are labels for every series. A series that has such a label itself keeps its own value.
        """
        self.settle()
        lines: list[str] = []
        for family in self._families.values():
            if not family.has_series or (skip_prefix and family.name.startswith(skip_prefix)):
                continue
            lines += _format_header(family.name, family.kind, family.help)
            for values, child in family.children():
                labels = _format_labels(family.labels, values, common)
                if isinstance(child, Histogram):
                    lines += [
                        _format_sample(f"{family.name}_bucket", [*labels, f'le="{bound}"'], count)
                        for bound, count in child.cumulative_buckets()
                    ]
                    lines.append(_format_sample(f"{family.name}_count", labels, child.count))
                    lines.append(_format_sample(f"{family.name}_sum", labels, child.total))
                else:
                    lines.append(_format_sample(family.name, labels, child.value))
        for name, (kind, help_, names, read) in self._readings.items():
            if skip_prefix and name.startswith(skip_prefix):
                continue
            samples = [
                _format_sample(name, _format_labels(names, values, common), *measured)
                for values, *measured in read()
            ]
            if samples:
                lines += (*_format_header(name, kind, help_), *samples)
        return "".join(lines).encode()

    def _register_family[C: (Counter, Gauge, Histogram)](self, family: MetricFamily[C]) -> MetricFamily[C]:
        known = self._families.setdefault(family.name, family)
        if (known.kind, known.labels) != (family.kind, family.labels) or family.name in self._readings:
            raise ValueError(f"{family.name} is a {known.kind} with labels {known.labels} already")
        return known


def _format_header(name: str, kind: str, help_: str) -> tuple[str, str]:
    text = help_.replace("\\", r"\\").replace("\n", r"\n")
    return f"# HELP {name} {text}\n", f"# TYPE {name} {kind}\n"


def _format_labels(names: Labels, values: Labels, common: dict[str, str]) -> list[str]:
    labels = common | dict(zip(names, values, strict=True))
    return [f'{name}="{value.translate(_ESCAPES)}"' for name, value in sorted(labels.items())]


def _format_sample(name: str, labels: list[str], value: float, at: float | None = None) -> str:
    time = "" if at is None else f" {round(at * 1000)}"
    return (
        f"{name}{{{','.join(labels)}}} {float(value)}{time}\n" if labels else f"{name} {float(value)}{time}\n"
    )
