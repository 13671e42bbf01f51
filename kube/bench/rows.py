"""What a step measures, and the rows that it becomes. Does no I/O."""

from array import array
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from math import ceil
from statistics import median
from typing import NamedTuple

from kube.bench.definition import Step
from kube.bench.http.load import BUSY, Sample
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import (
    GENERATOR_CHART,
    PERCENTILES,
    POD_HEALTH,
    RANKS,
    SERVER_CHART,
    Check,
    Failure,
    Row,
    RunResult,
    Threshold,
    figure,
)

POD_TIMES = ("pod scheduled", "pod started", "pod ready")
REQUEST_TO_READY = "request to pod ready"
COPY_READY = "copy ready"
COPY_GONE = "copy gone"
WATCH_LAG = "watch lag"
LATENCIES = {verb: f"{verb} latency" for verb in ("create", "delete", "patch", "get", "list")}
WRITE_PAUSE = "write pause"
WITHOUT_QUORUM = "time without quorum"
TIME_UNTIL_SERVED = "time until served"
COPY_CHANGES = "copy changes"
OPERATOR_WRITES = "operator writes"
PER_OBJECT = "per object"
_COSTS = {
    # The name in a step, with the name for the whole run and the unit.
    "operator requests": ("requests: all", PER_OBJECT),
    OPERATOR_WRITES: ("requests: writes", PER_OBJECT),
    "operator failed requests": ("requests: failed", PER_OBJECT),
    "operator CPU per object": ("operator: processor time for each object", "ms"),
    "operator peak memory": ("operator: peak memory", "MiB"),
}
TOTAL_COSTS = {name: unit for name, unit in _COSTS.values() if name != "requests: writes"}
_MAIN_TOTALS = TOTAL_COSTS.keys() - {"requests: failed"}
HEALTH_ROWS = {
    f"{POD_HEALTH}: restarts": "restarts",
    f"{POD_HEALTH}: lost readiness": "times",
    f"{POD_HEALTH}: time watched": "s",
}
COLUMNS = {"p50": 50, "p95": 95, "p99": 99, "max": 100}
ALL_COLUMNS = {"p50": 50, "p90": 90} | COLUMNS
_VERBS = {"churn": ("delete", "create"), "scale": ("patch",)}


class PossibleRow(NamedTuple):
    """What a row would measure. A threshold keeps this, so that nothing has to interpret the row's name."""

    unit: str
    time: str = ""
    """For a percentile, its key in ``Measurement.times``."""
    rank: int = 0
    is_cost: bool = False
    counts_writes: bool = False


@dataclass(frozen=True)
class PlannedThreshold:
    """A threshold, with the step and the quantity that it limits."""

    row: str
    limit: float
    is_minimum: bool
    step: str
    """Empty for a row of the whole run."""
    measures: PossibleRow

    @property
    def is_time_limit(self) -> bool:
        return bool(self.measures.time) and not self.is_minimum

    def to_result(self) -> Threshold:
        return Threshold(self.row, self.limit, self.is_minimum)


@dataclass
class Costs:
    """What an operator has used in a step. None stands for what could not be measured."""

    requests: Counter[str]
    """The keys are ``all``, ``writes``, ``failed``, and names such as ``patch pods/status``."""
    processor_time: float | None
    memory: float | None
    changes: int = 0
    is_incomplete: bool = False
    proxy_time: float | None = None
    proxy_delay: float | None = None
    """The proxy's processor time, and how long it held the writes back. The command's own cluster needs no proxy."""


@dataclass
class Measurement:
    """One run of one step. All times are in seconds."""

    times: defaultdict[str, array[float]] = field(default_factory=lambda: defaultdict(lambda: array("d")))
    last_progress: float = 0.0
    """When a copy or a pod last came closer to its goal, as a value of ``perf_counter``."""
    began: float = 0.0
    due: array[float] = field(default_factory=lambda: array("d"))
    ended: array[float] = field(default_factory=lambda: array("d"))
    """When each finished copy was due, and when it was finished."""
    last_pod_ready: float = 0.0
    pod_seconds: float = 0.0
    """The divisor of the pods' rate. That of the copies is in ``sample``."""
    unowned_pods: int = 0
    sample: Sample = field(default_factory=Sample)
    notes: list[str] = field(default_factory=list)
    costs: Costs | None = None
    time_until_served: float | None = None
    is_reaction_unseen: bool = False
    """Whether the copies were done without the operator, so that their times say nothing about it."""

    lateness: array[float] = field(default_factory=lambda: array("d"))
    """By how much the generator itself has delayed each arrival. This and the next eight fields locate a bottleneck."""
    is_generator_overloaded: bool = False
    server_demand: float = 0.0
    """The share of the step in which the server had a processor or waited for one."""
    server_queued: float = 0.0
    """The part of that share in which it waited."""
    has_seen_pods: bool = False
    operator_running: float = 0.0
    operator_queued: float = 0.0
    proxy_demand: float = 0.0
    proxy_delay: float = 0.0
    """The time for which the proxy held the operator's writes back, as a share of the step."""

    failures: list[Failure] = field(default_factory=list)
    """This field and the following are for a step with faults."""
    write_pause: float | None = None
    without_quorum: float = 0.0
    failed_requests: int = 0
    guarantees: dict[str, Check] = field(default_factory=dict)
    is_incomplete: bool = False

    def list_response_times(self) -> list[array[float]]:
        """Returns the times that only the cluster causes: those of each verb's requests, and of their events."""
        return [self.times[name] for name in (*LATENCIES.values(), WATCH_LAG) if self.times.get(name)]

    def blame_proxy(self, *, is_paced: bool) -> str:
        """Returns the evidence that the operator's proxy was the bottleneck, if there is any.

        At a fixed rate, many short delays side by side add up without holding anything up.
        """
        if self.proxy_demand > BUSY:
            return f"it was busy for {min(self.proxy_demand, 1):.0%} of the time"
        if self.proxy_delay > 0.5 and not is_paced:
            return "the operator's writes waited in it for more than half of the time"
        return ""

    def find_percentile(self, row: PossibleRow) -> float | None:
        """Returns the row's milliseconds, or None if the step has measured no such time."""
        if times := self.times.get(row.time):
            return _milliseconds(sorted(times), row.rank)
        return None


@dataclass
class PodHealth:
    """What happened to the pods of one run, until each was deleted or the run ended."""

    restarts: int = 0
    lost_readiness: int = 0
    watched: array[float] = field(default_factory=lambda: array("d"))
    """For each pod, the seconds for which it was followed after it first became ready."""
    broken: list[str] = field(default_factory=list)
    """The name and the state of each pod that was not ready at its end."""

    def describe(self) -> str:
        return (
            f"restarts: {self.restarts:,}, lost readiness: {self.lost_readiness:,}, in {figure(min(self.watched))} to "
            f"{figure(max(self.watched))} s for which each pod was watched after it became ready"
        )


def add_health_rows(report: Report, health: PodHealth) -> None:
    """They are details, so that a comparison with the result of an earlier release does not miss them."""
    values = health.restarts, health.lost_readiness, median(health.watched)
    for (name, unit), value in zip(HEALTH_ROWS.items(), values, strict=True):
        report.row(name, unit, is_detail=True).samples.append(value)


def _list_times(step: Step, *, is_watched: bool = True, may_start_pods: bool = True) -> list[str]:
    names = []
    if is_watched and (step.delete or step.churn):
        names.append(COPY_GONE)
    if is_watched and not (step.delete or step.get):
        names += [COPY_READY, *((REQUEST_TO_READY, *POD_TIMES) if may_start_pods else ()), WATCH_LAG]
    readers = [verb for verb in ("get", "list") if getattr(step.readers, verb)]
    return names + [LATENCIES[verb] for verb in (*_VERBS.get(step.action, [step.action]), *readers)]


def list_possible_rows(
    step: Step, *, is_watched: bool, may_start_pods: bool, has_operator: bool = False
) -> dict[str, PossibleRow]:
    """Returns the rows that can have a threshold, by name."""
    found = {}
    if step.has_load:
        times = _list_times(step, is_watched=is_watched, may_start_pods=may_start_pods)
        if has_operator and step.patches_only_metadata:
            times = [each for each in times if each != COPY_READY]
        else:
            found["throughput"] = PossibleRow("1/s")
            if POD_TIMES[-1] in times:
                found["pod throughput"] = PossibleRow("1/s")
        for time in times:
            for column, rank in _list_columns(time, has_operator=has_operator).items():
                found[f"{time} {column}"] = PossibleRow("ms", time, rank)
        if step.faults:
            found |= dict.fromkeys((WRITE_PAUSE, WITHOUT_QUORUM), PossibleRow("ms"))
    elif step.restart:
        found[TIME_UNTIL_SERVED] = PossibleRow("ms")
    if has_operator:
        for name, (_, unit) in _COSTS.items():
            found[name] = PossibleRow(unit, is_cost=True, counts_writes=name == OPERATOR_WRITES)
        if not step.has_load:
            found[COPY_CHANGES] = PossibleRow("per copy", counts_writes=True)
    return found


def _list_columns(time: str, *, has_operator: bool) -> dict[str, int]:
    return ALL_COLUMNS if has_operator and time == COPY_READY else COLUMNS


def name_total(row: str) -> str:
    """Returns the name that a step's cost has for the whole run."""
    return _COSTS[row][0] if row in _COSTS else f"requests: {row.removeprefix('operator ')}"


def add_costs(report: Report, step: str, costs: Costs, objects: int, *, has_load: bool = True) -> None:
    """Without a step, adds the rows of the whole run. A request that only some runs make counts as 0 in the others."""

    def find_row(name: str, unit: str, **fields: object) -> Row:
        # Up to release 0.9.0, counts ended after ten seconds.
        definition = 1 if unit == "MiB" else 2
        title = f"{step}: {name}" if step else name_total(name)
        row = report.row(title, unit, definition=definition, **fields)
        row.is_incomplete |= costs.is_incomplete
        row.is_main = title in _MAIN_TOTALS or (name == OPERATOR_WRITES and not has_load)
        return row

    chart = f"{step}: requests" if step else "Requests"
    names = {"all": "requests", "writes": "writes", "failed": "failed requests"}
    earlier_runs = len(find_row("operator requests", PER_OBJECT, chart=chart).samples)
    for key in dict.fromkeys([*names, *dict(costs.requests.most_common())]):
        if step or key != "writes":
            row = find_row(f"operator {names.get(key, key)}", PER_OBJECT, chart=chart)
            row.is_detail = key not in ("all", "writes")
            row.samples += [0.0] * (earlier_runs - len(row.samples))
            row.samples.append(costs.requests[key] / objects)
    for row in report.result.rows:
        if row.chart == chart and len(row.samples) == earlier_runs:
            row.samples.append(0.0)
    if costs.processor_time is not None:
        row = find_row("operator CPU per object", "ms", chart="The operator's processor time")
        row.samples.append(1e3 * costs.processor_time / objects)
    if costs.memory is not None:
        find_row("operator peak memory", "MiB").samples.append(costs.memory)
    for name, seconds in (("processor time", costs.proxy_time), ("delay of writes", costs.proxy_delay)):
        if seconds is not None and not step:
            row = report.row(f"proxy: {name} for each object", "ms", chart="The cost of the operator's proxy")
            row.samples.append(1e3 * seconds / objects)


def sum_costs(steps: list[Costs]) -> Costs:
    first = steps[0]
    return Costs(
        sum((each.requests for each in steps), Counter()),
        None if first.processor_time is None else sum(each.processor_time or 0 for each in steps),
        None if first.memory is None else max(each.memory or 0 for each in steps),
        is_incomplete=any(each.is_incomplete for each in steps),
        proxy_time=None if first.proxy_time is None else sum(each.proxy_time or 0 for each in steps),
        proxy_delay=None if first.proxy_delay is None else sum(each.proxy_delay or 0 for each in steps),
    )


def add_rows(report: Report, step: Step, measurement: Measurement) -> None:
    """Adds all rows of the step, except for the operator's costs."""
    if step.has_load:
        _add_load_rows(report, step, measurement)
    elif measurement.costs:
        if measurement.time_until_served is not None:
            row = report.row(f"{step.name}: {TIME_UNTIL_SERVED}", "ms", is_main=True)
            row.samples.append(1e3 * measurement.time_until_served)
        row = report.row(f"{step.name}: {COPY_CHANGES}", "per copy")
        row.samples.append(measurement.costs.changes / step.total)
        row.is_incomplete |= measurement.costs.is_incomplete


def _add_load_rows(report: Report, step: Step, measurement: Measurement) -> None:
    def add(name: str, unit: str, value: float, **fields: object) -> Row:
        row = report.row(f"{step.name}: {name}", unit, **fields)
        row.samples.append(value)
        row.is_incomplete |= measurement.is_incomplete
        return row

    sample = measurement.sample
    if not measurement.is_reaction_unseen:
        # A paced step only repeats its rate. Pods and operators have better rows.
        is_main = step.is_closed_loop or not (step.is_paced or measurement.costs or measurement.has_seen_pods)
        add("throughput", "1/s", sample.rate, better="more", definition=2, is_main=is_main)
    if measurement.write_pause is not None:
        add(WRITE_PAUSE, "ms", 1e3 * measurement.write_pause, is_main=True)
    if step.faults:
        add(WITHOUT_QUORUM, "ms", 1e3 * measurement.without_quorum, is_main=True)
        add("failed requests", "requests", measurement.failed_requests, is_main=True)
    if pods := len(measurement.times[POD_TIMES[-1]]):
        add(
            "pod throughput", "1/s", pods / measurement.pod_seconds, better="more", definition=2, is_main=True
        )
        add("pods", "pods", pods, is_detail=True, is_main=True, chart="Pods that became ready")
    for name in dict.fromkeys([*_list_times(step), *measurement.times]):
        if ordered := sorted(measurement.times[name]):
            tail = 99 if supports_percentile(len(ordered), 99) else 100
            for column, rank in _list_columns(name, has_operator=bool(measurement.costs)).items():
                row = add(f"{name} {column}", "ms", _milliseconds(ordered, rank), chart=PERCENTILES)
                row.is_main = _is_main_time(step, name, measurement)
                if not supports_percentile(len(ordered), rank):
                    row.too_few_values = len(ordered)
                row.is_detail = (
                    bool(row.too_few_values) or rank not in (50, tail) or not _is_result(step, name)
                )
            report.result.distributions[f"{step.name}: {name}"] = {
                "": [
                    _milliseconds(ordered, rank) for rank in RANKS if supports_percentile(len(ordered), rank)
                ]
            }
    if sample.server is not None:
        add("server CPU", "s", sample.server, chart=SERVER_CHART)
    add("generator CPU", "s", sample.generator * sample.seconds, chart=GENERATOR_CHART, is_detail=True)


def add_notes(report: Report, step: Step, measurement: Measurement) -> None:
    for note in measurement.notes:
        report.note(f"{step.name}: {note}")


def add_guarantees(report: Report, step: Step, measurement: Measurement) -> None:
    for name, check in measurement.guarantees.items():
        report.result.add_guarantee(
            f"{step.name}: {name}", Check(check.outcome, f"{step.name}: {check.text}")
        )


def _is_result(step: Step, name: str) -> bool:
    """Without a rate, a server that accepts writes sooner has longer queues behind them, which is no regression."""
    if step.is_closed_loop:
        return name in LATENCIES.values()
    if step.is_paced:
        return name not in POD_TIMES
    return name in (COPY_READY, COPY_GONE, REQUEST_TO_READY)


def _is_main_time(step: Step, name: str, measurement: Measurement) -> bool:
    if name == WATCH_LAG:
        return bool(step.watchers or step.faults)
    if name in LATENCIES.values():
        has_readers = bool(step.readers.get or step.readers.list)
        is_timed = any(measurement.times.get(each) for each in (COPY_READY, COPY_GONE))
        return step.is_closed_loop or has_readers or not (is_timed or measurement.is_reaction_unseen)
    return name not in POD_TIMES


def select_main_rows(result: RunResult) -> list[Row]:
    """A threshold makes its row a main one, with the other percentiles of the same time."""
    limited = {each.row for each in result.thresholds}
    lines = {_split_name(row)[0] for row in result.rows if row.is_main or row.name in limited}
    return [row for row in result.rows if _split_name(row)[0] in lines]


def _split_name(row: Row) -> tuple[str, str]:
    """Returns the row's line and column in a summary."""
    if row.chart != PERCENTILES:
        return row.name, "value"
    line, _, column = row.name.rpartition(" ")
    return line, column


def supports_percentile(count: int, rank: float) -> bool:
    """A percentile needs a value above it, or it is only another name for the maximum."""
    return rank == 100 or round(count * (100 - rank), 6) >= 100


def _milliseconds(ordered: list[float], rank: float) -> float:
    return 1e3 * ordered[max(ceil(len(ordered) * rank / 100) - 1, 0)]


def summarize(rows: list[Row]) -> list[list[str]]:
    """Returns a table with the percentiles of each time on one line. Each cell has the median and the spread of the runs."""
    lines: dict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    for row in rows:
        name, column = _split_name(row)
        lines[name, row.mark(row.unit)][column] = "" if row.too_few_values else row.format_with_spread()
    columns = [each for each in ("value", *COLUMNS) if any(cells.get(each) for cells in lines.values())]
    body = [[name, *(cells.get(each, "") for each in columns), unit] for (name, unit), cells in lines.items()]
    return [["", *columns, "unit"], *body]
