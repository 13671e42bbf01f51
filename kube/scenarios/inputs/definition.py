"""The schema of a scenario file. docs/reference/scenario-files.md describes the fields. Does no I/O."""

from collections.abc import Iterator, Mapping, Sequence
from math import ceil, floor
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

from msgspec import UNSET, Meta, Struct, UnsetType, field
from msgspec.structs import fields, force_setattr

from kube.api.helpers.nodes import ZONE_LABEL
from kube.apimachinery.config_files import ConfigFieldError, Path
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.names import name_is_dns_label
from kube.base.durations import Span
from kube.cri.simulated.distributions import Distribution
from kube.cri.wildcard import matches_wildcard
from kube.kubelet.config import KubeletConfig
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_failures import parse_time_field
from kube.kubelet.simulated.node_groups import MAX_NODE_PROVISION_SECONDS
from kube.scenarios.inputs.values import NodeCount, RatePerSecond, ReadyThreshold, Seconds, Share
from kube.scenarios.names import did_you_mean_hint

if TYPE_CHECKING:
    AnyTime = Span | Distribution
else:
    AnyTime = Any
_AFTER_END_MESSAGE: Final = "the simulation has ended by then"
_ACTIONS: Final = ("drain", "remove", "interrupt", "upgrade", "scale", "apply", "delete")
_ACTIONS_BY_OPTION: Final = frozendict(
    {
        "each": ("drain",),
        "timeout": ("drain", "upgrade"),
        "notice": ("interrupt",),
        "maxSurge": ("upgrade",),
        "maxUnavailable": ("upgrade",),
        "boot": ("upgrade",),
    }
)
_MAX_REPLICAS: Final = 1_000_000
_MAX_PREDICTED_NODES: Final = 1000
Count = Annotated[int, Meta(ge=1)]
Manifest = str | dict[str, Any] | list[dict[str, Any]]


class Arrivals(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Specifies when copies of a workload are created: at random times, in bursts, or according to a trace."""

    poisson: RatePerSecond | None = None
    burst: Count | None = None
    """The number of copies created in each burst. Bursts repeat at the interval ``every``."""
    every: Seconds | None = None
    trace: str = ""
    """The path of a CSV file, relative to the scenario file."""
    begin: Seconds = field(name="from", default=Seconds(0))
    until: Seconds | None = None

    def __post_init__(self) -> None:
        if (self.poisson is not None) + (self.burst is not None) + bool(self.trace) != 1:
            raise ValueError("arrivals need one of poisson, burst and trace")
        if self.every is not None and (self.burst is None or self.every <= 0):
            raise ConfigFieldError("every", "the time between bursts requires burst, and must be above 0 s")
        if self.until is not None and (self.trace or self.until <= self.begin):
            raise ConfigFieldError("until", "until must be later than from, and can't be used with a trace")


class ScenarioWorkload(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A workload in a scenario. If ``arrivals`` is omitted, its objects are created when the simulation starts."""

    name: str
    manifest: Manifest | UnsetType = UNSET
    """A manifest file path, inline objects, or an inline pod without apiVersion and kind."""
    arrivals: Arrivals | None = None
    lifetime: AnyTime | None = None
    """How long after their creation the objects are deleted."""

    def __post_init__(self) -> None:
        for problem in name_is_dns_label(self.name):
            raise ConfigFieldError("name", problem)
        if self.manifest is UNSET and not (self.arrivals and self.arrivals.trace):
            raise ValueError("manifest is missing, and only a workload with arrivals from a trace needs none")
        if self.lifetime is not None:
            force_setattr(self, "lifetime", parse_time_field("lifetime", self.lifetime))


class NodeMatcher(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Selects the nodes that match all of the given fields. ``node`` is a name pattern in which ``*`` is a wildcard."""

    node: str = ""
    zone: str = ""
    labels: Mapping[str, str] = EMPTY_MAP

    def __post_init__(self) -> None:
        if not (self.node or self.zone or self.labels):  # for example, the YAML value was left empty
            raise ValueError('it needs node, zone or labels; "*" stands for all nodes')
        force_setattr(self, "node", self.node or "*")

    def matches(self, name: str, labels: Mapping[str, str]) -> bool:
        wanted = {**self.labels, ZONE_LABEL: self.zone} if self.zone else self.labels
        return matches_wildcard(self.node, name) and wanted.items() <= labels.items()

    def __str__(self) -> str:
        parts = [self.node] if self.node != "*" else []
        parts += [f"zone {self.zone}"] if self.zone else []
        return ", ".join(parts + [f"{key}={value}" for key, value in self.labels.items()]) or "all nodes"


class AdminAction(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, rename="camel"):
    """An administrator's action at a given time."""

    at: Seconds
    drain: NodeMatcher | str | None = None
    each: Literal["uncordon", "remove"] | None = None
    """If set, nodes are drained one at a time, and each is uncordoned or removed once its pods have been replaced."""
    timeout: Seconds | None = None
    remove: NodeMatcher | str | None = None
    interrupt: NodeMatcher | str | None = None
    """The spot nodes that the cloud takes back. They are drained during ``notice``, and then removed."""
    notice: Seconds | None = None
    upgrade: NodeMatcher | str | None = None
    """The nodes to replace with new ones like them."""
    max_surge: NodeCount | None = None
    max_unavailable: NodeCount | None = None
    boot: Seconds | None = None
    """The time that a node's replacement takes to register."""
    scale: str = ""
    replicas: Annotated[int, Meta(ge=0, le=_MAX_REPLICAS)] | None = None
    apply: Manifest | None = None
    delete: str = ""

    def __post_init__(self) -> None:
        if sum(getattr(self, name) not in (None, "") for name in _ACTIONS) != 1:
            raise ValueError(f"a step has exactly one of {', '.join(_ACTIONS)}")
        if bool(self.scale) != (self.replicas is not None):
            raise ConfigFieldError("replicas", "scale and replicas are given together")
        for option in fields(self):
            actions = _ACTIONS_BY_OPTION.get(option.encode_name, _ACTIONS)
            if getattr(self, option.name) is not None and self.action not in actions:
                raise ConfigFieldError(
                    option.encode_name, f"only a step with {' or '.join(actions)} has this field"
                )
        if not any(self.count_upgrade_slots(100)):
            raise ConfigFieldError("maxSurge", "maxSurge and maxUnavailable can't both be 0")
        if self.boot is not None and self.boot >= MAX_NODE_PROVISION_SECONDS:
            raise ConfigFieldError("boot", "a node must boot in less than 15m")
        if self.timeout is not None and self.timeout <= 0:
            raise ConfigFieldError("timeout", "it must be longer than 0 s")

    def count_upgrade_slots(self, size: int) -> tuple[int, int]:
        """Returns maxSurge and maxUnavailable for a pool of ``size`` nodes. As in a Deployment, percentages
        round up for the first and down for the second, which is 1 if both would be 0 by rounding.
        """
        surge = 1 if self.max_surge is None else ceil(self.max_surge.share_of(size))
        unavailable = 0 if self.max_unavailable is None else self.max_unavailable.share_of(size)
        return surge, floor(unavailable) if surge or unavailable >= 1 else ceil(unavailable)

    @property
    def action(self) -> str:
        return next(name for name in _ACTIONS if getattr(self, name) not in (None, ""))

    @property
    def nodes(self) -> NodeMatcher | None:
        given = self.drain or self.remove or self.interrupt or self.upgrade
        return NodeMatcher(node=given.removeprefix("node/") or given) if isinstance(given, str) else given

    @property
    def description(self) -> str:
        """A description of the step, such as ``drain zone b``."""
        if self.scale:
            return f"scale {self.scale} to {self.replicas}"
        file = self.apply if isinstance(self.apply, str) else ""
        return f"{self.action} {self.nodes or self.delete or file}{' in turn' if self.each else ''}".strip()


class WorkloadCpuLoad(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The total CPU usage of a workload, which is shared among its ready pods."""

    workload: str
    cpu: str | float
    """The CPU usage, as a Kubernetes quantity or as the path of a CSV file with a time series."""


class ScenarioExpectation(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, rename="camel"):
    """Limits that a scenario's result must meet. The limits on readiness, downtime, recovery and load apply to
    ``workload``, or to every workload if it is omitted.
    """

    workload: str = ""
    min_ready: ReadyThreshold | None = None
    max_downtime: Seconds | None = None
    max_recovery: Seconds | None = None
    max_unserved: Share | None = None
    max_wait: Seconds | None = None
    max_cost: Annotated[float, Meta(ge=0)] | None = None
    steps_complete: Literal[True] | None = None

    def __post_init__(self) -> None:
        is_for_cluster = (self.max_wait, self.max_cost, self.steps_complete) != (None, None, None)
        if not self.has_replica_limits and self.max_unserved is None and not is_for_cluster:
            raise ValueError(
                "it needs one of minReady, maxDowntime, maxRecovery, maxUnserved, maxWait, maxCost and stepsComplete"
            )
        if self.workload and is_for_cluster:
            raise ConfigFieldError(
                "workload",
                "maxWait, maxCost and stepsComplete concern the whole cluster: give them an entry of their own",
            )

    @property
    def has_replica_limits(self) -> bool:
        return (self.min_ready, self.max_downtime, self.max_recovery) != (None, None, None)


class Scenario(ClusterScript, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A simulated cluster, with a duration and the workloads and steps to run."""

    duration: Seconds
    description: str = ""
    seed: int = 1
    scheduler: str | dict[str, Any] = ""
    """A KubeSchedulerConfiguration, or the path of one."""
    origin: str = field(name="from", default="")
    """The path of a snapshot or cluster dump, relative to the scenario file."""
    workloads: Annotated[tuple[ScenarioWorkload, ...], Meta(min_length=1)] = ()
    load: tuple[WorkloadCpuLoad, ...] = ()
    steps: tuple[AdminAction, ...] = ()
    expect: tuple[ScenarioExpectation, ...] = ()

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.duration <= 0:
            raise ConfigFieldError("duration", "the duration must be longer than 0 s")
        if not self.origin and not self.nodes:
            raise ValueError("nodes is missing")
        if not (self.origin or self.workloads or self.steps):
            raise ValueError("workloads is missing")

    def find_contradictions(self) -> Iterator[tuple[Path, str]]:
        """Yields (field path, message) for each entry that conflicts with another part of the scenario."""
        names = [workload.name for workload in self.workloads]
        for index, name in enumerate(names):
            if name in names[:index]:
                yield ("workloads", index, "name"), f"another workload has the name {name} too"
        for index, workload in enumerate(self.workloads):
            if workload.arrivals is not None and workload.arrivals.begin >= self.duration:
                yield ("workloads", index, "arrivals", "from"), _AFTER_END_MESSAGE
        times: dict[str, Sequence[object]] = {
            "failures": [each.at for each in self.failures],
            "steps": [each.at for each in self.steps],
        }
        for name, entries in times.items():
            for index, at in enumerate(entries):
                if isinstance(at, float) and at >= self.duration:
                    yield (name, index, "at"), _AFTER_END_MESSAGE
        for index, expectation in enumerate(self.expect):
            if expectation.max_cost is not None and all(group.price is None for group in self.nodes):
                yield ("expect", index, "maxCost"), "no group of nodes has a price"
            if expectation.max_unserved is not None and not self.load:
                yield ("expect", index, "maxUnserved"), "the scenario has no load"
            if expectation.steps_complete and not self.steps:
                yield ("expect", index, "stepsComplete"), "the scenario has no steps"

    def find_unmatched_selectors(
        self, others: Sequence[tuple[str, Mapping[str, str]]]
    ) -> Iterator[tuple[Path, str]]:
        """Yields (field path, message) for each failure or step that matches no node. ``others`` holds the
        names and labels of nodes outside any node group.
        """
        if not self.failures and not self.steps:
            return
        usual = KubeletConfig(node_name="node")
        configs = list(self.node_configs(lambda _: usual))
        for group in self.nodes:  # include nodes that the autoscaler may add
            for number in range(min(group.max or 0, _MAX_PREDICTED_NODES)):
                configs += [
                    group.config(f"{group.name}-{number}", zone, usual) for zone in group.zones or ("",)
                ]
        nodes = [*others, *((each.node_name, each.labels) for each in configs)]
        selectors: list[tuple[Path, NodeMatcher | None]] = [
            (("failures", index), NodeMatcher(node=each.node or "''", zone=each.zone, labels=each.labels))
            for index, each in enumerate(self.failures)
        ]
        selectors += [(("steps", index, step.action), step.nodes) for index, step in enumerate(self.steps)]
        for place, selector in selectors:
            if selector is not None and not any(selector.matches(*node) for node in nodes):
                yield place, f"it matches no node: {_explain_no_matching_node(selector, nodes)}"


def _explain_no_matching_node(selector: NodeMatcher, nodes: Sequence[tuple[str, Mapping[str, str]]]) -> str:
    names = list(dict.fromkeys(name for name, _ in nodes))
    if not any(matches_wildcard(selector.node, name) for name in names):
        return f"no node is named {selector.node}: {did_you_mean_hint(selector.node, names)}"
    zones = sorted({labels[ZONE_LABEL] for _, labels in nodes if ZONE_LABEL in labels})
    if selector.zone and selector.zone not in zones:
        return f"there is no zone {selector.zone}: {did_you_mean_hint(selector.zone, zones)}"
    pairs = sorted({f"{key}={value}" for _, labels in nodes for key, value in labels.items()})
    for pair in (f"{key}={value}" for key, value in selector.labels.items()):
        if pair not in pairs:
            return f"no node has the label {pair}: {did_you_mean_hint(pair, pairs)}"
    return f"no node matches all of {selector}"
