"""What load balancers and users read about kube-proxy itself."""

import asyncio
import json

from kube.api.types.core_v1 import Node, NodeSpec, Taint
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.proxy.proxy_health import HEALTH_TIMEOUT_SECONDS, ProxyHealthServer
from tests.clock import FakeClock

LEAVING = Taint(key="ToBeDeletedByClusterAutoscaler", effect="NoSchedule")


async def test_a_node_is_healthy_while_changes_take_effect_in_time(node):
    clock = FakeClock()
    health = ProxyHealthServer("nftables", clock, node)
    await health.start()

    async def get(address):
        output = await asyncio.to_thread(node.run, "curl", "-s", "-w", " %{http_code}", address)
        return tuple(output.rsplit(" ", 1))

    assert await get("127.0.0.1:10249/proxyMode") == ("nftables", "200")
    assert (await get("192.0.2.1:10256/elsewhere"))[1] == "404"
    assert (await get("192.0.2.1:10256/livez"))[1] == "200"
    assert (await get("192.0.2.1:10256/healthz"))[1] == "503", "there is no Node yet"
    health.node = Node()
    health.record_sync_queued()
    health.record_family_synced("IPv4")
    clock.advance(HEALTH_TIMEOUT_SECONDS - 1)
    assert (await get("192.0.2.1:10256/healthz"))[1] == "200"
    clock.advance(1)
    body, status = await get("192.0.2.1:10256/healthz")
    said = json.loads(body)
    assert (said["healthy"], said["nodeEligible"], said["status"]["IPv4"]["healthy"], status) == (
        False,
        True,
        False,
        "503",
    )
    health.record_all_synced()
    health.node = Node(spec=NodeSpec(taints=(LEAVING,)))
    assert [(await get(f"192.0.2.1:10256/{path}"))[1] for path in ("livez", "healthz")] == ["200", "503"]
    page, status = await get("127.0.0.1:10249/metrics")
    assert status == "200"
    assert 'kubeproxy_proxy_healthz_total{code="503"} 3.0\n' in page
    health.close()


def test_a_deleted_node_is_live_until_its_oldest_change_has_waited_too_long():
    clock = FakeClock()
    health = ProxyHealthServer("nftables", clock, None)
    health.node = Node(metadata=ObjectMeta(deletion_timestamp="2026-01-01T00:00:00Z"))
    assert health.handle_health_request("/healthz").status == 503
    for status in (200, 503):
        health.record_sync_queued()
        clock.advance(HEALTH_TIMEOUT_SECONDS / 2)
        response = health.handle_health_request("/livez")
        assert (response.status, "nodeEligible" in json.loads(response.body)) == (status, False)
