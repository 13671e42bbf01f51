"""NodeResourcesFit: filters out nodes without enough free resources for the pod, and scores nodes by their
resource usage.

Semantics: pkg/scheduler/framework/plugins/noderesources (fit.go, least_allocated.go, most_allocated.go,
requested_to_capacity_ratio.go).
"""

from collections.abc import Collection, Container
from typing import Any, Final, Literal

import numpy as np
from msgspec import Struct

from kube.api.helpers.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, PODS
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery.quantity import parse_quantity
from kube.scheduler.cache.columns import FLOAT_EXACT_AMOUNT_LIMIT, AnyArray, Bools, Ints, NodeColumns, RowView
from kube.scheduler.cache.derived import FloatResourceColumns
from kube.scheduler.cache.pod_facts import PodInfo, PodSchedulingProperties, to_scheduler_units
from kube.scheduler.framework.cycle_state import CycleState
from kube.scheduler.framework.events import ActionType, ClusterEvent, ClusterEventWithHint, EventResource
from kube.scheduler.framework.interface import VectorPlugin
from kube.scheduler.framework.status import MAX_NODE_SCORE, Code, Status
from kube.scheduler.plugins.resource_allocation import (
    DEFAULT_RESOURCES,
    ResourceSpec,
    collect_scored_resource_columns,
    floor_percentage,
    scored_resource_memoryviews,
)

TOO_MANY_PODS: Final = "Too many pods"
MAX_UTILIZATION: Final = 100
MAX_SHAPE_SCORE: Final = 10

_TOO_MANY_PODS_BIT: Final = 1
_UNRESOLVABLE_BIT: Final = 2
_FIRST_REQUEST_BIT: Final = 4
_MAX_RESOURCES_IN_INT64_MASK: Final = 61
"""Rejection reasons are bitmasks with one bit per requested resource. If a pod requests more resources than
this, the masks don't fit in an int64, and Python integers are used instead.
"""
_STANDARD_RESOURCES: Final = (CPU, MEMORY, EPHEMERAL_STORAGE)
_NODE_CHANGE_EVENT: Final = ClusterEvent(
    EventResource.NODE, ActionType.ADD | ActionType.UPDATE_NODE_ALLOCATABLE
)
_POD_DELETE_OR_SCALE_DOWN_EVENT: Final = ClusterEvent(
    EventResource.ASSIGNED_POD, ActionType.DELETE | ActionType.UPDATE_POD_SCALE_DOWN
)
_DEVICE_CLASS_EVENT: Final = ClusterEvent(
    EventResource.DEVICE_CLASS, ActionType.ADD | ActionType.UPDATE_OTHER
)
_REQUESTS_STATE_KEY: Final = "NodeResourcesFit requests"
"""The CycleState key that caches the pod's resource requests and the nodes' amounts of the requested resources."""
_PENDING_POD_UPDATE_EVENT: Final = ClusterEvent(
    EventResource.UNSCHEDULED_POD, ActionType.UPDATE_POD_SCALE_DOWN
)

Strategy = Literal["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"]


class UtilizationShapePoint(Struct, frozen=True):
    """A point on the scoring curve: a score from 0 to 10 at a utilization in percent."""

    utilization: int
    score: int


class NodeResourcesFitArgs(Struct, frozen=True):
    """The plugin's arguments. ``shape`` is the scoring curve of the RequestedToCapacityRatio strategy, sorted
    by utilization. Only extended resources can be ignored.
    """

    strategy: Strategy = "LeastAllocated"
    resources: tuple[ResourceSpec, ...] = DEFAULT_RESOURCES
    shape: tuple[UtilizationShapePoint, ...] = ()
    ignored_resources: frozenset[str] = frozenset()
    ignored_resource_groups: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        points = [point.utilization for point in self.shape]
        if self.strategy == "RequestedToCapacityRatio" and not points:
            raise ValueError("at least one point must be specified")
        if points != sorted(dict.fromkeys(points)):
            raise ValueError("utilization values must be sorted")


class NodeResourcesFit(VectorPlugin):
    name = "NodeResourcesFit"
    reads_pods = True
    reads_only_amounts = True

    def __init__(self, args: NodeResourcesFitArgs | None = None, devices: Container[str] = ()) -> None:
        """``devices`` names the extended resources that DRA devices can provide. On nodes that don't list
        such a resource as allocatable, this plugin leaves the check to DynamicResources.
        """
        self._devices = devices
        self._args = args or NodeResourcesFitArgs()
        self._resources = self._args.resources
        self._is_default = self._args.strategy == "LeastAllocated" and self._resources == DEFAULT_RESOURCES
        self._usage = FloatResourceColumns()

    # Filter

    def _non_ignored_requests(self, facts: PodSchedulingProperties) -> Collection[tuple[str, int]]:
        args = self._args
        if not args.ignored_resources and not args.ignored_resource_groups:
            return facts.requests.items()
        return [
            (name, amount)
            for name, amount in facts.requests.items()
            if name in _STANDARD_RESOURCES
            or (
                name not in args.ignored_resources
                and name.partition("/")[0] not in args.ignored_resource_groups
            )
        ]

    def filter_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Bools | None:  # noqa: ARG002  # required by the interface
        columns, rows = view.columns, view.rows
        rejected: Bools = columns.pod_count[rows] >= columns.allowed_pods[rows]
        for name, amount in self._non_ignored_requests(pod.facts):
            allocatable, requested = columns.resources.amounts_for_nodes(name, rows)
            lacking = requested > allocatable - amount
            if name in self._devices:
                lacking &= allocatable > 0
            rejected |= lacking
        return rejected

    def codes_of(self, state: CycleState, pod: PodInfo, view: RowView) -> AnyArray:  # noqa: ARG002  # required by the interface
        """Returns a bitmask of rejection reasons for each node. There is a bit for:
        - too many pods
        - a pod that would not fit even on the empty node
        - each insufficient resource
        """
        columns, rows = view.columns, view.rows
        requests = self._non_ignored_requests(pod.facts)
        kind = np.int64 if len(requests) <= _MAX_RESOURCES_IN_INT64_MASK else np.object_
        codes: AnyArray = (columns.pod_count[rows] >= columns.allowed_pods[rows]).astype(kind)
        for i, (name, amount) in enumerate(requests):
            allocatable, requested = columns.resources.amounts_for_nodes(name, rows)
            lacking = requested > allocatable - amount
            if name in self._devices:
                lacking &= allocatable > 0
            codes |= lacking.astype(kind) * (_FIRST_REQUEST_BIT << i)
            codes |= (lacking & (allocatable < amount)).astype(kind) * _UNRESOLVABLE_BIT
        return codes

    def filter_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        if columns.pod_count.item(row) >= columns.allowed_pods.item(row):
            return 1
        requests = state.data.get(_REQUESTS_STATE_KEY)
        if requests is None:
            requests = [
                (*columns.resources.allocatable_and_requested_views(name), name, amount)
                for name, amount in self._non_ignored_requests(pod.facts)
            ]
            state.write(_REQUESTS_STATE_KEY, requests)
        for whole, used, name, amount in requests:
            allocatable = whole[row]
            if used[row] + amount > allocatable and (allocatable or name not in self._devices):
                return 1
        return 0

    def status_of(self, state: CycleState, pod: PodInfo, code: int) -> Status:  # noqa: ARG002  # required by the interface
        reasons = [TOO_MANY_PODS] if code & _TOO_MANY_PODS_BIT else []
        for i, (name, _) in enumerate(self._non_ignored_requests(pod.facts)):
            if code & (_FIRST_REQUEST_BIT << i):
                reasons.append(f"Insufficient {name}")
        beyond = bool(code & _UNRESOLVABLE_BIT)
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE if beyond else Code.UNSCHEDULABLE, tuple(reasons))

    # Score

    def score_all(self, state: CycleState, pod: PodInfo, view: RowView) -> Ints | None:  # noqa: ARG002  # required by the interface
        usage, columns = self._usage, view.columns
        if (
            self._is_default
            and columns.exact
            and max(pod.facts.requests.values(), default=0) < FLOAT_EXACT_AMOUNT_LIMIT
        ):
            cpu, memory = columns.resource(CPU)[0], columns.resource(MEMORY)[0]
            usage.refresh_from_integer_arrays(
                columns, [(cpu, columns.non_zero_cpu), (memory, columns.non_zero_memory)]
            )
            if not usage.lacking:
                return self._score_least_allocated_fast(pod.facts, view)
        return self._score_with_general_formula(pod.facts, view)

    def _score_least_allocated_fast(self, facts: PodSchedulingProperties, view: RowView) -> Ints:
        """The fast path for the default strategy, used when every node has allocatable CPU and memory."""
        rows = view.rows
        total: Ints | None = None
        for i, added in enumerate((facts.non_zero_milli_cpu, facts.non_zero_memory)):
            whole = self._usage.whole[i][rows]
            part = whole - self._usage.used[i][rows]
            part -= added
            np.maximum(part, 0.0, out=part)
            part *= 100.0
            part /= whole
            score = part.astype(np.int64)
            total = score if total is None else np.add(total, score, out=total)
        assert total is not None
        return np.right_shift(total, 1, out=total)

    def _score_with_general_formula(self, facts: PodSchedulingProperties, view: RowView) -> Ints:
        score = np.zeros(view.size, np.int64)
        weights: Ints | None = None
        total = 0
        exact = view.columns.exact
        columns, rows = view.columns, view.rows
        for weight, whole, used, added in collect_scored_resource_columns(
            facts, columns, self._resources, use_requested=False
        ):
            allocatable, requested = whole[rows], used[rows]
            absent = allocatable == 0
            free = np.maximum(np.maximum(allocatable - requested, 0) - added, 0)
            part = self._score_resource(allocatable, free, exact=exact)
            if absent.any():
                part[absent] = 0
                weights = np.zeros(view.size, np.int64) if weights is None else weights
                weights -= weight * absent
            if self._args.strategy == "RequestedToCapacityRatio":
                weights = np.zeros(view.size, np.int64) if weights is None else weights
                weights -= weight * ((part <= 0) & ~absent)
                part = np.maximum(part, 0)
            score += part if weight == 1 else part * weight
            total += weight
        return self._weighted_average(score, total if weights is None else weights + total)

    def _score_resource(self, allocatable: Ints, free: Ints, *, exact: bool) -> Ints:
        """Returns one resource's score from 0 to 100. The score is undefined on nodes that lack the resource."""
        divisor = np.maximum(allocatable, 1)
        match self._args.strategy:
            case "LeastAllocated":
                return floor_percentage(free, divisor, exact=exact)
            case "MostAllocated":
                return floor_percentage(allocatable - free, divisor, exact=exact)
            case "RequestedToCapacityRatio":
                used = floor_percentage(allocatable - free, divisor, exact=exact)
                table = np.array(
                    [self._score_for_utilization(i) for i in range(MAX_UTILIZATION + 1)], np.int64
                )
                return table[used]

    def _weighted_average(self, score: Ints, weights: int | Ints) -> Ints:
        divisor = np.maximum(weights, 1)
        if self._args.strategy == "RequestedToCapacityRatio":
            score, divisor = 2 * score + divisor, 2 * divisor  # makes // below round to the nearest integer
        result: Ints = score // divisor
        return result

    def _score_for_utilization(self, utilization: int) -> int:
        """Returns the score (0 to 100) at this utilization, by linear interpolation between the points of the
        scoring curve.
        """
        shape, scale = self._args.shape, MAX_NODE_SCORE // MAX_SHAPE_SCORE
        for i, point in enumerate(shape):
            if utilization <= point.utilization:
                if i == 0:
                    return point.score * scale
                before = shape[i - 1]
                rise = (point.score - before.score) * scale * (utilization - before.utilization)
                run = point.utilization - before.utilization
                return before.score * scale + (abs(rise) // run) * (1 if rise >= 0 else -1)
        return shape[-1].score * scale

    def score_row(self, state: CycleState, pod: PodInfo, columns: NodeColumns, row: int) -> int:
        score = weights = 0
        strategy = self._args.strategy
        parts = state.data.get(self.name)
        if parts is None:
            parts = scored_resource_memoryviews(pod.facts, columns, self._resources, use_requested=False)
            state.write(self.name, parts)
        for weight, total, taken, added in parts:
            allocatable = total[row]
            if not allocatable:
                continue
            requested = taken[row] + added
            if strategy == "LeastAllocated":
                part = (allocatable - requested) * 100 // allocatable if requested < allocatable else 0
            elif strategy == "MostAllocated":
                part = min(requested, allocatable) * 100 // allocatable
            else:
                used = MAX_UTILIZATION if requested > allocatable else requested * 100 // allocatable
                part = self._score_for_utilization(used)
                if part <= 0:
                    continue
            score += part * weight
            weights += weight
        if not weights:
            return 0
        if strategy == "RequestedToCapacityRatio":
            return (2 * score + weights) // (2 * weights)
        return score // weights

    # Queueing hints

    def events_to_register(self) -> tuple[ClusterEventWithHint, ...]:
        return (
            ClusterEventWithHint(_POD_DELETE_OR_SCALE_DOWN_EVENT, self._pod_change_may_help),
            ClusterEventWithHint(_PENDING_POD_UPDATE_EVENT),
            ClusterEventWithHint(_NODE_CHANGE_EVENT, self._node_change_may_help),
            ClusterEventWithHint(_DEVICE_CLASS_EVENT, self._device_class_change_may_help),
        )

    def _pod_change_may_help(self, pod: Pod, old: Pod, new: Pod | None) -> bool:
        """Returns whether a change to an assigned pod may make room for the pending ``pod``. This is true for
        any deletion, and for a scale-down of a resource that ``pod`` requests.
        """
        if new is None:
            return True
        # The room becomes free when the kubelet reports the resize, and by then the spec no longer changes.
        before, after = (PodSchedulingProperties(each, use_status=True).requests for each in (old, new))
        return any(
            before.get(name, 0) > after.get(name, 0)
            for name, _ in self._non_ignored_requests(PodSchedulingProperties(pod))
        )

    def _device_class_change_may_help(self, pod: Pod, _old: Any, _new: Any) -> bool:
        """Returns whether one of the pod's resources may now be available as DRA devices."""
        return any(name in self._devices for name in PodSchedulingProperties(pod).requests)

    def _node_change_may_help(self, pod: Pod, old: Node | None, node: Node) -> bool:
        """Returns whether the node is large enough for the pod, and either is new or may have gained
        resources that the pod needs. As in Filter, DRA devices are left to DynamicResources.
        """
        requests = dict(self._non_ignored_requests(PodSchedulingProperties(pod)))
        offered = {name: _allocatable_amount(node, name) for name in (PODS, *requests)}
        devices = {name for name in requests if name in self._devices and not offered[name]}
        if offered[PODS] <= 0 or any(requests[name] > offered[name] for name in requests.keys() - devices):
            return False
        if old is None or devices:
            return True
        return any(amount > _allocatable_amount(old, name) for name, amount in offered.items())


def _allocatable_amount(node: Node, resource: str) -> int:
    allocatable = node.status.allocatable
    return (
        to_scheduler_units(resource, parse_quantity(allocatable[resource])) if resource in allocatable else 0
    )
