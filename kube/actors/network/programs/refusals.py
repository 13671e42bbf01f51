"""Explains why no endpoint took a connection."""

from contextvars import Context

from kube.actors.network.programs.listeners import ListenerKey
from kube.actors.network.programs.view import ClusterView
from kube.actors.network.service_routes import DOMAIN, Route
from kube.base.logging import USER, get_logger
from kube.why.services import explain_service, select_pods


def log_refusal(key: ListenerKey, reason: str) -> None:
    target = f"{key.name}:{key.port}" if key.name else f"nodePort {key.port}"
    # In the listener's context, the line would name the reconcile that opened the listener as its cause.
    Context().run(get_logger(USER).warning, "a connection was refused", to=target, reason=reason)


def explain_refusal(view: ClusterView, key: ListenerKey, route: Route) -> str:
    """Returns an empty string if the pods are only not ready, which is normal while they start."""
    reasons = []
    if route.endpoints:
        number = route.endpoints[0][1]
        reasons.append(f"the endpoint runs no program that listens on the port {number}")
        if view.is_terminating(route.endpoints[0][0]):
            reasons.append(
                "Its pod is terminating. With a preStop sleep, it serves until it gets no more connections"
            )
        elif any(ip in view.programs_by_ip for ip, _ in route.endpoints):
            reasons.append("A pod without a readiness probe gets connections while it is still starting")
            reasons.append(f"If the program is a coroutine, it must listen on pod.port({number})")
        elif view.has_program_at(route.endpoints[0][0]):
            reasons.append("A pod without a readiness probe gets connections while it is still starting")
        else:
            reasons.append("If its pods are simulated, give their image a rule")
    service, port = view.find_service_port(key.name, key.port)
    if service is not None:
        pods = select_pods(service, view.pods.values())
        ports = [each for each in service.spec.ports if each.port == port]
        reasons += (each.text for each in explain_service(service, pods, ports))
        hostname = ".".join(key.name.removesuffix(f".svc.{DOMAIN}").split(".")[:-2])
        name = service.metadata.name
        known = {each.spec.hostname for each in pods if each.spec.subdomain == name}
        if hostname and not reasons and hostname not in known:
            return (
                f"no pod has the hostname {hostname} and the subdomain {name} (a StatefulSet's serviceName)"
            )
    return ". ".join(reasons)
