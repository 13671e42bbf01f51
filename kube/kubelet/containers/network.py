"""Builds a pod's host name, /etc/hosts and /etc/resolv.conf. Does no I/O.

Follows ``GeneratePodHostNameAndDomain`` and ``managedHostsFileContent`` in pkg/kubelet/kubelet_pods.go, and
pkg/kubelet/network/dns.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from kube.api.types.core_v1 import HostAlias, Pod
from kube.cri.interface import DNSConfig, PortMapping

MAX_HOSTNAME: Final = 63
MAX_NAMESERVERS: Final = 3
MAX_SEARCHES: Final = 32
MAX_SEARCH_CHARACTERS: Final = 2048
_MAX_DOMAIN_LENGTH: Final = 253
_CLUSTER_DNS_OPTIONS: Final = ("ndots:5",)

_DEFAULT_HOSTS_ENTRIES: Final = """\
# Kubernetes-managed hosts file.
127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
fe00::0\tip6-mcastprefix
fe00::1\tip6-allnodes
fe00::2\tip6-allrouters
"""
_HOSTS_OF_NODE: Final = "# Kubernetes-managed hosts file (host network).\n"


def hostname_and_domain(pod: Pod, cluster_domain: str) -> tuple[str, str]:
    """Returns a pod's host name and domain. The domain is empty if the pod has no subdomain."""
    spec = pod.spec
    if spec.hostname_override is not None:
        return _truncate_hostname(spec.hostname_override), ""
    domain = f"{spec.subdomain}.{pod.metadata.namespace}.svc.{cluster_domain}" if spec.subdomain else ""
    return _truncate_hostname(spec.hostname or pod.metadata.name), domain


def kernel_hostname(pod: Pod, cluster_domain: str) -> str:
    """Returns the host name to set in the pod's UTS namespace. Raises ValueError if it is too long for the kernel."""
    name, domain = hostname_and_domain(pod, cluster_domain)
    if not (pod.spec.set_hostname_as_fqdn and domain):
        return name
    full = f"{name}.{domain}"
    if len(full) > MAX_HOSTNAME + 1:
        raise ValueError(
            f"failed to construct FQDN from pod hostname and cluster domain, FQDN {full} is too long ({MAX_HOSTNAME + 1} is"
            f" the max characters, {len(full)} characters requested)"
        )
    return full


def _truncate_hostname(name: str) -> str:
    return name if len(name) <= MAX_HOSTNAME else name[:MAX_HOSTNAME].rstrip("-.")


def build_hosts_file(pod: Pod, ips: Iterable[str], cluster_domain: str, of_node: str) -> str:
    """Returns the pod's /etc/hosts. ``of_node`` is the node's hosts file, which host-network pods use."""
    if pod.spec.host_network:
        return f"{_HOSTS_OF_NODE}{of_node}{_format_host_aliases(pod.spec.host_aliases)}"
    name, domain = hostname_and_domain(pod, cluster_domain)
    names = f"{name}.{domain}\t{name}" if domain else name
    own = "".join([f"{ip}\t{names}\n" for ip in ips])
    return f"{_DEFAULT_HOSTS_ENTRIES}{own}{_format_host_aliases(pod.spec.host_aliases)}"


def _format_host_aliases(aliases: Sequence[HostAlias]) -> str:
    if not aliases:
        return ""
    lines = "".join(["\t".join((each.ip, *each.hostnames)) + "\n" for each in aliases])
    return f"\n# Entries added by HostAliases.\n{lines}"


def build_pod_dns_config(
    pod: Pod, servers: Sequence[str], cluster_domain: str, of_node: DNSConfig
) -> tuple[DNSConfig, str]:
    """Returns the resolver configuration for the pod's ``dnsPolicy``, and a warning that may be empty.
    ``servers`` are the cluster DNS servers.
    """
    spec, warning = pod.spec, ""
    policy = spec.dns_policy
    if policy == "ClusterFirst" and spec.host_network:
        policy = "Default"
    config = of_node
    if policy == "None":
        config = DNSConfig()
    elif policy != "Default" and servers:
        zones = (f"{pod.metadata.namespace}.svc.{cluster_domain}", f"svc.{cluster_domain}", cluster_domain)
        config = DNSConfig(tuple(servers), _deduplicate((*zones, *of_node.searches)), _CLUSTER_DNS_OPTIONS)
    if spec.dns_config is not None:
        own = spec.dns_config
        given = [f"{each.name}:{each.value}" if each.value else each.name for each in own.options]
        options = {each.partition(":")[0]: each for each in (*config.options, *given)}
        config = DNSConfig(
            _deduplicate((*config.servers, *own.nameservers)),
            _deduplicate((*config.searches, *own.searches)),
            tuple(options.values()),
        )
    searches = _limit_search_domains(config.searches)
    if searches != config.searches:
        warning = (
            "Search Line limits were exceeded, some search paths have been omitted, the applied search line is: "
            f"{' '.join(searches)}"
        )
    if len(config.servers) > MAX_NAMESERVERS:
        warning = (
            "Nameserver limits were exceeded, some nameservers have been omitted, the applied nameserver line is: "
            f"{' '.join(config.servers[:MAX_NAMESERVERS])}"
        )
    return DNSConfig(config.servers[:MAX_NAMESERVERS], searches, config.options), warning


def _deduplicate(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(texts))


def _limit_search_domains(searches: Sequence[str]) -> tuple[str, ...]:
    found: tuple[str, ...] = tuple(
        each for each in searches[:MAX_SEARCHES] if len(each) <= _MAX_DOMAIN_LENGTH
    )
    while len(" ".join(found)) > MAX_SEARCH_CHARACTERS:
        found = found[:-1]
    return found


def parse_resolv_conf(text: str) -> DNSConfig:
    servers: list[str] = []
    searches: tuple[str, ...] = ()
    options: dict[str, str] = {}
    for line in text.splitlines():
        match line.split():
            case ["nameserver", address, *_]:
                servers.append(address)
            case ["search", *domains]:
                searches = tuple(each.removesuffix(".") for each in domains if each != ".")
            case ["options", *given]:
                options |= {each.partition(":")[0]: each for each in given}
    return DNSConfig(_deduplicate(servers), searches, tuple(options.values()))


def build_port_mappings(pod: Pod) -> tuple[PortMapping, ...]:
    if pod.spec.host_network:
        return ()
    return tuple(
        PortMapping(port.container_port, port.host_port, port.protocol or "TCP", port.host_ip)
        for container in (*pod.spec.init_containers, *pod.spec.containers)
        for port in container.ports
        if port.host_port
    )
