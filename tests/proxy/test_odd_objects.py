"""No object that the API accepts stops the rules of Services, NetworkPolicies or DNS for the others.

The objects are drawn from odd values. Those that the API server refuses are left out.
"""

import asyncio
import random
import shutil
from collections.abc import Iterator
from contextlib import suppress

import dns.message
import msgspec
import pytest

from kube import Cluster
from kube.api.types.core_v1 import Namespace, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.types.networking_v1 import NetworkPolicy
from kube.apimachinery.errors import ApiError
from kube.base.clock import SystemClock
from kube.cri.network.nftables import replace_table_script
from kube.cri.network.policy import NetworkPolicyTableBuilder
from kube.dns.forwarder import UpstreamDnsForwarder
from kube.dns.index import ClusterDNSIndex
from kube.dns.responder import DnsQueryResponder
from kube.dns.zone import Zone
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.nftables.ruleset import Ruleset
from kube.proxy.proxy_metrics import ProxyMetrics
from kube.proxy.settings import ProxierSettings
from tests.cri.conftest import machine
from tests.cri.gate import refuse
from tests.cri.network.objects import pod

__all__ = ("machine",)

COUNT = 60
NAMESPACE = "n" * 63
IPS = ("192.0.2.1", "192.0.2.2", "10.96.0.1", "255.255.255.255", "224.1.0.1", "010.0.0.1", "2001:db8::1")
CIDRS = ("0.0.0.0/0", "10.0.0.0/8", "10.0.0.0/9", "10.128.0.0/9", "192.0.2.1/32", "::/0", "2001:db8::/32")
PORTS = (1, 80, 65535)
NUMBERS = (*PORTS, None, 0, -1, 65536, 70000, 2**31 - 1)
PORT_NAMES = ("tcp", "drop", "1-a", "p" * 63)
TRIGGER = "endpoints.kubernetes.io/last-change-trigger-time"
TIMES = ("soon", "0001-01-01T00:00:00", "9999-12-31T23:59:59-23:00")
PROTOCOLS = ("TCP", "TCP", "UDP", "SCTP")


def objects(chance: random.Random) -> Iterator[tuple[type, dict]]:
    one = chance.choice

    def some(values, most=3):
        return chance.choices(values, k=chance.randint(0, most))

    for number in range(COUNT):
        name = one(("s", "s" * 60)) + str(number)
        ports = [{"name": each, "protocol": one(PROTOCOLS)} for each in chance.sample(PORT_NAMES, 2)]
        balanced = {
            "type": "LoadBalancer",
            "externalIPs": some(IPS, 1),
            "loadBalancerSourceRanges": [one(("", " ")) + each for each in some(CIDRS)],
            "externalTrafficPolicy": one(("Local", "Cluster")),
            "sessionAffinity": one(("None", "ClientIP")),
        }
        alias = one(("a" * 64, f"{'a.' * 126}a", f"{name}.{NAMESPACE}.svc.cluster.local"))
        spec = one(
            (balanced, balanced, {"clusterIP": "None"}, {"type": "ExternalName", "externalName": alias})
        )
        spec |= {"ports": [each | {"port": one(PORTS)} for each in ports]}
        yield Service, {"metadata": {"name": name}, "spec": spec}
        kind, addresses = one(
            (("IPv4", IPS[:2]), ("IPv4", IPS[:5]), ("IPv6", IPS[-1:]), ("FQDN", ("a.example",)))
        )
        endpoints = [
            {
                "addresses": [address, *some(addresses, 1)],
                "hostname": one((None, "a", "h" * 63)),
                "nodeName": "node-1",
            }
            for address in (one(addresses), *some(addresses))
        ]
        yield (
            EndpointSlice,
            {
                "metadata": {
                    "name": name,
                    "labels": {"kubernetes.io/service-name": name},
                    "annotations": {TRIGGER: one(TIMES)},
                },
                "addressType": kind,
                "endpoints": endpoints,
                "ports": [each | {"port": one(NUMBERS)} for each in ports],
            },
        )
        peers = [
            {"ipBlock": {"cidr": each, "except": some(CIDRS[1:5]) if each == CIDRS[0] else []}}
            for each in some(CIDRS)
        ]
        peers += some(({"podSelector": {}}, {"namespaceSelector": {}}), 1)
        numbers = some(
            ({}, {"port": 1, "endPort": 65535}, *[{"port": each} for each in (*PORTS, *PORT_NAMES[:3])])
        )
        rule = {"ports": [each | {"protocol": one(PROTOCOLS)} for each in numbers]}
        yield (
            NetworkPolicy,
            {
                "metadata": {"name": one(("", "0.", "p." * 120)) + str(number)},
                "spec": {
                    "podSelector": {},
                    "ingress": [rule | {"from": peers}],
                    "egress": [rule | {"to": peers}],
                },
            },
        )


async def store() -> dict[type, list]:
    found: dict[type, list] = {Service: [], EndpointSlice: [], NetworkPolicy: []}
    chance = random.Random(1)
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        found[Namespace] = [
            await client.create(msgspec.convert({"metadata": {"name": NAMESPACE}}, Namespace))
        ]
        for kind, body in objects(chance):
            body["metadata"]["namespace"] = NAMESPACE
            with suppress(ApiError):
                made = await client.create(msgspec.convert(body, kind))
                if kind is Service and made.spec.type == "LoadBalancer":
                    status = {"status": {"loadBalancer": {"ingress": [{"ip": chance.choice(IPS[:5])}]}}}
                    made = await client.patch(
                        kind, made.metadata.name, status, namespace=NAMESPACE, subresource="status"
                    )
                found[kind].append(made)
    assert all(len(found[kind]) > COUNT / 2 for kind in (Service, EndpointSlice, NetworkPolicy))
    return found


@pytest.fixture(scope="module")
def accepted() -> dict[type, list]:
    return asyncio.run(store())


async def test_the_kernel_takes_all_rules(accepted, machine):
    if not await machine.run("sh", "-c", "command -v nft || true"):
        refuse("this host lacks nft")
    tracker, policies = ChangeTracker("IPv4", "node-1"), NetworkPolicyTableBuilder("node-1", ("ip", "ip6"))
    for each in accepted[Service]:
        tracker.on_service_changed(None, each)
    for each in accepted[EndpointSlice]:
        tracker.endpoint_slice_changed(None, each)
    for each in accepted[NetworkPolicy]:
        policies.set_policy(each)
    for name in ("0", "p" * 253):  # with the same addresses
        policies.set_pod(
            pod(name, IPS[0], IPS[-1], within=NAMESPACE, ports=[(each, 80) for each in PORT_NAMES[:3]])
        )
    services = Ruleset(ProxierSettings("IPv4", "10.244.0.0/24", CIDRS[1:4], ("10.0.0.1",)))
    services.update(tracker.pop_changes(), 0.0)
    for name, table in (("ip services", services.table), ("inet policies", policies.build_table())):
        await machine.run("nft", "-f", "-", stdin=replace_table_script(name, table).encode())


@pytest.mark.long
async def test_dns_answers_every_question_and_forgets_every_object(accepted):
    index = ClusterDNSIndex()
    changed = {
        Namespace: index.on_namespace_changed,
        Service: index.on_service_changed,
        EndpointSlice: index.endpoint_slice_changed,
    }
    for kind, take in changed.items():
        for each in accepted[kind]:
            take(None, each)
    responder = DnsQueryResponder(
        Zone(index), UpstreamDnsForwarder((), SystemClock()), random.Random(1), lambda: True
    )
    questions = [(f"{'.'.join(reversed(ip.split('.')))}.in-addr.arpa", "PTR") for ip in IPS[:5]]
    for each in accepted[Service]:
        questions += [
            (f"{each.metadata.name}.{NAMESPACE}.svc.cluster.local", kind) for kind in ("A", "AAAA", "SRV")
        ]
    for question in questions:
        query = dns.message.make_query(*question)
        assert query.is_response(dns.message.from_wire(await responder.respond(query.to_wire())))
    for kind, take in changed.items():
        for each in accepted[kind]:
            take(each, None)
    assert vars(index) == vars(ClusterDNSIndex())


async def test_programs_of_the_system_are_found_without_the_path_of_root(machine, monkeypatch):
    if shutil.which("nft", path="/usr/sbin:/sbin") is None:
        refuse("this host has no nft in /usr/sbin")
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    assert (await machine.run("nft", "--version")).startswith(b"nftables")


def test_the_metrics_of_the_proxy_count_every_slice_and_keep_none(accepted):
    metrics = ProxyMetrics(0.0)
    for each in accepted[EndpointSlice]:
        metrics.record_change(EndpointSlice, each)
    metrics.record_sync("IPv4", {}, 0.01, 1.0)
    metrics.record_all_synced()
    assert f"endpoint_changes_total {float(len(accepted[EndpointSlice]))}\n" in metrics.render()
    metrics.record_sync("IPv6", {}, 0.01, 2.0)
    assert 'programming_duration_seconds_count{ip_family="IPv6"}' not in metrics.render()
