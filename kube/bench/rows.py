"""What a step measures, and the rows that it becomes. Does no I/O."""

from array import array
from collections import defaultdict
from dataclasses import dataclass, field
from math import ceil

from kube.bench.definition import Step
from kube.bench.http.load import Sample
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import GENERATOR_CHART, PERCENTILES, RANKS, SERVER_CHART, Row, figure

POD_TIMES = ("pod scheduled", "pod started", "pod ready")
REQUEST_TO_READY = "request to pod ready"
COPY_READY = "copy ready"
COPY_GONE = "copy gone"
WATCH_LAG = "watch lag"
COLUMNS = {"p50": 50, "p95": 95, "p99": 99, "max": 100}
_VERBS = {"churn": ("delete", "create"), "scale": ("patch",)}


@dataclass
class Measurement:
    """One run of one step. All times are in seconds."""

    times: "defaultdict[str, array[float]]" = field(default_factory=lambda: defaultdict(lambda: array("d")))
    last_progress: float = 0.0
    """When a copy or a pod last came closer to its goal, as a value of ``perf_counter``."""
    unowned_pods: int = 0
    sample: Sample = field(default_factory=Sample)
    notes: list[str] = field(default_factory=list)


def _list_times(step: Step, *, is_watched: bool = True, may_start_pods: bool = True) -> list[str]:
    names = []
    if is_watched and (step.delete or step.churn):
        names.append(COPY_GONE)
    if is_watched and not (step.delete or step.get):
        names += [COPY_READY, *((REQUEST_TO_READY, *POD_TIMES) if may_start_pods else ()), WATCH_LAG]
    readers = [verb for verb in ("get", "list") if getattr(step.readers, verb)]
    return names + [f"{verb} latency" for verb in (*_VERBS.get(step.action, [step.action]), *readers)]


def list_possible_rows(step: Step, *, is_watched: bool, may_start_pods: bool) -> dict[str, str]:
    """Maps the rows that can have a threshold to their units."""
    times = _list_times(step, is_watched=is_watched, may_start_pods=may_start_pods)
    rates = ["throughput", "pod throughput"] if POD_TIMES[-1] in times else ["throughput"]
    return dict.fromkeys(rates, "1/s") | {f"{name} {column}": "ms" for name in times for column in COLUMNS}


def add_rows(report: Report, step: Step, measurement: Measurement) -> None:
    def add(name: str, unit: str, value: float, **fields: object) -> None:
        report.row(f"{step.name}: {name}", unit, **fields).samples.append(value)

    sample = measurement.sample
    add("throughput", "1/s", sample.rate, better="more")
    if pods := len(measurement.times[POD_TIMES[-1]]):
        add("pod throughput", "1/s", pods / sample.seconds, better="more")
        add("pods", "pods", pods, is_detail=True, chart="Pods that became ready")
    for name in dict.fromkeys([*_list_times(step), *measurement.times]):
        if ordered := sorted(measurement.times[name]):
            tail = 99 if supports_percentile(len(ordered), 99) else 100
            for column, rank in COLUMNS.items():
                row = report.row(f"{step.name}: {name} {column}", "ms", chart=PERCENTILES)
                row.samples.append(_milliseconds(ordered, rank))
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
    for note in measurement.notes:
        report.note(f"{step.name}: {note}")


def _is_result(step: Step, name: str) -> bool:
    """Without a rate, a server that accepts writes sooner has longer queues behind them, which is no regression."""
    if step.is_closed_loop:
        return name.endswith("latency")
    if step.is_paced:
        return name not in POD_TIMES
    return name in (COPY_READY, COPY_GONE, REQUEST_TO_READY)


def supports_percentile(count: int, rank: float) -> bool:
    """A percentile needs a value above it, or it is only another name for the maximum."""
    return rank == 100 or round(count * (100 - rank), 6) >= 100


def _milliseconds(ordered: list[float], rank: float) -> float:
    return 1e3 * ordered[max(ceil(len(ordered) * rank / 100) - 1, 0)]


def summarize(rows: list[Row]) -> list[list[str]]:
    """Returns a table with the percentiles of each time on one line. Each cell is the median of the runs."""
    lines: dict[tuple[str, str], dict[str, str]] = defaultdict(dict)
    for row in rows:
        name, column = row.name.rsplit(" ", 1) if row.chart == PERCENTILES else (row.name, "value")
        lines[name, row.unit][column] = "" if row.too_few_values else figure(row.median)
    columns = [each for each in ("value", *COLUMNS) if any(cells.get(each) for cells in lines.values())]
    body = [[name, *(cells.get(each, "") for each in columns), unit] for (name, unit), cells in lines.items()]
    return [["", *columns, "unit"], *body]
