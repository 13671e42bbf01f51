"""/etc/hosts, /etc/resolv.conf and the names of pods."""

import pytest

from kube.api.types.core_v1 import HostAlias, Pod, PodDNSConfig, PodDNSConfigOption, PodSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.cri.interface import DNSConfig
from kube.kubelet.containers.network import (
    build_hosts_file,
    build_pod_dns_config,
    hostname_and_domain,
    kernel_hostname,
    parse_resolv_conf,
)

DOMAIN = "cluster.local"
NODE = DNSConfig(("192.0.2.1",), ("corp.example",), ("timeout:2",))


def pod(**spec: object) -> Pod:
    return Pod(metadata=ObjectMeta(name="web", namespace="shop"), spec=PodSpec(**spec))  # type: ignore[arg-type]


def test_the_hosts_file_names_the_pod_and_its_aliases() -> None:
    alias = HostAlias(ip="192.0.2.9", hostnames=("db", "db.example"))
    text = build_hosts_file(pod(subdomain="front", host_aliases=(alias,)), ("10.1.2.3",), DOMAIN, "")
    assert "10.1.2.3\tweb.front.shop.svc.cluster.local\tweb\n" in text
    assert text.endswith("\n# Entries added by HostAliases.\n192.0.2.9\tdb\tdb.example\n")
    assert build_hosts_file(pod(host_network=True), (), DOMAIN, "127.0.0.1 node\n").endswith(
        "127.0.0.1 node\n"
    )


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (
            {"dns_policy": "ClusterFirst"},
            DNSConfig(
                ("10.96.0.10",),
                ("shop.svc.cluster.local", "svc.cluster.local", "cluster.local", "corp.example"),
                ("ndots:5",),
            ),
        ),
        ({"dns_policy": "ClusterFirst", "host_network": True}, NODE),
        ({"dns_policy": "Default"}, NODE),
        ({"dns_policy": "None"}, DNSConfig()),
        (
            {
                "dns_policy": "Default",
                "dns_config": PodDNSConfig(
                    nameservers=("192.0.2.1", "192.0.2.2"),
                    options=(PodDNSConfigOption(name="timeout", value="9"), PodDNSConfigOption(name="edns0")),
                ),
            },
            DNSConfig(("192.0.2.1", "192.0.2.2"), ("corp.example",), ("timeout:9", "edns0")),
        ),
    ],
)
def test_the_resolver_follows_the_dns_policy(spec: dict[str, object], expected: DNSConfig) -> None:
    assert build_pod_dns_config(pod(**spec), ("10.96.0.10",), DOMAIN, NODE) == (expected, "")


def test_more_than_three_name_servers_are_reported() -> None:
    servers = tuple(f"192.0.2.{number}" for number in range(5))
    own = PodDNSConfig(nameservers=servers)
    config, warning = build_pod_dns_config(pod(dns_policy="None", dns_config=own), (), DOMAIN, NODE)
    assert config.servers == servers[:3]
    assert warning.startswith("Nameserver limits were exceeded")


def test_resolv_conf_is_read_as_resolvers_read_it() -> None:
    text = "# comment\nnameserver 192.0.2.1\nsearch old\nsearch corp.example. .\noptions ndots:1 timeout:2\n"
    assert parse_resolv_conf(text) == DNSConfig(("192.0.2.1",), ("corp.example",), ("ndots:1", "timeout:2"))


def test_long_names_are_cut_and_long_full_names_refused() -> None:
    assert hostname_and_domain(pod(hostname="a" * 62 + "-b"), DOMAIN)[0] == "a" * 62
    with pytest.raises(ValueError, match="is too long"):
        kernel_hostname(pod(hostname="a" * 40, subdomain="front", set_hostname_as_fqdn=True), DOMAIN)
