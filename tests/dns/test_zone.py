"""Records of the Kubernetes DNS schema, version 1.1."""

import pytest

from kube.api.types.core_v1 import Namespace, Pod, PodIP, PodStatus, Service, ServicePort, ServiceSpec
from kube.api.types.discovery_v1 import Endpoint, EndpointConditions, EndpointPort, EndpointSlice
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.dns.index import ClusterDNSIndex
from kube.dns.zone import Zone

NS = "shop.svc.cluster.local"
HTTP = ServicePort(name="http", protocol="TCP", port=80)
DNS = ServicePort(name="dns", protocol="UDP", port=53)


def service(name, *ips, ports=(HTTP,), namespace="shop", **spec):
    spec = {
        "type": "ClusterIP",
        "cluster_ip": ips[0] if ips else "",
        "cluster_ips": ips,
        "ports": ports,
    } | spec
    return Service(metadata=ObjectMeta(namespace=namespace, name=name), spec=ServiceSpec(**spec))


def endpoint_slice(of, *endpoints, name="1", ports=(("http", 8080),), namespace="shop"):
    """Each endpoint is an address, a host name or None, and whether it is ready."""
    return EndpointSlice(
        metadata=ObjectMeta(
            namespace=namespace, name=f"{of}-{name}", labels={"kubernetes.io/service-name": of}
        ),
        address_type="IPv6" if any(":" in ip for ip, _, _ in endpoints) else "IPv4",
        endpoints=tuple(
            Endpoint(addresses=(ip,), hostname=host, conditions=EndpointConditions(ready=ready))
            for ip, host, ready in endpoints
        ),
        ports=tuple(EndpointPort(name=port, protocol="TCP", port=number) for port, number in ports),
    )


def pod(ip, uid="1"):
    return Pod(
        metadata=ObjectMeta(namespace="shop", name=f"pod-{uid}", uid=uid),
        status=PodStatus(pod_ips=(PodIP(ip=ip),)),
    )


@pytest.fixture
def index():
    index = ClusterDNSIndex()
    for namespace in ("shop", "kube-system"):
        index.on_namespace_changed(None, Namespace(metadata=ObjectMeta(name=namespace)))
    for each in (
        service("web", "10.96.0.1", "fd00::1", ports=(HTTP, DNS)),
        service("db", "None"),
        service("bare", "None", ports=()),
        service("waiting", "None"),
        service("outside", type="ExternalName", external_name="WWW.example.com."),
        service("alias", type="ExternalName", external_name=f"web.{NS}"),
        service("loop", type="ExternalName", external_name=f"loop.{NS}"),
        service("kube-dns", "10.96.0.10", ports=(DNS,), namespace="kube-system"),
    ):
        index.on_service_changed(None, each)
    for each in (
        endpoint_slice("web", ("10.244.0.2", None, True)),
        endpoint_slice("db", ("10.244.0.7", "db-0", True), ("10.244.0.8", None, None)),
        endpoint_slice("db", ("fd01::8", "db-0", True), ("10.244.0.9", "db-1", False), name="2"),
        endpoint_slice("bare", ("10.244.0.20", None, True), ports=()),
        endpoint_slice("waiting", ("10.244.0.30", None, False)),
    ):
        index.endpoint_slice_changed(None, each)
    return index


def ask(zone, name, kind):
    answer = zone.answer(name, kind)
    if answer is None:
        return None
    return [each.data for each in (*answer.aliases, *answer.records)] if answer.exists else "NXDOMAIN"


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        (f"web.{NS}", "A", [("10.96.0.1",)]),
        (f"web.{NS}", "AAAA", [("fd00::1",)]),
        (f"web.{NS}", "MX", []),
        (f"_http._tcp.web.{NS}", "SRV", [(0, 50, 80, f"web.{NS}")]),
        (f"_http._udp.web.{NS}", "SRV", "NXDOMAIN"),
        (f"10-244-0-2.web.{NS}", "A", [("10.244.0.2",)]),
        (f"db.{NS}", "A", [("10.244.0.7",), ("10.244.0.8",)]),
        (f"db.{NS}", "AAAA", [("fd01::8",)]),
        (f"db-0.db.{NS}", "A", [("10.244.0.7",)]),
        (f"db-1.db.{NS}", "A", "NXDOMAIN"),
        (f"10-244-0-8.db.{NS}", "AAAA", []),
        (f"_http._tcp.db.{NS}", "SRV", [(0, 33, 8080, f"{h}.db.{NS}") for h in ("db-0", "10-244-0-8")]),
        (f"bare.{NS}", "A", [("10.244.0.20",)]),
        (f"bare.{NS}", "SRV", []),
        (f"waiting.{NS}", "A", "NXDOMAIN"),
        (f"absent.{NS}", "A", "NXDOMAIN"),
        (f"a.b.c.web.{NS}", "A", "NXDOMAIN"),
        (NS, "A", []),
        ("absent.svc.cluster.local", "A", "NXDOMAIN"),
        ("svc.cluster.local", "A", []),
        ("other.cluster.local", "A", "NXDOMAIN"),
        (f"outside.{NS}", "CNAME", [("www.example.com",)]),
        (f"x.outside.{NS}", "A", "NXDOMAIN"),
        (f"alias.{NS}", "A", [(f"web.{NS}",), ("10.96.0.1",)]),
        (f"loop.{NS}", "A", [(f"loop.{NS}",)] * 10),
        ("10-1-2-3.shop.pod.cluster.local", "A", [("10.1.2.3",)]),
        ("fd01--8.shop.pod.cluster.local", "AAAA", [("fd01::8",)]),
        ("web.shop.pod.cluster.local", "A", "NXDOMAIN"),
        ("10-1-2-3.absent.pod.cluster.local", "A", "NXDOMAIN"),
        ("1.0.96.10.in-addr.arpa", "PTR", [(f"web.{NS}",)]),
        ("7.0.244.10.in-addr.arpa", "PTR", [(f"db-0.db.{NS}",)]),
        ("1.0.0.0" + ".0" * 24 + ".0.0.d.f.ip6.arpa", "PTR", [(f"web.{NS}",)]),
        ("1.0.96.10.in-addr.arpa", "A", None),
        (f"web.{NS}", "PTR", []),
        (f"loop.{NS}", "CNAME", [(f"loop.{NS}",)]),
        ("9.9.9.10.in-addr.arpa", "PTR", None),
        ("dns-version.cluster.local", "TXT", [("1.1.0",)]),
        ("dns-version.cluster.local", "A", []),
        ("cluster.local", "NS", [("ns.dns.cluster.local",)]),
        ("ns.dns.cluster.local", "A", [("10.96.0.10",)]),
        ("example.com", "A", None),
        ("notcluster.local", "A", None),
    ],
)
def test_a_name_has_its_records(index, name, kind, expected):
    assert ask(Zone(index), name, kind) == expected


def test_an_answer_without_records_names_the_authority(index):
    zone = Zone(index)
    zone.serial = 7
    for name in (f"web.{NS}", f"absent.{NS}"):
        (soa,) = zone.answer(name, "TXT").authority
        assert soa.name == "cluster.local"
        assert soa.data == ("ns.dns.cluster.local", "hostmaster.cluster.local", 7, 7200, 1800, 86400, 30)


def test_srv_records_come_with_the_addresses_of_their_targets(index):
    answer = Zone(index).answer(f"_http._tcp.db.{NS}", "SRV")
    assert [(each.name.partition(".")[0], each.data[0]) for each in answer.additional] == [
        ("db-0", "10.244.0.7"),
        ("10-244-0-8", "10.244.0.8"),
        ("db-0", "fd01::8"),
    ]


def test_an_alias_to_another_domain_is_completed_by_others(index):
    answer = Zone(index).answer(f"outside.{NS}", "A")
    assert ([each.type for each in answer.aliases], answer.alias) == (["CNAME"], "www.example.com")


def test_only_pods_that_exist_have_names_if_they_are_verified(index):
    zone, name = Zone(index, verify_pods=True), "10-1-2-3.shop.pod.cluster.local"
    assert ask(zone, name, "A") == "NXDOMAIN"
    first, second = pod("10.1.2.3"), pod("10.1.2.3", uid="2")
    index.pod_changed(None, first)
    index.pod_changed(None, second)
    index.pod_changed(first, None)
    assert ask(zone, name, "A") == [("10.1.2.3",)]
    index.pod_changed(second, pod("10.1.2.4"))
    assert ask(zone, name, "A") == "NXDOMAIN"


def test_deleted_objects_leave_nothing_behind(index):
    empty = vars(ClusterDNSIndex())
    for each in tuple(index.services.values()):
        index.on_service_changed(each, None)
    for name in ("shop", "kube-system"):
        index.on_namespace_changed(Namespace(metadata=ObjectMeta(name=name)), None)
    for slices in (
        endpoint_slice("web"),
        endpoint_slice("db"),
        endpoint_slice("db", name="2"),
        endpoint_slice("bare"),
        endpoint_slice("waiting"),
    ):
        index.endpoint_slice_changed(slices, None)
    assert vars(index) == empty


def test_an_address_keeps_its_name_when_another_service_had_it_before(index):
    old = index.services["shop", "web"]
    index.on_service_changed(None, service("new", "10.96.0.1"))
    index.on_service_changed(old, None)
    assert index.reverse_lookup("10.96.0.1") == ["new.shop"]


def test_an_external_name_counts_only_for_that_type_and_hides_old_endpoints(index):
    index.on_service_changed(None, service("inside", "10.96.0.2", external_name="www.example.com"))
    index.endpoint_slice_changed(None, endpoint_slice("outside", ("10.244.0.40", "old", True)))
    assert ask(Zone(index), f"inside.{NS}", "A") == [("10.96.0.2",)]
    assert ask(Zone(index), f"old.outside.{NS}", "A") == "NXDOMAIN"


def test_an_endpoint_keeps_its_name_when_it_leaves_another_service(index):
    other = endpoint_slice("other", ("10.244.0.7", None, True))
    for old, new in ((None, other), (other, None), (other, None)):
        index.endpoint_slice_changed(old, new)
    assert index.reverse_lookup("10.244.0.7") == ["db-0.db.shop"]
