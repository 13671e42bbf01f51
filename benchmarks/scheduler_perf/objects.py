"""The nodes, pods and Services of the workloads, by the names of their templates in Kubernetes' scheduler_perf."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.nodes import HOSTNAME_LABEL, ZONE_LABEL
from kube.api.types.core_v1 import (
    Affinity,
    Container,
    ContainerPort,
    ContainerRestartRule,
    ContainerRestartRuleOnExitCodes,
    Node,
    NodeAffinity,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    NodeSpec,
    NodeStatus,
    Pod,
    PodAffinity,
    PodAffinityTerm,
    PodAntiAffinity,
    PodSchedulingGate,
    PodSpec,
    ResourceRequirements,
    SecretVolumeSource,
    Service,
    ServicePort,
    ServiceSpec,
    Taint,
    TopologySpreadConstraint,
    Volume,
    WeightedPodAffinityTerm,
)
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apimachinery.quantity import Quantity

PRIORITY: Final = PriorityClass(metadata=ObjectMeta(name="scheduler-perf-high"), value=10)
NAMED_NODE: Final = "scheduler-perf-node"
BLUE, GREEN, RED, YELLOW = ({"color": color} for color in ("blue", "green", "red", "yellow"))
APP: Final = {"app": "scheduler-perf"}
TEAM: Final = {"team": "devops"}
"""A label on all namespaces that the workloads create."""
BY_NAME: Final[Mapping[str, Any]] = {"namespaces": ("sched-1", "sched-0")}
BY_LABEL: Final[Mapping[str, Any]] = {"namespace_selector": LabelSelector(match_labels=TEAM)}


def node(name: str, *, zone: str = "", pods: int = 110, taints: tuple[Taint, ...] = ()) -> Node:
    sizes = {"cpu": Quantity("4"), "memory": Quantity("32Gi"), "pods": Quantity(str(pods))}
    labels = {HOSTNAME_LABEL: name, ZONE_LABEL: zone} if zone else {HOSTNAME_LABEL: name}
    return Node(
        metadata=ObjectMeta(name=name, labels=labels),
        spec=NodeSpec(taints=taints),
        status=NodeStatus(allocatable=sizes, capacity=sizes),
    )


def _pod(
    labels: Mapping[str, str] | None = None, *, cpu: str = "100m", finalizer: str = "", **spec: Any
) -> Pod:
    """An empty ``cpu`` gives a pod without requests."""
    requests = {"cpu": Quantity(cpu), "memory": Quantity("500Mi")} if cpu else {}
    container = Container(
        name="pause",
        image="registry.k8s.io/pause:3.10.1",
        ports=(ContainerPort(container_port=80),) if cpu else (),
        resources=ResourceRequirements(requests=requests),
    )
    metadata = ObjectMeta(labels=labels or {}, finalizers=(finalizer,) if finalizer else ())
    return Pod(
        metadata=metadata, spec=PodSpec(containers=(container,), scheduler_name="default-scheduler", **spec)
    )


def _terms(labels: Mapping[str, str], key: str, scope: Mapping[str, Any], *, likes: bool) -> dict[str, Any]:
    """Returns one affinity term: preferred with weight 1 if ``likes``, and otherwise required."""
    term = PodAffinityTerm(topology_key=key, label_selector=LabelSelector(match_labels=labels), **scope)
    if likes:
        preferred = (WeightedPodAffinityTerm(weight=1, pod_affinity_term=term),)
        return {"preferred_during_scheduling_ignored_during_execution": preferred}
    return {"required_during_scheduling_ignored_during_execution": (term,)}


def near(labels: Mapping[str, str], key: str, scope: Mapping[str, Any], *, likes: bool = False) -> Affinity:
    return Affinity(pod_affinity=PodAffinity(**_terms(labels, key, scope, likes=likes)))


def apart(labels: Mapping[str, str], scope: Mapping[str, Any], *, likes: bool = False) -> Affinity:
    return Affinity(pod_anti_affinity=PodAntiAffinity(**_terms(labels, HOSTNAME_LABEL, scope, likes=likes)))


def on_nodes(term: NodeSelectorTerm) -> Affinity:
    required = NodeSelector(node_selector_terms=(term,))
    return Affinity(node_affinity=NodeAffinity(required_during_scheduling_ignored_during_execution=required))


def spread(labels: Mapping[str, str], key: str, skew: int, action: str, **more: Any) -> dict[str, Any]:
    selector = LabelSelector(match_labels=labels)
    constraint = TopologySpreadConstraint(
        topology_key=key, max_skew=skew, when_unsatisfiable=action, label_selector=selector, **more
    )
    return {"topology_spread_constraints": (constraint,)}


_IN_ZONES: Final = NodeSelectorRequirement(key=ZONE_LABEL, operator="In", values=("zone1", "zone2"))
_NAMED: Final = NodeSelectorRequirement(key="metadata.name", operator="In", values=(NAMED_NODE,))
_HIGH: Final[Mapping[str, Any]] = {"priority": PRIORITY.value, "priority_class_name": PRIORITY.metadata.name}
_GATE: Final = (PodSchedulingGate(name="test.k8s.io/hold"),)
_SECRET: Final = Volume(name="secret", secret=SecretVolumeSource(secret_name="secret"))
_FOO: Final = {"foo": "bar"}
RESTART_ALL: Final = "RestartAllContainersOnContainerExits"
"""A feature that nodes must declare for pods that need it."""


def _needing_a_feature() -> Pod:
    """Returns a pod with pod-level resources, whose containers all restart when one exits with code 1."""
    codes = ContainerRestartRuleOnExitCodes(operator="In", values=(1,))
    rule = ContainerRestartRule(action="RestartAllContainers", exit_codes=codes)
    sizes = {"cpu": Quantity("100m"), "memory": Quantity("200Mi")}
    pod = _pod(cpu="", resources=ResourceRequirements(requests=sizes))
    container = replace(pod.spec.containers[0], restart_policy="Never", restart_policy_rules=(rule,))
    return replace(pod, spec=replace(pod.spec, containers=(container,)))


_HONOR: Final = {"node_affinity_policy": "Honor", "node_taints_policy": "Honor"}

PODS: Final[Mapping[str, Pod]] = {
    "pod-default": _pod(),
    "light-pod": _pod(cpu="", termination_grace_period_seconds=0),
    "pod-with-label": _pod(APP, cpu=""),
    "pod-with-secret-volume": _pod(volumes=(_SECRET,)),
    "pod-with-pod-level-resources": _needing_a_feature(),
    "pod-with-finalizer": _pod(cpu="", finalizer="test.k8s.io/finalizer"),
    "gated-pod": _pod(cpu="", scheduling_gates=_GATE),
    "gated-pod-with-pod-affinity": _pod(
        APP, cpu="", scheduling_gates=_GATE, affinity=near(APP, HOSTNAME_LABEL, {})
    ),
    "pod-low-priority": _pod(cpu="900m", termination_grace_period_seconds=0),
    "pod-high-priority": _pod(cpu="3", **_HIGH),
    "pod-high-priority-large-cpu": _pod(cpu="9", **_HIGH),
    "daemonset-pod": _pod(cpu="", affinity=on_nodes(NodeSelectorTerm(match_fields=(_NAMED,)))),
    "pod-with-node-affinity": _pod(affinity=on_nodes(NodeSelectorTerm(match_expressions=(_IN_ZONES,)))),
    "pod-with-pod-affinity": _pod(BLUE, affinity=near(BLUE, ZONE_LABEL, BY_NAME)),
    "pod-with-pod-anti-affinity": _pod(GREEN, affinity=apart(GREEN, BY_NAME)),
    "pod-with-pod-anti-affinity-label": _pod(GREEN),
    "pod-with-preferred-pod-affinity": _pod(RED, affinity=near(RED, HOSTNAME_LABEL, BY_NAME, likes=True)),
    "pod-with-preferred-pod-anti-affinity": _pod(YELLOW, affinity=apart(YELLOW, BY_NAME, likes=True)),
    "pod-affinity-ns-selector": _pod(BLUE, affinity=near(BLUE, ZONE_LABEL, BY_LABEL)),
    "pod-anti-affinity-ns-selector": _pod(GREEN, affinity=apart(GREEN, BY_LABEL)),
    "pod-preferred-affinity-ns-selector": _pod(RED, affinity=near(RED, HOSTNAME_LABEL, BY_LABEL, likes=True)),
    "pod-preferred-anti-affinity-ns-selector": _pod(GREEN, affinity=apart(GREEN, BY_LABEL, likes=True)),
    "pod-with-topology-spreading": _pod(BLUE, **spread(BLUE, ZONE_LABEL, 5, "DoNotSchedule")),
    "pod-with-preferred-topology-spreading": _pod(BLUE, **spread(BLUE, ZONE_LABEL, 5, "ScheduleAnyway")),
    "pod-with-node-inclusion-policy": _pod(
        _FOO, **spread(_FOO, HOSTNAME_LABEL, 1, "DoNotSchedule", **_HONOR)
    ),
}


def service(name: str, selector: Mapping[str, str] = APP) -> Service:
    spec = ServiceSpec(selector=selector, ports=(ServicePort(port=80, protocol="TCP"),))
    return Service(metadata=ObjectMeta(name=name, namespace="default"), spec=spec)


CHURNED: Final[Mapping[str, Callable[[str], Any]]] = {
    "churn/node-default": lambda name: node(name, pods=0),
    "churn/service-default": lambda name: service(name, {"app": "foo"}),
}
"""The churn templates for objects other than pods."""
