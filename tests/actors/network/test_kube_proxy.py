"""The actor kube-proxy with a real API server in the same process, and a proxier that records what it gets."""

import asyncio

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.actors.network.kube_proxy import KubeProxy, WaitUntilSynced
from kube.actors.object_changes import ObjectChanged
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import Service, ServicePort, ServiceSpec
from kube.api.types.discovery_v1 import EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.base.clock import LoopClock
from kube.proxy.network import ProcessNetworkNamespace
from kube.proxy.proxier import ProxierError
from kube.proxy.proxy_health import ProxyHealthServer
from tests.proxy.objects import endpoint, endpoint_slice, service
from tests.store.waiting import until


class Recorder:
    def __init__(self):
        self.servers = {}
        self.settings = None
        self.attempts = self.failures = 0
        self.closed = False

    async def sync(self, changes, settings, now):
        self.settings = settings
        self.servers |= changes
        self.attempts += 1
        if self.failures:
            self.failures -= 1
            raise ProxierError("the kernel is busy")

    async def aclose(self):
        self.closed = True

    def endpoints(self, name):
        return next((server.cluster for key, server in self.servers.items() if key.service == name), None)


@pytest.fixture
async def world():
    recorders = {"IPv4": Recorder(), "IPv6": Recorder()}
    async with Cluster(nodes=1, listen=("127.0.0.1", 0)) as cluster:
        async with ActorSystem() as system:
            health = ProxyHealthServer("test", system.clock, ProcessNetworkNamespace(), "", "")
            make = lambda family: recorders[family]  # noqa: E731  # passed on
            ref = await system.start(
                lambda: KubeProxy(
                    cluster.client.transport, "node-0", make, health, ("primary",), api=("172.30.0.1", 6443)
                ),
                name="kube-proxy",
            )
            recorders["IPv4"].metrics = health.metrics
            yield cluster.client, recorders["IPv4"], lambda: ref.ask(WaitUntilSynced(), timeout=10)
            assert health.handle_health_request("/healthz").status == 200
        assert recorders["IPv4"].closed


def web():
    return Service(
        metadata=ObjectMeta(name="web", namespace="default"), spec=ServiceSpec(ports=(ServicePort(port=80),))
    )


async def test_changes_of_services_and_slices_take_effect(world) -> None:
    client, proxier, settled = world
    await settled()
    await until(lambda: proxier.settings.service_cidrs == ("10.96.0.0/12",))
    assert proxier.settings.node_port_cidrs == ("10.0.0.11",)
    await client.create(web())
    await client.create(endpoint_slice(endpoint("10.244.0.2"), endpoint("10.244.0.3")))
    await until(lambda: proxier.endpoints("web") == (("10.244.0.2", 8080), ("10.244.0.3", 8080)))
    assert proxier.endpoints("kubernetes") == (("172.30.0.1", 6443),)
    page = proxier.metrics.render()
    assert 'kubeproxy_sync_proxy_rules_duration_seconds_count{ip_family="IPv4"}' in page
    assert "kubeproxy_sync_proxy_rules_endpoint_changes_pending 0.0" in page
    await client.delete(EndpointSlice, "web-1", namespace="default")
    await until(lambda: proxier.endpoints("web") == ())


async def test_a_failure_is_followed_by_another_attempt(world) -> None:
    client, proxier, settled = world
    await settled()
    proxier.failures = 1
    await client.create(web())
    await until(lambda: proxier.failures == 0)
    attempts = proxier.attempts
    await settled()
    assert proxier.attempts > attempts


@pytest.mark.kube_simulation(seeds=1, patch=False, nodes=0)
async def test_one_proxier_for_each_used_family_starts_after_all_lists(kube_cluster):
    client, made = kube_cluster.client, []

    def make(family):
        made.append((family, Recorder()))
        return made[-1][1]

    await client.patch(
        "service/kubernetes", {"metadata": {"labels": {"service.kubernetes.io/service-proxy-name": "other"}}}
    )
    kube_cluster.faults.delay(3, resource="servicecidrs")
    async with ActorSystem(clock=LoopClock(0)) as system:
        health = ProxyHealthServer("test", system.clock, ProcessNetworkNamespace(), "", "")
        actor = KubeProxy(client.transport, "node-0", make, health)
        ref = await system.start(lambda: actor, name="proxy")
        await asyncio.sleep(2)
        assert made == []
        await asyncio.sleep(10)
        assert made, "the rules of an earlier run are replaced even without Services"
        api = endpoint_slice(endpoint("10.244.0.2"))
        await client.create(web())
        await client.apply(replace(api, metadata=replace(api.metadata, name="kubernetes")), force=True)
        await asyncio.sleep(0.1)
        await ref.ask(WaitUntilSynced(), timeout=0.1)
        [(family, proxier)] = made
        assert (family, proxier.endpoints("web")) == ("IPv4", (("10.244.0.2", 8080),))
        ref.tell(ObjectChanged(actor, Service, None, service("six", "fd00::10")))
        await ref.ask(WaitUntilSynced(), timeout=0.1)
        assert made[-1][0] == "IPv6"
