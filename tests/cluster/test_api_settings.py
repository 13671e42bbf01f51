"""The settings of a cluster's API server: tuning, dual-stack Services and aggregated roles."""

from contextlib import aclosing

import pytest

from kube import ApiError, Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.flowcontrol.max_in_flight import MaxInFlight
from kube.apiserver.tuning import Tuning

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
DUAL = "10.0.0.0/24,fd00::/112"


def service(name="web", **spec):
    spec = {"ports": [{"port": 80}], "selector": {"app": "web"}, **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


async def test_without_its_controller_no_role_is_aggregated():
    for controllers, has_rules in (((), False), (("clusterrole-aggregation",), True)):
        async with Cluster(**BARE | {"controllers": controllers}) as cluster:
            assert bool((await cluster.client.get("clusterrole", "view")).rules) == has_rules


async def test_events_and_node_ports_follow_the_tuning():
    async with Cluster(**BARE, tuning=Tuning(event_ttl=60, service_node_port_range=(80, 80))) as cluster:
        assert (await cluster.client.create(service(type="NodePort"))).spec.ports[0].node_port == 80
        about = {"kind": "Service", "namespace": "default", "name": "web"}
        await cluster.client.create(
            {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "e"}, "involvedObject": about}
        )
        (stored,) = (await cluster.store.range(b"/registry/events/default/e")).kvs
        assert (await cluster.store.time_to_live(stored.lease)).ttl <= 63


async def test_without_priority_and_fairness_requests_have_no_flow():
    import aiohttp

    tokens = {"secret": UserInfo(username="jane")}
    for is_on in (True, False):
        tuning = Tuning(enable_priority_and_fairness=is_on)
        async with (
            Cluster(**BARE, listen=("127.0.0.1", 0), tokens=tokens, tuning=tuning) as cluster,
            aiohttp.ClientSession(headers={"Authorization": "Bearer secret"}) as session,
            session.get(f"{cluster.url}/api", ssl=False) as response,
        ):
            assert (response.status, "X-Kubernetes-PF-FlowSchema-UID" in response.headers) == (200, is_on)


def test_reads_and_writes_in_flight_have_separate_limits():
    limits = MaxInFlight(reads=0, writes=1)
    for _ in range(2):
        with (
            limits.try_acquire(is_write=True) as first,
            limits.try_acquire(is_write=True) as second,
            limits.try_acquire(is_write=False) as read,
        ):
            assert (first, second, read) == (True, False, True)


async def test_a_service_gains_and_loses_its_second_family():
    async with Cluster(**BARE, service_cluster_ip_range=DUAL) as cluster:
        client = cluster.client

        async def patch(**spec):
            return (await client.patch("service", "web", {"spec": spec}, type="merge")).spec

        (first,) = (await client.create(service(ipFamilies=["IPv6"]))).spec.cluster_ips
        both = await patch(ipFamilyPolicy="PreferDualStack")
        assert (both.ip_families, both.cluster_ips[0]) == (("IPv6", "IPv4"), first)
        with pytest.raises(ApiError, match="must be 'SingleStack' to release the secondary cluster IP"):
            await patch(clusterIPs=[first])
        assert (await patch(ipFamilyPolicy="SingleStack")).cluster_ips == (first,)
        await client.create(service("other", clusterIP=both.cluster_ips[1]))
        with pytest.raises(ApiError, match="provided IP is already allocated"):
            await client.create(service("third", clusterIP=first))


async def test_a_dual_stack_service_has_endpoints_of_both_families():
    async with Cluster(nodes=1, service_cluster_ip_range=DUAL) as cluster:
        client = cluster.client
        spec = {"containers": [{"name": "web", "image": "nginx"}]}
        await client.create(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"name": "web", "labels": {"app": "web"}},
                "spec": spec,
            }
        )
        await client.create(service(ipFamilyPolicy="RequireDualStack"))
        families = set()
        async with aclosing(
            client.watch("endpointslices", label_selector="kubernetes.io/service-name=web")
        ) as events:
            async for event in events:
                if event.object.endpoints:
                    families.add((event.object.address_type, ":" in event.object.endpoints[0].addresses[0]))
                if len(families) == 2:
                    break
        assert families == {("IPv4", False), ("IPv6", True)}
