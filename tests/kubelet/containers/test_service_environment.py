"""Containers are told the addresses of Services."""

from kube.api.types.core_v1 import Service, ServicePort, ServiceSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.kubelet.containers.service_environment import build_service_env_vars


def service(name: str, namespace: str, ip: str, *ports: ServicePort) -> Service:
    return Service(
        metadata=ObjectMeta(name=name, namespace=namespace), spec=ServiceSpec(cluster_ip=ip, ports=ports)
    )


SERVICES = (
    service("kubernetes", "default", "10.96.0.1", ServicePort(name="https", port=443)),
    service("my-db", "shop", "10.96.0.7", ServicePort(port=5432, protocol="TCP")),
    service("headless", "shop", "None", ServicePort(port=1)),
    service("other", "bank", "10.96.0.8", ServicePort(port=1)),
)


def test_a_pod_gets_env_vars_for_its_namespaces_services_and_kubernetes() -> None:
    found = build_service_env_vars(SERVICES, "shop", links=True)
    assert {name: value for name, value in found.items() if name.startswith("MY_DB")} == {
        "MY_DB_SERVICE_HOST": "10.96.0.7",
        "MY_DB_SERVICE_PORT": "5432",
        "MY_DB_PORT": "tcp://10.96.0.7:5432",
        "MY_DB_PORT_5432_TCP": "tcp://10.96.0.7:5432",
        "MY_DB_PORT_5432_TCP_PROTO": "tcp",
        "MY_DB_PORT_5432_TCP_PORT": "5432",
        "MY_DB_PORT_5432_TCP_ADDR": "10.96.0.7",
    }
    assert found["KUBERNETES_SERVICE_PORT_HTTPS"] == "443"
    assert not any(name.startswith(("HEADLESS", "OTHER")) for name in found)


def test_without_service_links_only_the_kubernetes_service_has_env_vars() -> None:
    found = build_service_env_vars(SERVICES, "shop", links=False)
    assert all(name.startswith("KUBERNETES_") for name in found)
