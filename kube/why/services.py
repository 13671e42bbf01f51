"""Explains why a Service does not lead to pods, however healthy they are."""

from collections.abc import Iterable, Iterator, Sequence

from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.core_v1 import Pod, Service, ServicePort
from kube.kubelet.container import all_containers
from kube.why.evidence import WhyFinding


def select_pods(service: Service, pods: Iterable[Pod]) -> list[Pod]:
    if not service.spec.selector:
        return []
    return [
        pod
        for pod in pods
        if pod.metadata.namespace == service.metadata.namespace
        and service.spec.selector.items() <= pod.metadata.labels.items()
        and not is_pod_terminal(pod)
    ]


def explain_service(
    service: Service, pods: Sequence[Pod], ports: Iterable[ServicePort]
) -> Iterator[WhyFinding]:
    """Checks the selector, and the given ports of the Service. ``pods`` are those that it selects."""
    name, selector = service.metadata.name, service.spec.selector
    if not selector or service.spec.type == "ExternalName":
        return
    if not pods:
        labels = ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
        yield WhyFinding(
            "NoPods", f"The Service {name} selects {labels}, but no running pod has these labels."
        )
        return
    declared = {
        (port.container_port, port.name)
        for pod in pods
        for each in all_containers(pod.spec)
        for port in each.ports
    }
    listed = ", ".join(f"{number} ({label})" if label else str(number) for number, label in sorted(declared))
    for target in (port.target_port for port in ports):
        if any(target in each for each in declared):
            continue
        text = f"The Service {name} has the targetPort {target}, but its pods declare {listed or 'no port'}."
        if isinstance(target, str):
            yield WhyFinding("UnknownTargetPort", text, "Use the same name in the Service and in the pods.")
        elif declared and service.spec.cluster_ip != "None":  # clients of a headless Service choose the port
            yield WhyFinding(
                "UndeclaredTargetPort", f"{text} That works only if they also listen on {target}."
            )
