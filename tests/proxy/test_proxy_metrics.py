"""The metrics of one kube-proxy: what Prometheus' rules for clusters look at."""

from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.proxy.proxy_metrics import ProxyMetrics
from kube.proxy.service_port import IPV4, ServicePort, ServicePortName
from kube.proxy.virtual_server import VirtualServer

START = 1_700_000_000.0
NAME = ServicePortName("default", "web", "", "TCP")
TRIGGER = "endpoints.kubernetes.io/last-change-trigger-time"


def changed_at(seconds: float) -> EndpointSlice:
    return EndpointSlice(
        metadata=ObjectMeta(name="web-1", annotations={TRIGGER: time_from_unix_seconds(seconds)}),
        address_type=IPV4,
    )


def test_network_programming_latency_is_measured():
    metrics = ProxyMetrics(START)
    metrics.record_change(EndpointSlice, changed_at(START - 5))  # before kube-proxy has started
    metrics.record_sync(IPV4, {}, 0.01, START + 1)
    assert "network_programming" not in metrics.render()
    metrics.record_change(EndpointSlice, changed_at(START + 10))
    metrics.record_change(Service, Service())
    metrics.record_sync("IPv6", {}, 0.01, START + 11)
    assert "kubeproxy_sync_proxy_rules_service_changes_pending 1.0\n" in metrics.render()
    metrics.record_sync(IPV4, {}, 0.01, START + 12)
    metrics.record_all_synced()
    page = metrics.render()
    assert 'kubeproxy_network_programming_duration_seconds_sum{ip_family="IPv4"} 2.0\n' in page
    assert "kubeproxy_sync_proxy_rules_service_changes_pending 0.0\n" in page
    assert "kubeproxy_sync_proxy_rules_endpoint_changes_total 2.0\n" in page


def test_services_whose_traffic_stays_on_a_node_without_endpoints_are_counted():
    metrics = ProxyMetrics(START)
    line = 'kubeproxy_sync_proxy_rules_no_local_endpoints_total{ip_family="IPv4",traffic_policy="internal"}'
    port = ServicePort("TCP", "10.96.0.1", 80, internal_local=True)
    elsewhere = VirtualServer(port, has_endpoints=True)
    for server, count in (
        (elsewhere, 1),
        (VirtualServer(port, local=(("10.244.0.2", 80),)), 0),
        (elsewhere, 1),
        (None, 0),
    ):
        metrics.record_sync(IPV4, {NAME: server}, 0.01, START)
        assert f"{line} {float(count)}\n" in metrics.render()
