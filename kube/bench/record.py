"""What one run of a plan has measured, and how that enters the result. Does no I/O."""

from dataclasses import dataclass, field

from kube.bench import rows
from kube.bench.inputs.plan import Plan
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import SERVER_CHART, Check, Timeline


@dataclass
class RunRecord:
    """A run writes only to its own record, so that a search can choose which of its runs to report."""

    plan: Plan
    title: str
    measurements: list[rows.Measurement] = field(default_factory=list)
    """One for each step that has begun, in the plan's order."""
    pods: rows.PodHealth = field(default_factory=rows.PodHealth)
    timelines: list[Timeline] = field(default_factory=list)
    rule_checks: dict[str, Check] = field(default_factory=dict)
    server: dict[str, str] = field(default_factory=dict)
    """This and ``nodes`` are empty unless the run has looked them up."""
    nodes: str = ""
    server_memory: float | None = None
    """The peak, in MiB."""
    notes: list[str] = field(default_factory=list)
    invalid: str = ""
    """Why the run is invalid."""

    def invalidate(self, cause: str) -> None:
        """Puts a cause before what is known to have gone wrong."""
        self.invalid = f"{cause}. {self.invalid}" if self.invalid else cause

    @property
    def has_ready_pods(self) -> bool:
        return any(each.times.get(rows.POD_TIMES[-1]) for each in self.measurements)


def add_guarantees(report: Report, record: RunRecord) -> None:
    """Unlike the figures, these count for every trial of a search."""
    for step, measurement in zip(record.plan.steps, record.measurements, strict=False):
        rows.add_guarantees(report, step, measurement)
    for place, check in record.rule_checks.items():
        report.result.add_guarantee(place, check)


def add_run(report: Report, record: RunRecord) -> None:
    """Adds one sample to each row."""
    result = report.result
    result.timelines = record.timelines
    if record.server:
        result.server = record.server
    if record.nodes:
        result.facts["Nodes"] = record.nodes
    for note in record.notes:
        report.note(note)
    add_guarantees(report, record)
    for step, measurement in zip(record.plan.steps, record.measurements, strict=False):
        rows.add_notes(report, step, measurement)
    if record.invalid:
        result.invalid.append(record.invalid)
        # The figures of the runs that happened to succeed would flatter the cluster.
        result.rows.clear()
        result.distributions.clear()
        if record.pods.watched:  # these rows explain broken pods
            rows.add_health_rows(report, record.pods)
    else:
        _add_rows(report, record)


def _add_rows(report: Report, record: RunRecord) -> None:
    plan = record.plan
    for step, measurement in zip(plan.steps, record.measurements, strict=True):
        rows.add_rows(report, step, measurement)
        if measurement.costs and len(plan.steps) > 1:
            rows.add_costs(report, step.name, measurement.costs, step.total, has_load=step.has_load)
    if record.pods.watched:
        rows.add_health_rows(report, record.pods)
    if costs := [each.costs for each in record.measurements if each.costs]:
        rows.add_costs(report, "", rows.sum_costs(costs), sum(map(plan.count_copies, plan.workloads)))
    if record.server_memory is not None:
        report.row("server: peak memory", "MiB", chart=SERVER_CHART).samples.append(record.server_memory)
