"""Answers queries according to the Kubernetes DNS schema, version 1.1:
https://github.com/kubernetes/dns/blob/master/docs/specification.md

Where the schema allows a choice, the answers match CoreDNS with kubeadm's configuration.
"""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import ip_address
from typing import Final, NamedTuple

from kube.api.validation.checks import normalize_ips
from kube.dns.index import ClusterDNSIndex, Key, NamedPort, normalize_port

VERSION: Final = "1.1.0"
TTL: Final = 30
_VERSION_TTL: Final = 28800
_MAX_CNAME_CHAIN_LENGTH: Final = 10
_DNS_SERVICE_KEY: Final = ("kube-system", "kube-dns")
"""The namespace and name of the cluster's DNS Service."""


class Record(NamedTuple):
    """A resource record. Names have no trailing dot."""

    name: str
    type: str
    ttl: int
    data: tuple[str | int, ...]


class DnsAnswer(NamedTuple):
    aliases: Sequence[Record] = ()
    """The CNAME chain from the queried name to ``records``."""
    records: Sequence[Record] = ()
    additional: Sequence[Record] = ()
    authority: Sequence[Record] = ()
    exists: bool = True
    """Whether the name exists, meaning that it has subdomains or records of any type."""
    alias: str = ""
    """An external CNAME target that must be resolved upstream to complete the answer."""


class ResolvedAddress(NamedTuple):
    """An IP and port that a name resolves to. The port is 0 if it does not apply."""

    name: str
    ip: str
    port: int


class Zone:
    def __init__(
        self, index: ClusterDNSIndex, domain: str = "cluster.local", *, verify_pods: bool = False
    ) -> None:
        """If ``verify_pods`` is true, a name such as ``10-0-0-1.default.pod.cluster.local`` resolves only if
        a pod in that namespace has the IP.
        """
        self._index = index
        self._domain = domain
        self._verify_pods = verify_pods
        self.serial = 1

    def answer(self, name: str, kind: str) -> DnsAnswer | None:
        """Answers a query for a lower-case ``name``. Returns None if the query must be forwarded."""
        if kind == "PTR" and (ip := _parse_reverse_name(name)):
            found = self._index.reverse_lookup(ip)
            return _ptr_answer(name, [f"{each}.svc.{self._domain}" for each in found]) if found else None
        chain: list[Record] = []
        while (labels := self._labels_before_cluster_domain(name)) is not None:
            alias = self._find_external_name(labels)
            if not alias:
                return self._build_dns_answer(name, labels, kind, chain)
            chain.append(Record(name, "CNAME", TTL, (alias,)))
            if kind == "CNAME" or len(chain) == _MAX_CNAME_CHAIN_LENGTH:
                return DnsAnswer(chain)
            name = alias
        return DnsAnswer(chain, alias=name) if chain else None

    def _labels_before_cluster_domain(self, name: str) -> list[str] | None:
        """Returns the labels before the cluster domain, or None if the name is outside of it."""
        if name == self._domain:
            return []
        inner = name.removesuffix(f".{self._domain}")
        return None if inner == name else inner.split(".")

    def _find_external_name(self, labels: list[str]) -> str:
        match labels:
            case [name, namespace, "svc"]:
                service = self._index.services.get((namespace, name))
                if service is not None and service.spec.type == "ExternalName":
                    return service.spec.external_name.removesuffix(".").lower()
        return ""

    def _build_dns_answer(self, name: str, labels: list[str], kind: str, chain: list[Record]) -> DnsAnswer:
        targets = self._resolve_targets(labels)
        found: Sequence[Record] = ()
        additional: Sequence[Record] = ()
        match kind, labels:
            case (("A" | "AAAA"), _):
                addresses = [_address_record(name, each.ip) for each in targets or ()]
                found = [each for each in dict.fromkeys(addresses) if each.type == kind]
            case "SRV", _:
                found, additional = _srv_records(name, [each for each in targets or () if each.port])
            case "SOA", []:
                found = (self._soa_record(),)
            case "NS", []:
                server = f"ns.dns.{self._domain}"
                found = (Record(name, "NS", TTL, (server,)),)
                additional = [
                    _address_record(server, each.ip) for each in self._resolve_targets(["ns", "dns"]) or ()
                ]
            case "TXT", ["dns-version"]:
                found = (Record(name, "TXT", _VERSION_TTL, (VERSION,)),)
        authority = () if found else (self._soa_record(),)
        return DnsAnswer(chain, found, list(dict.fromkeys(additional)), authority, targets is not None)

    def _soa_record(self) -> Record:
        server, mailbox = f"ns.dns.{self._domain}", f"hostmaster.{self._domain}"
        return Record(self._domain, "SOA", TTL, (server, mailbox, self.serial, 7200, 1800, 86400, TTL))

    def _resolve_targets(self, labels: list[str]) -> Sequence[ResolvedAddress] | None:
        """Returns the addresses for a name, or None if the name does not exist."""
        match labels:
            case [] | ["svc"] | ["pod"] | ["dns"] | ["dns-version"]:
                return ()
            case ["ns", "dns"]:
                return self._resolve_service(_DNS_SERVICE_KEY) or ()
            case [*_, namespace, "svc" | "pod"] if namespace not in self._index.namespaces:
                return None
            case [_, "svc" | "pod"]:
                return ()
            case [dashed, namespace, "pod"]:
                return self._resolve_pod(namespace, dashed)
            case [name, namespace, "svc"]:
                return self._resolve_service((namespace, name))
            case [host, name, namespace, "svc"]:
                return self._resolve_service((namespace, name), host=host)
            case [port, protocol, name, namespace, "svc"]:
                wanted = port.removeprefix("_"), protocol.removeprefix("_")
                return self._resolve_service((namespace, name), wanted=wanted)
        return None

    def _resolve_pod(self, namespace: str, dashed: str) -> Sequence[ResolvedAddress] | None:
        is_ipv4 = dashed.count("-") == 3 and "--" not in dashed
        ip = dashed.replace("-", "." if is_ipv4 else ":")
        if not _is_address(ip) or (self._verify_pods and not self._index.has_pod(namespace, ip)):
            return None
        return (ResolvedAddress("", ip, 0),)

    def _resolve_service(
        self, key: Key, *, host: str = "", wanted: tuple[str, str] = ("", "")
    ) -> Sequence[ResolvedAddress] | None:
        """Returns a Service's addresses for the (port name, protocol) pair ``wanted``. Returns None if the
        DNS name does not exist, for example for a headless Service without ready endpoints.
        """
        service = self._index.services.get(key)
        if service is None or service.spec.type == "ExternalName":
            return None
        spec, name = service.spec, f"{key[1]}.{key[0]}.svc.{self._domain}"
        if not host and spec.cluster_ip != "None":
            ports = [normalize_port(each.name, each.protocol, each.port) for each in spec.ports]
            return [
                ResolvedAddress(name, ip, port.number)
                for port in _filter_ports(ports, wanted)
                for ip in normalize_ips(spec.cluster_ips)
            ] or None
        return [
            ResolvedAddress(f"{each}.{name}", ip, port.number)
            for endpoints in self._index.endpoints(key)
            for port in _filter_ports(endpoints.ports, wanted)
            for each, ips in _select_hosts(endpoints.hosts, host)
            for ip in ips
        ] or None


def _filter_ports(ports: Sequence[NamedPort], wanted: tuple[str, str]) -> list[NamedPort]:
    name, protocol = wanted
    return [each for each in ports if name in {"", each.name} and protocol in {"", each.protocol}]


def _srv_records(name: str, targets: Sequence[ResolvedAddress]) -> tuple[list[Record], list[Record]]:
    """Returns the SRV records and the address records of their targets. All SRV records have the same
    priority and share a total weight of 100.
    """
    weight = max(1, 100 // max(1, len(targets)))
    found = [Record(name, "SRV", TTL, (0, weight, each.port, each.name)) for each in targets]
    return list(dict.fromkeys(found)), [_address_record(each.name, each.ip) for each in targets]


def _address_record(name: str, ip: str) -> Record:
    return Record(name, "AAAA" if ":" in ip else "A", TTL, (ip,))


def _ptr_answer(name: str, targets: Sequence[str]) -> DnsAnswer:
    return DnsAnswer(records=[Record(name, "PTR", TTL, (each,)) for each in targets])


def _parse_reverse_name(name: str) -> str:
    """Returns the IP that a name in ``in-addr.arpa`` or ``ip6.arpa`` encodes, or an empty string."""
    match name.split(".")[::-1]:
        case ["arpa", "in-addr", *numbers] if len(numbers) == 4:
            ip = ".".join(numbers)
        case ["arpa", "ip6", *digits] if len(digits) == 32:
            ip = ":".join("".join(digits[start : start + 4]) for start in range(0, 32, 4))
        case _:
            return ""
    return str(ip_address(ip)) if _is_address(ip) else ""


def _is_address(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def _select_hosts[T](hosts: Mapping[str, Sequence[T]], wanted: str) -> Iterable[tuple[str, Sequence[T]]]:
    """An empty name selects all hosts."""
    if wanted:
        return [(wanted, hosts.get(wanted, ()))]
    return hosts.items()
