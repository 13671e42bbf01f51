"""Explains why a Service of type LoadBalancer has no address."""

from collections.abc import Sequence

from kube.api.helpers.services import LOAD_BALANCER_FAILED, NO_LOAD_BALANCER
from kube.api.types.core_v1 import Event, Service
from kube.why.evidence import WhyFinding


def explain_missing_address(service: Service, events: Sequence[Event]) -> WhyFinding:
    """Explains why a LoadBalancer Service has no external address. ``events`` are the Service's events,
    oldest first.
    """
    if (name := service.spec.load_balancer_class) is not None:
        text = f"The Service has no external address. Only a controller for its loadBalancerClass {name} gives it one."
        return WhyFinding(NO_LOAD_BALANCER, text, "Check that this controller runs.")
    said = [each for each in events if each.reason in (LOAD_BALANCER_FAILED, NO_LOAD_BALANCER)]
    if said and said[-1].reason == LOAD_BALANCER_FAILED:
        return WhyFinding(LOAD_BALANCER_FAILED, said[-1].message)
    return WhyFinding(
        NO_LOAD_BALANCER,
        "The Service has the type LoadBalancer, but no controller has given it an external address.",
        "If this is a cluster of kube up, start it with --load-balancers. In Python, pass load_balancers=True.",
    )
