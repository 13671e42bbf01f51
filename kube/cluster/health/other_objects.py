"""Judges nodes, Services, and whatever else reports its state in conditions."""

from collections.abc import Collection, Iterator
from typing import Any

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.helpers.pods import is_pod_ready
from kube.api.readiness import is_status_current
from kube.api.types.core_v1 import Pod, Service
from kube.cluster.health import rules
from kube.cluster.health.index import ObjectIndex, ObjectKey, get_template_labels, identify, identify_target
from kube.cluster.health.rules import WORKLOAD_KINDS, Trouble
from kube.health.ledger import (
    GRACE_SECONDS,
    HUNG_SECONDS,
    START_SECONDS,
    HealthEntry,
    Ledger,
    WaitTracker,
)
from kube.why.services import explain_service, select_pods


def judge_node(
    node: Any, lease: Any, failure: str | None, index: ObjectIndex, ledger: Ledger
) -> list[Trouble]:
    """``failure`` says why the node's kubelet in this process has failed."""
    troubles = [] if failure is None else [Trouble(failure)]
    troubles += rules.iter_node_troubles(node, lease, index.now, index.started_at)
    for trouble in troubles:
        ledger.open_entry("nodes", f"node {node.metadata.name}").record_trouble(*trouble)
    return troubles


def judge_node_list(
    nodes: list[Any], healthy: int, running: Collection[str], waits: WaitTracker, ledger: Ledger
) -> None:
    """``healthy`` counts the nodes without trouble, and ``running`` names the kubelets in this process."""
    for name in sorted(set(running) - {each.metadata.name for each in nodes}):
        seconds = waits.measure(("node", name), done=0, waiting=1)
        ledger.open_entry("nodes", f"node {name}").record_trouble(
            "its kubelet runs, but its Node does not exist", seconds, GRACE_SECONDS
        )
    if nodes and all(each.spec.unschedulable for each in nodes):
        ledger.open_entry("nodes", "nodes").record("not checked", "all are cordoned, so no new pod can start")
    elif healthy:
        ledger.open_entry("nodes", "nodes" if healthy == len(nodes) else "other nodes").record(
            "healthy", f"{healthy:,} Ready, without pressure or missed heartbeats"
        )


def judge_service(service: Service, index: ObjectIndex, entry: HealthEntry) -> list[Pod]:
    """Returns its ready pods."""
    pods = select_pods(service, index.find_candidates("pod", service))
    if not pods:
        for each in index.find_candidates("template", service):
            if service.spec.selector.items() <= get_template_labels(each).items():
                entry.record("not checked", f"its {each.kind} {each.metadata.name} has no pods")
                return []
    for finding in explain_service(service, pods, service.spec.ports):
        if finding.reason == "UndeclaredTargetPort":
            entry.record("not checked", finding.text)
        else:
            age = rules.measure_age(service.metadata.creation_timestamp, index.now)
            entry.record_trouble(finding.text, age, START_SECONDS)
    ready = list(filter(is_pod_ready, pods))
    if pods:
        entry.record("healthy" if ready else "not checked", f"{len(ready)} of its {len(pods)} pods are ready")
    return ready


def iter_object_troubles(
    obj: Any,
    index: ObjectIndex,
    waits: WaitTracker,
    starting: Collection[ObjectKey],
    *,
    has_failing_metric: bool,
) -> Iterator[Trouble]:
    """Any object can be stuck in its deletion, or report a failure in a standard condition."""
    meta, is_custom = obj.metadata, isinstance(obj, CustomObject)
    if meta.deletion_timestamp:
        has_ending_pods = (meta.namespace or meta.name) in index.namespaces_with_ending_pods
        if stuck := rules.find_stuck_deletion(obj, index.now, has_ending_pods=has_ending_pods):
            yield stuck
    elif obj.kind == "HorizontalPodAutoscaler" and not is_custom:
        for each in rules.iter_bad_conditions(obj, index.now, is_starting=identify_target(obj) in starting):
            yield each._replace(is_symptom=has_failing_metric)
    elif is_custom or obj.kind not in WORKLOAD_KINDS:
        if is_custom and not is_status_current(obj):
            seconds = waits.measure((meta.uid, meta.generation), done=0, waiting=1)
            yield Trouble(
                "its controller has not observed its last change", seconds, HUNG_SECONDS, is_symptom=True
            )
        yield from rules.iter_bad_conditions(obj, index.now, is_starting=identify(obj) in starting)
