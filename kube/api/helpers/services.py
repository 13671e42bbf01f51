"""Functions that read the specs of services.

Source of the semantics: pkg/api/service, the API page "Service".
"""

from typing import Final

from kube.api.types.core_v1 import Service

CLUSTER_IP: Final = "ClusterIP"
NODE_PORT: Final = "NodePort"
LOAD_BALANCER: Final = "LoadBalancer"
EXTERNAL_NAME: Final = "ExternalName"

CLUSTER_IP_NONE: Final = "None"

DEFAULT_CIDR: Final = "10.96.0.0/12"
"""The default Service CIDR, the same as kubeadm's."""
SERVICE_CIDR_FINALIZER: Final = "networking.k8s.io/service-cidr-finalizer"
"""The finalizer that keeps a ServiceCIDR while Services have addresses in its range."""

NO_LOAD_BALANCER: Final = "NoLoadBalancer"
LOAD_BALANCER_FAILED: Final = "SyncLoadBalancerFailed"
"""The reason of the Event that is recorded when setting up a Service's load balancer fails."""


def is_headless(service: Service) -> bool:
    return service.spec.cluster_ips == (CLUSTER_IP_NONE,) or service.spec.cluster_ip == CLUSTER_IP_NONE


def is_externally_accessible(service: Service) -> bool:
    spec = service.spec
    return spec.type in (LOAD_BALANCER, NODE_PORT) or (spec.type == CLUSTER_IP and bool(spec.external_ips))


def requests_only_local_traffic(service: Service) -> bool:
    """Returns whether external traffic is only routed to endpoints on the node that receives it."""
    return service.spec.type in (LOAD_BALANCER, NODE_PORT) and service.spec.external_traffic_policy == "Local"


def wants_load_balancer(service: Service) -> bool:
    """Whether the cluster's default load balancer is responsible for the service."""
    return service.spec.type == LOAD_BALANCER and service.spec.load_balancer_class is None


def lacks_load_balancer(service: Service) -> bool:
    return wants_load_balancer(service) and not service.status.load_balancer.ingress


def needs_health_check(service: Service) -> bool:
    """Returns whether the Service needs a health check node port, which load balancers probe for local endpoints."""
    return service.spec.type == LOAD_BALANCER and requests_only_local_traffic(service)
