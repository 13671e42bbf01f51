"""The outcome of a run as plain data, for the summary, the HTML report and JSON output. Does no I/O."""

from collections.abc import Iterable, Mapping

from msgspec import Struct

from kube.api.helpers.pods import is_pod_active
from kube.scenarios.ledger import LedgerEntry, Outcome
from kube.scenarios.measuring.availability import (
    STARTUP_REASONS,
    AvailabilityGapRecord,
    WorkloadAvailabilityStats,
)
from kube.scenarios.measuring.load import LoadTracker
from kube.scenarios.measuring.periods import (
    DurationHistogram,
)


class _CamelCaseStruct(Struct, frozen=True, kw_only=True, rename="camel"):
    """Base class for results, which are encoded as JSON with camelCase field names."""


class WaitTimes(_CamelCaseStruct, frozen=True, kw_only=True):
    """Scheduling wait times in seconds. Pods that are still pending contribute their wait so far."""

    median: float
    """The median wait, in seconds."""
    p95: float
    """The 95th percentile of the waits, in seconds."""
    longest: float
    """The longest wait, in seconds."""

    @classmethod
    def from_histogram(cls, spread: DurationHistogram) -> WaitTimes:
        return cls(
            median=round(spread.quantile(0.5), 3),
            p95=round(spread.quantile(0.95), 3),
            longest=round(spread.longest, 3),
        )


class WorkloadResult(_CamelCaseStruct, frozen=True, kw_only=True):
    """What happened to the pods of one workload in a scenario."""

    name: str
    """The workload's name in the scenario, or a reference such as ``deployment/web``."""
    created: int
    """The number of pods that were created."""
    waiting: int
    """The number of pods still unscheduled at the end of the run."""
    succeeded: int
    """The number of pods that succeeded."""
    failed: int
    """The number of pods that failed."""
    restarts: int
    """The number of container restarts."""
    disruptions: Mapping[str, int]
    """Counts of disrupted pods, keyed by the reason in their DisruptionTarget condition."""
    waits: WaitTimes
    """How long the pods waited to be scheduled."""
    reason: str
    """The scheduler's most common message for the unscheduled pods."""
    refused: int
    """The number of objects that the API server rejected."""
    refusal: str
    """The API server's message for a rejected object, or an empty string."""
    stuck: int = 0
    """The number of scheduled pods with a container that still can't start at the end of the run."""
    obstacle: str = ""
    """The kubelet's most common message for the pods whose containers can't start."""
    unready: int = 0
    """The number of pods that were unready for at least a second. A pod that is still starting counts only
    while its node is not ready.
    """
    unready_seconds: float = 0.0
    """The total time for which pods were unready, in seconds."""
    longest_unready: float = 0.0
    """The longest time for which one pod was unready, in seconds."""
    still_unready: int = 0
    """The number of pods still unready at the end of the run."""


class NodeRow(_CamelCaseStruct, frozen=True, kw_only=True):
    """A heat map row, for one node or a group of adjacent nodes."""

    names: tuple[str, ...]
    """The names of the nodes in this heat map row."""
    zone: str
    """The zone of the nodes in this heat map row, or an empty string."""
    fullness: tuple[float, ...]
    """For each time period of the run, the ratio of requested to allocatable for the node's most heavily
    requested resource.
    """
    readiness: tuple[float, ...]
    """For each time interval of the heat map, the fraction of the time that this row's nodes were ready."""
    presence: tuple[float, ...] = ()
    """For each period, the fraction of the nodes in this heat map row that exist."""


class Outage(_CamelCaseStruct, frozen=True, kw_only=True):
    """A node or zone failure that the scenario injected."""

    begin: float
    """The start of the failure, in seconds of scenario time."""
    end: float
    """The end of the failure, or of the run if that is earlier, in seconds of scenario time."""
    what: str
    """A description that names the node or zone and the failure."""


class GapCause(_CamelCaseStruct, frozen=True):
    """A cause of an availability gap, as reported by ``kube why``."""

    reason: str
    """A short identifier for the cause. Kubernetes' own reason string is used if there is one."""
    text: str
    """A sentence that describes the cause."""


class AvailabilityGap(_CamelCaseStruct, frozen=True, kw_only=True):
    """An interval during which a workload has fewer ready replicas than desired."""

    begin: float
    """The start of the gap, in seconds of scenario time."""
    end: float | None
    """When the availability gap ended, in seconds since the start of the scenario. None if it lasted until
    the end of the run.
    """
    ready: int
    """The number of ready replicas at the worst moment, when the smallest share of the desired replicas was ready."""
    desired: int
    """The number of desired replicas when the ratio of ready to desired replicas was lowest."""
    downtime: float
    """The seconds of the gap during which no replica was ready."""
    causes: tuple[GapCause, ...]
    """Why the replicas were not ready."""

    @property
    def lowest_ready_ratio(self) -> float:
        return self.ready / self.desired


class Availability(_CamelCaseStruct, frozen=True, kw_only=True):
    """The availability of a Deployment, StatefulSet, DaemonSet or similar workload. New replicas that start
    normally don't count as a gap.
    """

    name: str
    """A reference such as ``deployment/web``, or ``shop/deployment/web`` with a namespace."""
    workload: str
    """The scenario workload that the object belongs to, or empty."""
    kind: str
    """The object's kind."""
    initial: int
    """The number of replicas that were ready at the start, for example from a cluster dump."""
    ready: int
    """The number of ready replicas at the end of the run."""
    placed: int
    """The number of replicas bound to a node at the end of the run, whether ready or not."""
    desired: int
    """The number of desired replicas at the end of the run."""
    fewest: int
    """The lowest ready count at any time, apart from the normal startup of a new workload."""
    lowest: float
    """The lowest ratio of ready to desired replicas."""
    downtime: float
    """Total seconds with no ready replica."""
    recovery: float
    """The longest time in seconds for which fewer replicas were ready than desired."""
    gap_count: int
    """The number of intervals with too few ready replicas. The ``gaps`` field lists only the worst of them."""
    gaps: tuple[AvailabilityGap, ...]
    """The 20 worst intervals with too few ready replicas, in chronological order."""
    ready_over_time: tuple[float, ...]
    """The number of ready replicas over time, with one value for each time period of the run."""
    desired_over_time: tuple[float, ...]
    """The number of desired replicas in each period."""
    stopped: float = 0.0
    """The seconds for which the workload was deleted or scaled to zero, after it had run."""

    @classmethod
    def from_stats(cls, replicas: WorkloadAvailabilityStats, now: float) -> Availability:
        replicas.finish(now)
        return cls(
            name=replicas.name,
            workload=replicas.workload,
            kind=replicas.kind,
            initial=replicas.initial,
            placed=replicas.ready
            + sum(is_pod_active(pod) and pod.spec.node_name != "" for pod in replicas.unready.values()),
            ready=replicas.ready,
            desired=replicas.desired,
            fewest=replicas.ready if replicas.fewest is None else replicas.fewest,
            lowest=replicas.lowest,
            downtime=round(replicas.downtime, 3),
            recovery=round(replicas.recovery, 3),
            stopped=round(replicas.stopped, 3),
            gap_count=replicas.gap_count,
            gaps=tuple(
                AvailabilityGap(
                    begin=round(gap.begin, 3),
                    end=None if gap.end is None else round(gap.end, 3),
                    ready=gap.ready,
                    desired=gap.desired,
                    downtime=round(gap.downtime, 3),
                    causes=list_availability_gap_causes(gap),
                )
                for gap in replicas.gaps
            ),
            ready_over_time=round_values(replicas.ready_level.period_means(now)),
            desired_over_time=round_values(replicas.desired_level.period_means(now)),
        )


def list_availability_gap_causes(gap: AvailabilityGapRecord) -> tuple[GapCause, ...]:
    """Returns the gap's causes. Normal pod startup is listed only if no other cause is known."""
    # A container's termination message can be a whole stack trace.
    lines = {reason: text.partition("\n")[0] for reason, text in gap.causes.items()}
    found = [GapCause(reason, text if text.endswith(".") else f"{text}.") for reason, text in lines.items()]
    usual = STARTUP_REASONS if gap.end is not None else {"MissingPods"}
    return tuple(each for each in found if each.reason not in usual) or tuple(found)


class DrainImpact(_CamelCaseStruct, frozen=True, kw_only=True):
    """The effect of draining one node on a workload."""

    name: str
    """The reference of the workload, such as ``deployment/web``."""
    desired: int
    """The number of desired replicas."""
    fewest: int
    """The lowest number of ready replicas during the drain."""
    recovered: bool
    """Whether the workload's replicas became ready again while the node was still cordoned."""
    cause: str
    """Why replicas were not ready, or an empty string."""


class StepResult(_CamelCaseStruct, frozen=True, kw_only=True):
    """The outcome of one step of a scenario."""

    what: str
    """A description of the step."""
    begin: float
    """When the step started, in seconds of scenario time."""
    end: float | None = None
    """When the step ended, in seconds of scenario time, or None if it did not end."""
    completed: bool = False
    """Whether the step finished successfully."""
    obstacle: str = ""
    """What last blocked the step, such as a PodDisruptionBudget, or why the step failed."""
    blocker: str = ""
    """The workload whose pod could not be evicted, or did not terminate."""
    node: str = ""
    """The name of the drained node. Set only if this is the result for one node of a step that drains nodes
    one at a time.
    """
    impacts: tuple[DrainImpact, ...] = ()
    """The effect on each workload of draining ``node``. Set only when nodes are drained one at a time."""
    destroyed: tuple[str, ...] = ()
    """The pods that the step has evicted or removed, and that no controller creates again."""
    lost_data: tuple[str, ...] = ()
    """The emptyDir volumes that the step has deleted with their pods, such as ``pod/web-1: emptyDir cache``."""


class Load(_CamelCaseStruct, frozen=True, kw_only=True):
    """A workload's CPU load, against what its ready pods could serve."""

    name: str
    """The reference of the workload, such as ``deployment/web``."""
    load: tuple[float, ...]
    """The load in each period, in CPUs."""
    capacity: tuple[float, ...]
    """The CPUs that the ready pods could use in each period, given their limits and their nodes."""
    unserved: float
    """The fraction of the whole run's load that exceeded the capacity."""

    @classmethod
    def from_tracker(cls, name: str, tracker: LoadTracker, now: float) -> Load:
        tracker.advance(now)
        total = tracker.load.time_integral_until(now)
        unserved = tracker.unserved.time_integral_until(now) if tracker.capacity.highest else total
        return cls(
            name=name,
            load=round_values(tracker.load.period_means(now)),
            capacity=round_values(tracker.capacity.period_means(now)),
            unserved=round(unserved / total, 4) if total else 0.0,
        )


class AutoscalerAtMaximum(_CamelCaseStruct, frozen=True, kw_only=True):
    """A HorizontalPodAutoscaler that wanted more than its maximum, or a full node group while pods waited."""

    target: str
    """What it scales, such as ``deployment/web`` or ``node group spot``."""
    maximum: int
    """The maximum number of replicas or nodes."""
    seconds: float
    """For how long the maximum held it back."""


class ControlPlaneLoss(_CamelCaseStruct, frozen=True, kw_only=True):
    """The first moment at which etcd had no majority, or no API server was left."""

    at: float
    """The time, in seconds of scenario time."""
    nodes: tuple[str, ...]
    """The members that were down."""
    what: str = "its majority"
    """What the control plane lost: ``its majority`` or ``its last API server``."""


class ExpectationResult(_CamelCaseStruct, frozen=True, kw_only=True):
    """The outcome of an expectation."""

    what: str
    """A description of the check, such as ``every workload: minReady 2``."""
    outcome: Outcome
    """Whether the expectation was met. ``unchecked`` means that there was no data, or that the run was
    interrupted before any violation.
    """
    detail: str
    """The measured values, or why the expectation could not be checked."""


class ScenarioResult(_CamelCaseStruct, frozen=True, kw_only=True):
    """The result of a scenario run. Each time series has one value per period of ``period`` seconds."""

    name: str
    """The scenario's name."""
    description: str
    """The scenario's description."""
    scenario: str
    """The content of the scenario file."""
    seed: int
    """The random seed of the run."""
    version: str
    """The version of kube-actors that ran the scenario."""
    kubernetes_version: str
    """The Kubernetes version that was simulated."""
    scheduler: str
    """Which scheduler placed the pods: ``kube-actors`` or ``another process``."""
    clock: str
    """``virtual`` or ``real``."""
    duration: float
    """The duration configured in the scenario, in seconds."""
    simulated: float
    """The seconds actually simulated. This is less than ``duration`` if the run was interrupted."""
    period: float
    """The seconds that each value of a time series covers."""
    workloads: tuple[WorkloadResult, ...]
    """The pod statistics of each workload."""
    waits: WaitTimes
    """Scheduling wait times across all pods."""
    pods: Mapping[str, tuple[float, ...]]
    """The number of pods in each lifecycle stage over time."""
    wait: Mapping[str, tuple[float, ...]]
    """For each workload, a time series of the 95th percentile of its pods' scheduling wait. Each value covers
    the pods created in a sliding window of about 5% of the run.
    """
    decisions: tuple[float, ...]
    """Pods scheduled per second."""
    refusals: tuple[float, ...]
    """Failed scheduling attempts per second."""
    requested: Mapping[str, tuple[float, ...]]
    """For each resource, the requested fraction of the ready nodes' allocatable amount."""
    nodes: tuple[NodeRow, ...]
    """The utilization and readiness of the nodes over time."""
    outages: tuple[Outage, ...]
    """The node and zone failures that were injected."""
    availability: tuple[Availability, ...] = ()
    """The availability of each Deployment, StatefulSet or similar object."""
    steps: tuple[StepResult, ...] = ()
    """The outcome of each step in the scenario, such as a node drain."""
    expectations: tuple[ExpectationResult, ...] = ()
    """The outcome of each expectation in ``expect``."""
    warnings: tuple[str, ...] = ()
    """Warning Events about objects that the ``availability`` field does not list, such as a Job that can't
    create its pods.
    """
    node_counts: Mapping[str, tuple[float, ...]] = {}
    """The number of nodes in each node group over time."""
    nodes_in_use: tuple[float, ...] = ()
    """For each period, the nodes that have a pod other than static pods and those of DaemonSets."""
    node_hours: float = 0.0
    """The hours for which the nodes existed, summed over all nodes."""
    cost: float | None = None
    """The cost of the nodes over the run, or None if no node has a price."""
    unpriced: int = 0
    """The number of nodes without a price, which are excluded from ``cost``."""
    notes: tuple[str, ...] = ()
    """Notes on what the simulation does not model for this scenario."""
    initial_cost_per_hour: float | None = None
    """The hourly price of the nodes at the start, or None if no node has a price."""
    final_cost_per_hour: float | None = None
    """The hourly price of the nodes at the end, or None if no node has a price."""
    load: tuple[Load, ...] = ()
    """The load and capacity of each workload that has a ``load``."""
    autoscalers_at_maximum: tuple[AutoscalerAtMaximum, ...] = ()
    """The autoscalers that their maximum held back."""
    control_plane_loss: ControlPlaneLoss | None = None
    """Set if the control plane lost its majority. The simulation continues, but a real cluster would not."""
    ledger: tuple[LedgerEntry, ...] = ()
    """An entry for each pod and node of the input, each workload that the scenario adds, and each expectation."""
    outcome: Outcome = "unchecked"
    """The verdict of the ledger. Without expectations, every problem in the headline counts as a failure."""
    assumptions: tuple[str, ...] = ()
    """What the verdict assumes about the cluster that was copied."""


def round_values(values: Iterable[float]) -> tuple[float, ...]:
    return tuple(round(value, 4) for value in values)
