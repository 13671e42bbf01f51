import pytest

from kube.api.helpers import services
from kube.api.types.core_v1 import Service, ServiceSpec


@pytest.mark.parametrize(
    ("spec", "headless", "external", "health"),
    [
        ({"type": "ClusterIP", "cluster_ip": "10.0.0.1"}, False, False, False),
        ({"type": "ClusterIP", "cluster_ip": "None", "cluster_ips": ("None",)}, True, False, False),
        ({"type": "ClusterIP", "external_ips": ("192.0.2.1",)}, False, True, False),
        ({"type": "NodePort", "external_traffic_policy": "Local"}, False, True, False),
        ({"type": "LoadBalancer", "external_traffic_policy": "Local"}, False, True, True),
        (
            {"type": "LoadBalancer", "allocate_load_balancer_node_ports": False},
            False,
            True,
            False,
        ),
        ({"type": "ExternalName"}, False, False, False),
    ],
)
def test_service_predicates_classify_a_service(spec, headless, external, health):
    service = Service(spec=ServiceSpec(**spec))
    assert services.is_headless(service) is headless
    assert services.is_externally_accessible(service) is external
    assert services.needs_health_check(service) is health
