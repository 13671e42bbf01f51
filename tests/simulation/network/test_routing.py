"""Names, Services, probes and NetworkPolicies on virtual time."""

import asyncio
import logging
import socket
import time
from contextlib import closing

import pytest

from kube import Cluster
from kube.api.helpers.pods import is_pod_ready
from kube.simulation import LoopClock
from tests.cri.programs.workloads import build_pod
from tests.logs import list_problems
from tests.simulation.network.pods import (
    add_pod,
    add_service,
    call,
    get_timeline,
    now,
    serve_lines,
    simulation,
    start_in,
)

pytestmark = simulation


async def test_pods_listen_on_the_same_port_and_share_a_service(kube_cluster):
    for name in ("web-a", "web-b", "client"):
        await add_pod(kube_cluster, name)
    await add_service(kube_cluster, "web")
    for name in ("web", "WEB.default", "web.default.svc", "web.default.svc.cluster.local."):
        assert {await start_in("client", call(name)) for _ in range(20)} == {"web-a", "web-b"}
    assert await start_in("client", call("localhost", 8080)) == "client"
    assert await call(*await kube_cluster.address("web", 80)) in {"web-a", "web-b"}
    with pytest.raises(LookupError, match="no TCP port 81"):
        await kube_cluster.address("web", 81)


async def test_a_short_name_resolves_only_in_its_namespace(kube_cluster):
    await add_pod(kube_cluster, "db-0", hostname="db-0", subdomain="db")
    await add_pod(kube_cluster, "client", namespace="kube-public")
    await add_service(kube_cluster, "db", clusterIP="None")
    assert await start_in("client", call("db-0.db.default", 8080)) == "db-0"
    with pytest.raises(socket.gaierror, match="seen from namespace kube-public"):
        await start_in("client", call("db", 8080))


async def test_affinity_local_traffic_and_node_ports_follow_the_service(kube_cluster):
    for node, name in enumerate(("web-a", "web-b", "client")):
        await add_pod(kube_cluster, name, node)
    await add_service(kube_cluster, "web", sessionAffinity="ClientIP")
    assert len({await call("web") for _ in range(20)}) == 1
    ports = [{"port": 80, "targetPort": "main", "nodePort": 30080}]
    await add_service(
        kube_cluster,
        "near",
        selector={"app": "web"},
        internalTrafficPolicy="Local",
        type="NodePort",
        ports=ports,
    )
    assert {await start_in("web-b", call("near")) for _ in range(20)} == {"web-b"}
    assert await start_in("client", call("near")) == "timeout"
    node_ip = (await kube_cluster.client.get("pod/client")).status.host_ip
    assert {await call(node_ip, 30080) for _ in range(20)} == {"web-a", "web-b"}


async def test_a_pod_reaches_a_server_of_the_test(kube_cluster):
    await add_pod(kube_cluster, "client")
    await add_service(kube_cluster, "bank", type="ExternalName", externalName="host.test")
    await asyncio.start_server(lambda _, writer: writer.write(b"bank\n") or writer.close(), "0.0.0.0", 80)
    assert await start_in("client", call("bank")) == "bank"


async def test_an_error_says_why_a_host_is_not_reached(kube_cluster):
    web = await add_pod(kube_cluster, "web")
    simulated = await add_pod(kube_cluster, "nginx", image="nginx")
    await add_service(kube_cluster, "empty")
    await start_in("web", asyncio.start_server(print, "127.0.0.1", 81))
    for address, reason in {
        ("empty", 80): "Service empty has no ready endpoints",
        (web, 80): "web does not listen on port 80",
        (web, 81): "web listens only on 127.0.0.1",
        (simulated, 80): "nginx runs no program",
        ("kubernetes", 443): "use pod.client",
        ("outside.invalid", 80): "run a stand-in",
        ("192.0.2.1", 80): "run a stand-in",
    }.items():
        with pytest.raises(OSError, match=reason):
            await call(*address)
        assert reason in get_timeline()


async def test_each_node_applies_an_endpoint_change_after_its_own_delay(kube_cluster):
    async def wait_until_refused():
        try:
            while await call("web") == "web":
                pass
        except ConnectionRefusedError:
            return round(now() - start, 1)

    await add_pod(kube_cluster, "web")
    for node in range(3):
        await add_pod(kube_cluster, f"client-{node}", node)
    await add_service(kube_cluster, "web")
    await kube_cluster.client.patch("pod/web", {"metadata": {"labels": {"app": "other"}}})
    start = now()
    delays = await asyncio.gather(*[start_in(f"client-{node}", wait_until_refused()) for node in range(3)])
    assert len(set(delays)) > 1
    assert all(0 < delay <= 1 for delay in delays)


async def test_a_node_that_is_cut_from_the_api_keeps_its_old_rules(kube_cluster):
    await add_pod(kube_cluster, "web-old")
    await add_pod(kube_cluster, "client", 1)
    await add_service(kube_cluster, "web")
    node = list(kube_cluster.nodes)[1]
    await kube_cluster.fail_node(node, "partition")
    await kube_cluster.client.delete("pod/web-old")
    await add_pod(kube_cluster, "web-new")
    with pytest.raises(OSError, match="pod web-old is gone"):
        await start_in("client", call("web"))
    await kube_cluster.repair_node(node, "partition")
    await asyncio.sleep(2)
    assert await start_in("client", call("web")) == "web-new"


async def add_policy(cluster, app, **spec):
    spec["podSelector"] = {"matchLabels": {"app": app}}
    await cluster.client.apply(
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": app},
            "spec": spec,
        }
    )
    await asyncio.sleep(1)


async def test_a_probe_needs_a_listener_and_passes_every_policy(kube_cluster):
    await add_policy(kube_cluster, "web")
    await add_pod(kube_cluster, "web", container={"readinessProbe": {"tcpSocket": {"port": 81}}})
    await asyncio.sleep(30)
    assert not is_pod_ready(await kube_cluster.client.get("pod/web"))
    await start_in("web", asyncio.start_server(lambda _, writer: writer.close(), "0.0.0.0", 81))
    await kube_cluster.client.wait_for("pod/web")


async def test_an_ingress_policy_admits_only_its_peers_and_ports(kube_cluster):
    web = await add_pod(kube_cluster, "web")
    near = await add_pod(kube_cluster, "near")
    await add_pod(kube_cluster, "far", 1, namespace="kube-public")
    public = {"matchLabels": {"kubernetes.io/metadata.name": "kube-public"}}
    for rules, expected in [
        ([], ""),
        ([{}], "near:8080 near:9090 far:8080 far:9090"),
        ([{"from": [{"podSelector": {}}]}], "near:8080 near:9090"),
        ([{"from": [{"namespaceSelector": public}], "ports": [{"port": "main"}]}], "far:8080"),
        ([{"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": [f"{near}/32"]}}]}], "far:8080 far:9090"),
        ([{"ports": [{"port": 9000, "endPort": 9090}, {"protocol": "UDP"}]}], "near:9090 far:9090"),
    ]:
        await add_policy(kube_cluster, "web", ingress=rules)
        allowed = [
            f"{pod}:{port}"
            for pod in ("near", "far")
            for port in (8080, 9090)
            if await start_in(pod, call(web, port)) == "web"
        ]
        assert allowed == expected.split(), rules
    assert "NetworkPolicy web denies the ingress to port 8080 of web" in get_timeline()
    await kube_cluster.client.delete("networkpolicy/web")
    assert await call(web, 8080) == "web"


async def test_an_egress_policy_applies_to_dns_and_to_the_endpoint_of_a_service(kube_cluster):
    web = await add_pod(kube_cluster, "web")
    await add_pod(kube_cluster, "client")
    await add_service(kube_cluster, "web")
    rules = [{"to": [{"podSelector": {"matchLabels": {"app": "web"}}}], "ports": [{"port": 8080}]}]
    await add_policy(kube_cluster, "client", egress=rules)
    assert await start_in("client", call(web, 9090)) == "timeout"
    with pytest.raises(socket.gaierror, match="allow UDP port 53"):
        await start_in("client", call("web"))
    await add_policy(kube_cluster, "client", egress=[*rules, {"ports": [{"protocol": "UDP", "port": 53}]}])
    assert await start_in("client", call("web")) == "web"


async def greet_on_own_port(pod):
    def greet(_, writer):
        writer.write(f"{pod.name}\n".encode())
        writers.append(writer)

    writers = []
    # From Python 3.12 on, a cancelled serve_forever waits for its connections.
    with closing(await asyncio.start_server(greet, pod.host, int(pod.args[0]))):
        await asyncio.Event().wait()


@pytest.mark.kube_simulation(seeds=1, programs={"agent": greet_on_own_port})
async def test_pods_with_the_host_network_share_the_address_of_their_node(kube_cluster):
    for name, port in {"metrics": "9100", "logs": "5140"}.items():
        container = {"args": [port], "ports": []}
        ip = await add_pod(kube_cluster, name, image="agent", container=container, hostNetwork=True)
    assert [await call(ip, 9100), await call(ip, 5140)] == ["metrics", "logs"]
    with kube_cluster.faults.partition("app=logs"):
        assert [await call(ip, 9100), await call(ip, 5140)] == ["metrics", "timeout"]
    await add_service(kube_cluster, "logs", ports=[{"port": 80, "targetPort": 5140}])
    assert await call("logs") == "logs"
    await kube_cluster.client.delete("pod/logs")
    await asyncio.sleep(5)
    assert f"stops routing Service logs to {ip}" in get_timeline()
    assert await call(ip, 9100) == "metrics"


async def test_an_address_is_checked_against_the_clusters_names(kube_cluster):
    await add_service(kube_cluster, "web")
    ips = [await add_pod(kube_cluster, "web"), (await kube_cluster.client.get("service/web")).spec.cluster_ip]
    start = now()
    for name in ("web", *ips):
        assert await kube_cluster.address(name, 80) == (name, 80)
    assert now() - start < 0.1
    with pytest.raises(LookupError, match="not a name in the cluster"):
        await kube_cluster.address("outside.invalid", 80)


async def test_a_port_without_a_rule_is_refused_by_a_node_and_dropped_by_a_service(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web", ports=[{"port": 80, "protocol": "UDP"}])
    assert await call("web") == "timeout"
    assert get_timeline().endswith("has no rule for TCP port 80 of Service web")
    with pytest.raises(ConnectionRefusedError, match="80 is not a node port"):
        await call((await kube_cluster.client.get("pod/web")).status.host_ip)


async def test_deleted_objects_leave_the_network(kube_cluster, caplog):
    await kube_cluster.client.apply("{apiVersion: v1, kind: Namespace, metadata: {name: old}}")
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web")
    await add_policy(kube_cluster, "other")
    ip = (await kube_cluster.client.get("service/web")).spec.cluster_ip
    for name in ("service/web", "namespace/old", "networkpolicy/other", "node/node-2", "pod/web"):
        await kube_cluster.client.delete(name)
    await asyncio.sleep(30)
    assert await call(ip) == "timeout"
    assert not list_problems(each for each in caplog.records if each.levelno >= logging.ERROR)


async def test_the_timeline_has_only_the_changes_that_matter(kube_cluster):
    await add_pod(kube_cluster, "web-a")
    await add_service(kube_cluster, "web")
    await add_pod(kube_cluster, "client", 1)
    assert await call("web") == await start_in("client", call("web")) == "web-a"
    await add_pod(kube_cluster, "web-b")
    await kube_cluster.kill_node("node-1")
    before = get_timeline()
    await kube_cluster.client.patch("node/node-0", {"metadata": {"labels": {"a": "b"}}})
    await kube_cluster.client.patch("pod/web-a", {"metadata": {"labels": {"app": "other"}}})
    await asyncio.sleep(3)
    await kube_cluster.client.delete("pod/client")
    await kube_cluster.client.apply(
        "{apiVersion: v1, kind: Pod, metadata: {name: picky},"
        " spec: {nodeSelector: {a: c}, containers: [{name: a, image: a}]}}"
    )
    await asyncio.sleep(3)
    assert "was killed" not in before
    assert [line[13:] for line in get_timeline().removeprefix(before + "\n").splitlines()] == [
        "the test stops routing Service web to web-a",
        "pod client on node-1 is terminating",
        "pod picky on no node is unschedulable",
    ]


async def test_policies_and_partitions_leave_a_pods_calls_to_itself_alone(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web")
    await add_policy(kube_cluster, "web")
    assert await call("web") == "timeout"
    with kube_cluster.faults.partition("app=web", optional=True):
        assert await start_in("web", call("web.default")) == "web"


async def test_a_load_balancer_admits_only_its_source_ranges(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web", type="LoadBalancer", loadBalancerSourceRanges=["10.0.0.0/8"])
    status = {"status": {"loadBalancer": {"ingress": [{"ip": "203.0.113.1"}]}}}
    await kube_cluster.client.patch("service/web", status, subresource="status")
    await asyncio.sleep(2)
    assert [await start_in("web", call("203.0.113.1")), await call("203.0.113.1")] == ["web", "timeout"]
    assert "times)" not in get_timeline()


async def test_beside_a_second_cluster_only_pods_resolve_names(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_service(kube_cluster, "web")
    async with Cluster(clock=LoopClock(time.time()), nodes=0, programs={"lines": serve_lines}):
        start = now()
        await start_in("web", asyncio.get_running_loop().getaddrinfo("web.default", 80))
        assert now() == start
        with pytest.raises(socket.gaierror, match="several clusters"):
            await call("web")


async def test_a_node_that_is_cut_from_the_api_learns_of_no_new_service(kube_cluster):
    await add_pod(kube_cluster, "web")
    await add_pod(kube_cluster, "client", 1)
    await kube_cluster.fail_node("node-1", "partition")
    await add_service(kube_cluster, "web", type="NodePort", ports=[{"port": 8080, "nodePort": 30080}])
    node_ip = (await kube_cluster.client.get("pod/client")).status.host_ip
    with pytest.raises(ConnectionRefusedError):
        await start_in("web", call(node_ip, 30080))
    assert await start_in("client", call("web", 8080)) == "timeout"


async def test_a_dead_node_with_a_simulated_pod_causes_no_error(kube_cluster, caplog):
    await add_pod(kube_cluster, "web")
    await add_pod(kube_cluster, "nginx", image="nginx")
    await kube_cluster.kill_node("node-0")
    await add_service(kube_cluster, "web")
    assert await call("web") == "timeout"
    assert not list_problems(each for each in caplog.records if each.levelno >= logging.ERROR)


async def look_up_unknown_name(pod):
    assert await pod.address("later", 80) == ("later", 80)


@pytest.mark.kube_simulation(seeds=1, programs={"web": look_up_unknown_name})
async def test_a_pod_gets_the_address_of_a_service_that_does_not_exist_yet(kube_cluster):
    await kube_cluster.client.apply(build_pod(spec={"restartPolicy": "Never"}))
    await kube_cluster.client.wait_for("pod/web", "Succeeded")


@pytest.mark.kube_simulation(
    service_cluster_ip_range="fd00:10:96::/112", cluster_cidr="fd00:10:244::/48", node_mask=64
)
async def test_a_pod_with_only_ipv6_gets_a_warning(kube_cluster):
    await add_pod(kube_cluster, "web")
    assert any("has no IPv6" in each.message for each in (await kube_cluster.client.list("events")).items)


async def test_a_service_works_after_it_is_recreated_and_beside_a_pod_with_the_label_of_its_slices(
    kube_cluster, caplog
):
    await add_pod(kube_cluster, "web")
    await kube_cluster.client.patch(
        "pod/web", {"metadata": {"labels": {"kubernetes.io/service-name": "web"}}}
    )
    for _ in range(2):
        await add_service(kube_cluster, "web")
        assert await start_in("web", call("web.default")) == "web"
        await kube_cluster.client.delete("service/web")
        await asyncio.sleep(2)
    assert not list_problems(each for each in caplog.records if each.levelno >= logging.ERROR)
