"""The schemas of the built-in plugins' arguments in a KubeSchedulerConfiguration.

Semantics: pkg/scheduler/apis/config/v1/defaults.go and validation/validation_pluginargs.go.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.api.types.core_v1 import NodeAffinity, TopologySpreadConstraint
from kube.api.validation.selectors import validate_node_selector, validate_node_selector_term
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.config_files import ZeroIsUnset
from kube.apimachinery.time import Duration, duration_seconds
from kube.scheduler.plugins.default_preemption import DefaultPreemptionArgs
from kube.scheduler.plugins.inter_pod_affinity import InterPodAffinityArgs
from kube.scheduler.plugins.node_resources_balanced_allocation import NodeResourcesBalancedAllocationArgs
from kube.scheduler.plugins.node_resources_fit import NodeResourcesFitArgs, UtilizationShapePoint
from kube.scheduler.plugins.resource_allocation import DEFAULT_RESOURCES, ResourceSpec
from kube.scheduler.plugins.spread_constraints import PodTopologySpreadArgs

_STRATEGIES: Final = ("LeastAllocated", "MostAllocated", "RequestedToCapacityRatio")
_REQUESTED_TO_CAPACITY_RATIO: Final = "RequestedToCapacityRatio"
_MAX_SCORE: Final = 10


class _PreemptionConfig(Struct, frozen=True, rename="camel"):
    min_candidate_nodes_percentage: int = 10
    min_candidate_nodes_absolute: int = 100

    def validate(self, field: Field) -> None:
        percentage, absolute = self.min_candidate_nodes_percentage, self.min_candidate_nodes_absolute
        if not 0 <= percentage <= 100:
            field.child("minCandidateNodesPercentage").report_invalid(
                percentage, "not in valid range [0, 100]"
            )
        if absolute < 0:
            field.child("minCandidateNodesAbsolute").report_invalid(absolute, "not in valid range [0, inf)")
        if not percentage and not absolute:
            both = "cannot be zero at the same time as "
            field.child("minCandidateNodesPercentage").report_invalid(0, f"{both}minCandidateNodesAbsolute")
            field.child("minCandidateNodesAbsolute").report_invalid(0, f"{both}minCandidateNodesPercentage")

    def args(self) -> DefaultPreemptionArgs:
        return DefaultPreemptionArgs(self.min_candidate_nodes_percentage, self.min_candidate_nodes_absolute)


class _InterPodAffinityConfig(Struct, frozen=True, rename="camel"):
    hard_pod_affinity_weight: int = 1
    ignore_preferred_terms_of_existing_pods: bool = False

    def validate(self, field: Field) -> None:
        weight = self.hard_pod_affinity_weight
        if not 0 <= weight <= 100:
            field.child("hardPodAffinityWeight").report_invalid(weight, "not in valid range [0, 100]")

    def args(self) -> InterPodAffinityArgs:
        return InterPodAffinityArgs(
            self.hard_pod_affinity_weight, self.ignore_preferred_terms_of_existing_pods
        )


class _NodeAffinityConfig(Struct, frozen=True, rename="camel"):
    added_affinity: NodeAffinity | None = None

    def validate(self, field: Field) -> None:
        if self.added_affinity is None:
            return
        field = field.child("addedAffinity")
        required = self.added_affinity.required_during_scheduling_ignored_during_execution
        if required is not None:
            validate_node_selector(required, field.child("requiredDuringSchedulingIgnoredDuringExecution"))
        preferred = field.child("preferredDuringSchedulingIgnoredDuringExecution")
        for at, term in preferred.iter_items(
            self.added_affinity.preferred_during_scheduling_ignored_during_execution
        ):
            validate_node_selector_term(term.preference, at.child("preference"), any_value=True)

    def args(self) -> NodeAffinity | None:
        return self.added_affinity


class _BalancedAllocationConfig(Struct, frozen=True):
    resources: tuple[ResourceSpec, ...] = DEFAULT_RESOURCES

    def validate(self, field: Field) -> None:
        seen = set()
        for at, resource in field.child("resources").iter_items(_apply_default_weights(self.resources)):
            if resource.name in seen:
                at.child("name").duplicate(resource.name)
            seen.add(resource.name)
            if resource.weight != 1:
                at.child("weight").report_invalid(resource.weight, "must be 1")

    def args(self) -> NodeResourcesBalancedAllocationArgs:
        return NodeResourcesBalancedAllocationArgs(_apply_default_weights(self.resources))


class _RequestedToCapacityRatio(Struct, frozen=True):
    shape: tuple[UtilizationShapePoint, ...] = ()


class _ScoringStrategy(Struct, frozen=True, rename="camel"):
    type: str = "LeastAllocated"
    resources: tuple[ResourceSpec, ...] = DEFAULT_RESOURCES
    requested_to_capacity_ratio: _RequestedToCapacityRatio | None = None


class _NodeResourcesFitConfig(Struct, frozen=True, rename="camel"):
    ignored_resources: tuple[str, ...] = ()
    ignored_resource_groups: tuple[str, ...] = ()
    scoring_strategy: _ScoringStrategy = _ScoringStrategy()

    def validate(self, field: Field) -> None:
        for at, name in field.child("ignoredResources").iter_items(self.ignored_resources):
            at.check(name, names.check_label_key)
        for at, group in field.child("ignoredResourceGroups").iter_items(self.ignored_resource_groups):
            if "/" in group:
                at.report_invalid(group, "resource group name can't contain '/'")
            at.check(group, names.check_label_key)
        strategy, field = self.scoring_strategy, field.child("scoringStrategy")
        field.child("type").require_one_of(strategy.type, _STRATEGIES)
        for at, resource in field.child("resources").iter_items(_apply_default_weights(strategy.resources)):
            if not 0 < resource.weight <= 100:
                detail = f"resource weight of {resource.name} not in valid range (0, 100]"
                at.child("weight").report_invalid(resource.weight, detail)
        ratio, field = strategy.requested_to_capacity_ratio, field.child("requestedToCapacityRatio")
        if strategy.type != _REQUESTED_TO_CAPACITY_RATIO:
            if ratio is not None:
                field.forbidden(f"must be nil when type is not {_REQUESTED_TO_CAPACITY_RATIO}")
        elif ratio is None:
            field.required(f"must be specified when type is {_REQUESTED_TO_CAPACITY_RATIO}")
        else:
            _validate_utilization_shape(ratio.shape, field.child("shape"))

    def args(self) -> NodeResourcesFitArgs:
        strategy = self.scoring_strategy
        ratio = strategy.requested_to_capacity_ratio
        return NodeResourcesFitArgs(
            strategy=strategy.type,  # type: ignore[arg-type]  # ``validate`` has checked it
            resources=_apply_default_weights(strategy.resources),
            shape=ratio.shape if ratio is not None else (),
            ignored_resources=frozenset(self.ignored_resources),
            ignored_resource_groups=frozenset(self.ignored_resource_groups),
        )


class _TopologySpreadConfig(Struct, frozen=True, rename="camel"):
    default_constraints: tuple[TopologySpreadConstraint, ...] = ()
    defaulting_type: ZeroIsUnset[str] = "System"

    def validate(self, field: Field) -> None:
        kind = field.child("defaultingType")
        if self.defaulting_type not in ("System", "List"):
            kind.add_not_supported_error(self.defaulting_type, ("System", "List"))
        elif self.defaulting_type == "System" and self.default_constraints:
            kind.report_invalid(self.defaulting_type, "when .defaultConstraints are not empty")
        seen = set()
        for at, constraint in field.child("defaultConstraints").iter_items(self.default_constraints):
            action = constraint.when_unsatisfiable
            if constraint.max_skew <= 0:
                at.child("maxSkew").report_invalid(constraint.max_skew, "not in valid range (0, inf)")
            at.child("topologyKey").check_required(
                constraint.topology_key, names.check_label_key, "can not be empty"
            )
            if not action:
                at.child("whenUnsatisfiable").required("can not be empty")
            else:
                at.child("whenUnsatisfiable").require_one_of(action, ("DoNotSchedule", "ScheduleAnyway"))
            if constraint.label_selector is not None:
                detail = "constraint must not define a selector, as they deduced for each pod"
                at.child("labelSelector").forbidden(detail)
            if (constraint.topology_key, action) in seen:
                at.duplicate(f"{{{constraint.topology_key}, {action}}}")
            seen.add((constraint.topology_key, action))

    def args(self) -> PodTopologySpreadArgs:
        return PodTopologySpreadArgs(self.defaulting_type, self.default_constraints)  # type: ignore[arg-type]  # ``validate`` has checked it


class _VolumeBindingConfig(Struct, frozen=True, rename="camel"):
    bind_timeout_seconds: int = 600
    shape: tuple[UtilizationShapePoint, ...] = ()

    def validate(self, field: Field) -> None:
        seconds = self.bind_timeout_seconds
        if seconds < 0:
            detail = "invalid BindTimeoutSeconds, should not be a negative value"
            field.child("bindTimeoutSeconds").report_invalid(seconds, detail)
        if self.shape not in ((), (UtilizationShapePoint(0, _MAX_SCORE), UtilizationShapePoint(100, 0))):
            detail = "only the default shape is supported, which prefers free storage; remove the field"
            field.child("shape").report_invalid(self.shape, detail)

    def args(self) -> None:
        return None

    def timeout(self) -> float:
        return float(self.bind_timeout_seconds)


class _DynamicResourcesConfig(Struct, frozen=True, rename="camel"):
    filter_timeout: Duration = Duration("10s")
    binding_timeout: Duration = Duration("10m")

    def validate(self, field: Field) -> None:
        for name, text, least, detail in (
            ("filterTimeout", self.filter_timeout, 0, "must be zero or positive"),
            ("bindingTimeout", self.binding_timeout, 1, "must be at least 1 second"),
        ):
            seconds = parse_duration_or_report_error(text, field.child(name))
            if seconds is not None and seconds < least:
                field.child(name).report_invalid(text, detail)

    def args(self) -> None:
        return None

    def timeout(self) -> float:
        return duration_seconds(self.binding_timeout)


ARGS_SCHEMAS: Final[Mapping[str, type[Any]]] = frozendict(
    {
        "DefaultPreemption": _PreemptionConfig,
        "DynamicResources": _DynamicResourcesConfig,
        "InterPodAffinity": _InterPodAffinityConfig,
        "NodeAffinity": _NodeAffinityConfig,
        "NodeResourcesBalancedAllocation": _BalancedAllocationConfig,
        "NodeResourcesFit": _NodeResourcesFitConfig,
        "PodTopologySpread": _TopologySpreadConfig,
        "VolumeBinding": _VolumeBindingConfig,
    }
)
"""Maps each plugin name to the class of its configuration.

Each class has a ``validate`` method, and an ``args`` method that returns the plugin's arguments. For plugins
that wait in PreBind, it also has a ``timeout`` in seconds.
"""


def parse_duration_or_report_error(text: Duration, field: Field) -> float | None:
    """Returns the duration in seconds, or reports an error to ``field`` and returns None."""
    try:
        return duration_seconds(text)
    except ValueError as error:
        field.report_invalid(text, str(error))
        return None


def _apply_default_weights(resources: tuple[ResourceSpec, ...]) -> tuple[ResourceSpec, ...]:
    """Applies defaults: an empty list means the default resources, and a weight of 0 means 1."""
    return tuple(each if each.weight else replace(each, weight=1) for each in resources) or DEFAULT_RESOURCES


def _validate_utilization_shape(shape: tuple[UtilizationShapePoint, ...], field: Field) -> None:
    if not shape:
        field.required("at least one point must be specified")
    for (at, point), before in zip(list(field.iter_items(shape))[1:], shape, strict=False):
        if before.utilization >= point.utilization:
            at.child("utilization").report_invalid(
                point.utilization, "values must be sorted in increasing order"
            )
            break
    for at, point in field.iter_items(shape):
        if not 0 <= point.utilization <= 100:
            at.child("utilization").report_invalid(point.utilization, "not in valid range [0, 100]")
        if not 0 <= point.score <= _MAX_SCORE:
            at.child("score").report_invalid(point.score, f"not in valid range [0, {_MAX_SCORE}]")
