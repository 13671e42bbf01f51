"""Indexes the objects that cluster DNS serves (Services, ready endpoints, namespaces and pods) by name and by
IP.

The cost of a change depends only on the size of the changed object.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from kube.api.types.core_v1 import Namespace, Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.validation.checks import normalize_ips

SERVICE_NAME: Final = "kubernetes.io/service-name"
_MAX_PORT: Final = 65535

Key = tuple[str, str]
"""The namespace and the name of a Service."""


class NamedPort(NamedTuple):
    """A Service or endpoint port. Its name and protocol are in lower case."""

    name: str
    protocol: str
    number: int


_NO_PORT: Final = NamedPort("", "", 0)


class ReadySliceEndpoints(NamedTuple):
    """The ready endpoints of one EndpointSlice."""

    hosts: Mapping[str, Sequence[str]]
    """Maps each host name to its IPs."""
    ports: Sequence[NamedPort]


class ClusterDNSIndex:
    def __init__(self) -> None:
        self.services: dict[Key, Service] = {}
        self.namespaces: set[str] = set()
        self._slices: dict[Key, dict[str, ReadySliceEndpoints]] = {}
        """The endpoints of each Service, keyed by EndpointSlice name."""
        self._cluster_ips: dict[str, Key] = {}
        self._endpoint_names: dict[str, dict[tuple[Key, str], str]] = {}
        """Maps each endpoint IP to a dict from (Service, EndpointSlice name) to the endpoint's host name."""
        self._pods: dict[Key, int] = {}
        """Counts the pods for each (namespace, IP). Host-network pods share an IP."""

    def endpoints(self, service: Key) -> Iterator[ReadySliceEndpoints]:
        yield from self._slices.get(service, {}).values()

    def reverse_lookup(self, ip: str) -> list[str]:
        """Returns the DNS names of an IP, without the ``svc.DOMAIN`` suffix. A cluster IP gives its Service's
        name, and any other IP gives the names of its endpoints.
        """
        if ip in self._cluster_ips:
            namespace, name = self._cluster_ips[ip]
            return [f"{name}.{namespace}"]
        found = self._endpoint_names.get(ip, {}).items()
        return list(dict.fromkeys(f"{host}.{name}.{namespace}" for ((namespace, name), _), host in found))

    def has_pod(self, namespace: str, ip: str) -> bool:
        return (namespace, ip) in self._pods

    # Informer handlers. ``old`` is None for a created object, and ``new`` is None for a deleted object.

    def on_service_changed(self, old: Service | None, new: Service | None) -> None:
        if old is not None:
            key = old.metadata.namespace, old.metadata.name
            del self.services[key]
            for ip in normalize_ips(old.spec.cluster_ips):
                if self._cluster_ips.get(ip) == key:  # a new Service may already have taken the IP
                    del self._cluster_ips[ip]
        if new is not None:
            key = new.metadata.namespace, new.metadata.name
            self.services[key] = new
            self._cluster_ips |= dict.fromkeys(normalize_ips(new.spec.cluster_ips), key)

    def endpoint_slice_changed(self, old: EndpointSlice | None, new: EndpointSlice | None) -> None:
        if old is not None and (service := _owning_service_key(old)) in self._slices:
            slices = self._slices[service]
            hosts = slices.pop(old.metadata.name).hosts
            for ip in {ip for ips in hosts.values() for ip in ips}:  # several endpoints may share an IP
                names = self._endpoint_names[ip]
                del names[service, old.metadata.name]
                if not names:
                    del self._endpoint_names[ip]
            if not slices:
                del self._slices[service]
        if new is not None:
            service, found = _owning_service_key(new), _extract_ready_endpoints(new)
            self._slices.setdefault(service, {})[new.metadata.name] = found
            for host, host_ips in found.hosts.items():
                for ip in host_ips:
                    self._endpoint_names.setdefault(ip, {})[service, new.metadata.name] = host

    def on_namespace_changed(self, old: Namespace | None, new: Namespace | None) -> None:
        if old is not None:
            self.namespaces.discard(old.metadata.name)
        if new is not None:
            self.namespaces.add(new.metadata.name)

    def pod_changed(self, old: Pod | None, new: Pod | None) -> None:
        for key in _pod_namespace_ip_keys(old):
            self._pods[key] -= 1
            if not self._pods[key]:
                del self._pods[key]
        for key in _pod_namespace_ip_keys(new):
            self._pods[key] = self._pods.get(key, 0) + 1


def _owning_service_key(endpoints: EndpointSlice) -> Key:
    return endpoints.metadata.namespace, endpoints.metadata.labels.get(SERVICE_NAME, "")


def _pod_namespace_ip_keys(pod: Pod | None) -> list[Key]:
    return [] if pod is None else [(pod.metadata.namespace, each.ip) for each in pod.status.pod_ips]


def _extract_ready_endpoints(found: EndpointSlice) -> ReadySliceEndpoints:
    """Returns a slice's ready endpoints. Unknown readiness counts as ready. FQDN slices yield no addresses."""
    hosts: dict[str, list[str]] = {}
    if found.address_type != "FQDN":
        for endpoint in found.endpoints:
            if endpoint.conditions.ready is not False:
                for ip in dict.fromkeys(normalize_ips(endpoint.addresses)):
                    hosts.setdefault(endpoint.hostname or hostname_from_ip(ip), []).append(ip)
    ports = [normalize_port(each.name, each.protocol, each.port) for each in found.ports]
    return ReadySliceEndpoints(hosts, ports or (_NO_PORT,))


def normalize_port(name: str | None, protocol: str | None, number: int | None) -> NamedPort:
    """Builds a NamedPort. A missing or out-of-range port number becomes 0."""
    return NamedPort(
        name or "", (protocol or "").lower(), number if number and 0 < number <= _MAX_PORT else 0
    )


def hostname_from_ip(ip: str) -> str:
    """Returns the default host name for an endpoint IP, such as ``10-244-0-7``."""
    dashed = ip.replace(".", "-").replace(":", "-")
    return f"{dashed}0" if dashed.endswith("-") else dashed
