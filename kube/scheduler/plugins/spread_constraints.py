"""Finds a pod's topology spread constraints, falling back to the default constraints.

Semantics: pkg/scheduler/framework/plugins/podtopologyspread/common.go and plugins/helper/spread.go.
"""

from collections.abc import Iterable
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct

from kube.api.helpers.nodes import HOSTNAME_LABEL, ZONE_LABEL
from kube.api.types.apps_v1 import ReplicaSet, StatefulSet
from kube.api.types.core_v1 import Pod, ReplicationController, Service, TopologySpreadConstraint
from kube.apimachinery.labels import (
    Selector,
    from_label_selector,
    parse_selector_or_match_nothing,
    selector_from_set,
)
from kube.apimachinery.meta.accessor import controller_of
from kube.base.cache import LruCache
from kube.client.cache.by_selector import SELECTOR_INDEX, find_objects_that_select
from kube.client.cache.lister import Lister
from kube.client.cache.store import Indexer
from kube.scheduler.framework.handle import FrameworkHandle

DO_NOT_SCHEDULE: Final = "DoNotSchedule"
SCHEDULE_ANYWAY: Final = "ScheduleAnyway"
_HONOR: Final = "Honor"
_CACHE_SIZE: Final = 1024

SYSTEM_DEFAULTS: Final = (
    TopologySpreadConstraint(topology_key=HOSTNAME_LABEL, when_unsatisfiable=SCHEDULE_ANYWAY, max_skew=3),
    TopologySpreadConstraint(topology_key=ZONE_LABEL, when_unsatisfiable=SCHEDULE_ANYWAY, max_skew=5),
)


class PodTopologySpreadArgs(Struct, frozen=True):
    """The plugin's arguments. ``default_constraints`` are allowed only if ``defaulting_type`` is "List", and
    must not have a label selector.
    """

    defaulting_type: Literal["System", "List"] = "System"
    default_constraints: tuple[TopologySpreadConstraint, ...] = ()

    def __post_init__(self) -> None:
        if self.defaulting_type == "System" and self.default_constraints:
            raise ValueError('defaultingType: "System" allows no defaultConstraints')
        if any(each.label_selector is not None for each in self.default_constraints):
            raise ValueError("defaultConstraints: the selector is deduced for each pod")


class ParsedSpreadConstraint(Struct, frozen=True):
    """A parsed spread constraint. ``matches_itself`` is true if the selector matches the constraint's own
    pod.
    """

    topology_key: str
    max_skew: int
    is_hard: bool
    selector: Selector
    matches_itself: bool
    min_domains: int
    honors_affinity: bool
    honors_taints: bool


class PodSpreadConstraints(Struct, frozen=True, cache_hash=True):
    """A pod's topology spread constraints, usable as a cache key. If ``needs_all_keys`` is true, a node is
    scored only if it has all of the constraints' topology keys.
    """

    namespace: str
    items: tuple[ParsedSpreadConstraint, ...]
    needs_all_keys: bool


class SpreadConstraintResolver:
    """Finds a pod's topology spread constraints. A pod without any gets the default constraints, which use
    the label selectors of its Services and its controller.
    """

    def __init__(self, args: PodTopologySpreadArgs, handle: FrameworkHandle) -> None:
        self._is_system = args.defaulting_type == "System"
        self._defaults = SYSTEM_DEFAULTS if self._is_system else args.default_constraints
        self._services: Lister[Service] = Lister()
        self._workloads: dict[tuple[str, str], Lister[Any]] = {}
        if self._defaults:
            self._services = handle.lister(Service)
            if isinstance(self._services, Indexer):  # any other lister stays empty
                for name, function in SELECTOR_INDEX.items():
                    self._services.add_index(name, function)
            self._workloads = {
                ("v1", "ReplicationController"): handle.lister(ReplicationController),
                ("apps/v1", "ReplicaSet"): handle.lister(ReplicaSet),
                ("apps/v1", "StatefulSet"): handle.lister(StatefulSet),
            }
        self._versions: list[str] = []
        self._known: LruCache[Any, PodSpreadConstraints | None] = LruCache(_CACHE_SIZE)
        """Cached constraints. They are valid until a Service or workload changes."""

    def get_constraints(self, pod: Pod) -> PodSpreadConstraints | None:
        """Returns the pod's constraints, or None if it has no constraints. Raises SelectorError."""
        metadata, own = pod.metadata, pod.spec.topology_spread_constraints
        if not own and not metadata.labels and not metadata.owner_references:
            return None
        versions = [lister.resource_version for lister in (self._services, *self._workloads.values())]
        if versions != self._versions:
            self._versions = versions
            self._known.clear()
        owner = controller_of(metadata)
        key = (
            metadata.namespace,
            frozenset(metadata.labels.items()),
            owner and (owner.api_version, owner.kind, owner.name),
            own and msgspec.msgpack.encode(own),
        )
        if key not in self._known:
            self._known[key] = self._build_constraints(pod)
        return self._known[key]

    def _build_constraints(self, pod: Pod) -> PodSpreadConstraints | None:
        namespace, own = pod.metadata.namespace, pod.spec.topology_spread_constraints
        if own:
            items = (_parse_constraint(each, from_label_selector(each.label_selector), pod) for each in own)
            return PodSpreadConstraints(namespace, tuple(items), needs_all_keys=True)
        selector = self._default_selector(pod)
        if not self._defaults or selector.empty:
            return None
        items = (_parse_constraint(each, selector, pod) for each in self._defaults)
        return PodSpreadConstraints(namespace, tuple(items), needs_all_keys=not self._is_system)

    def _default_selector(self, pod: Pod) -> Selector:
        """Combines the selectors of the Services that select the pod and of the pod's controller. Returns an
        empty selector if the pod has no Service and no controller.
        """
        metadata = pod.metadata
        wanted: dict[str, str] = {}
        for service in find_objects_that_select(self._services, pod):
            wanted.update(service.spec.selector)
        owner = controller_of(metadata)
        lister = None if owner is None else self._workloads.get((owner.api_version, owner.kind))
        workload = None if lister is None or owner is None else lister.get(metadata.namespace, owner.name)
        if workload is None:
            return selector_from_set(wanted)
        if isinstance(workload, ReplicationController):
            return selector_from_set({**wanted, **workload.spec.selector})
        return selector_from_set(wanted).add(
            *parse_selector_or_match_nothing(workload.spec.selector).requirements
        )


def _parse_constraint(
    constraint: TopologySpreadConstraint, selector: Selector, pod: Pod
) -> ParsedSpreadConstraint:
    """Parses a constraint and merges its matchLabelKeys into the selector. The API server normally does this
    merge, but older pods may have been stored without it.
    """
    labels = pod.metadata.labels
    keys: Iterable[str] = constraint.match_label_keys
    selector = selector.add(
        *selector_from_set({key: labels[key] for key in keys if key in labels}).requirements
    )
    return ParsedSpreadConstraint(
        topology_key=constraint.topology_key,
        max_skew=constraint.max_skew,
        is_hard=constraint.when_unsatisfiable == DO_NOT_SCHEDULE,
        selector=selector,
        matches_itself=selector.matches(labels),
        min_domains=constraint.min_domains or 1,
        honors_affinity=(constraint.node_affinity_policy or _HONOR) == _HONOR,
        honors_taints=constraint.node_taints_policy == _HONOR,
    )
