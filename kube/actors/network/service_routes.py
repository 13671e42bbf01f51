"""Finds the endpoints behind a name and a port, as cluster DNS and kube-proxy would together. Does no I/O."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from msgspec.structs import replace

from kube.api.helpers.pods import is_pod_ready
from kube.api.types.core_v1 import Pod, Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.api.validation.checks import parse_ip
from kube.dns.index import ClusterDNSIndex
from kube.dns.zone import Zone
from kube.proxy.change_tracker import ChangeTracker
from kube.proxy.endpoints import Address
from kube.proxy.server_index import NODES, VirtualServerIndex
from kube.proxy.service_port import IPV4, IPV6

DOMAIN: Final = "cluster.local"


class Route(NamedTuple):
    endpoints: tuple[Address, ...] = ()
    affinity_seconds: int = 0
    error: str = ""
    """Why there can be no endpoint, however long the client waits for pods."""


class ServiceRoutes:
    def __init__(self) -> None:
        self.index = ClusterDNSIndex()
        self._zone = Zone(self.index, DOMAIN)
        self._servers = {ChangeTracker(family): VirtualServerIndex() for family in (IPV4, IPV6)}

    def on_service_changed(self, old: Service | None, new: Service | None) -> None:
        self.index.on_service_changed(old, new)
        if new is not None:  # the client's node is unknown
            new = replace(new, spec=replace(new.spec, internal_traffic_policy="Cluster"))
        for tracker in self._servers:
            tracker.on_service_changed(old, new)
        self._apply_changes()

    def on_endpoint_slice_changed(self, old: EndpointSlice | None, new: EndpointSlice | None) -> None:
        self.index.endpoint_slice_changed(old, new)
        for tracker in self._servers:
            tracker.endpoint_slice_changed(old, new)

    def _apply_changes(self) -> None:
        for tracker, servers in self._servers.items():
            servers.apply(tracker.pop_changes())

    def qualify_name(self, name: str, namespace: str) -> str | None:
        """Applies a pod's DNS search path. Returns None for a name outside of the cluster. The name need not
        have a record yet, as that of a pod has none until the pod is ready.
        """
        labels = name.lower().removesuffix(".").split(".")
        suffix = None
        match labels:
            case [*_, "cluster", "local"]:
                suffix = ""
            case _ if name.endswith(".") or labels == ["localhost"]:
                return None
            case [_]:
                suffix = f".{namespace}.svc.{DOMAIN}"
            case [_, _, *_, "svc" | "pod"]:
                suffix = f".{DOMAIN}"
            case [first, last] if (namespace, last) in self.index.services and (
                last,
                first,
            ) not in self.index.services:
                suffix = f".{namespace}.svc.{DOMAIN}"
            case [_, last] | [_, _, last] if last in self.index.namespaces:
                suffix = f".svc.{DOMAIN}"
        return None if suffix is None else ".".join(labels) + suffix

    def look_up(self, name: str, namespace: str) -> str | None:
        """Like ``qualify_name``, but only for a name that has a record, or will have one when a pod is ready."""
        qualified = self.qualify_name(name, namespace)
        if qualified is None or self.resolve(qualified):
            return qualified
        service = self.find_service(qualified)
        if service is None:
            return None
        is_pod_name = qualified.removesuffix(f".svc.{DOMAIN}").count(".") > 1
        return qualified if not is_pod_name or service.spec.cluster_ip == "None" else None

    def find_service(self, name: str) -> Service | None:
        key = get_service_key(name)
        return None if key is None else self.index.services.get(key)

    def find_ready_pods(self, host: str, namespace: str, pods: Iterable[Pod]) -> list[Pod] | None:
        """Returns the ready pods behind a Service's name, or None if the name does not resolve."""
        name = self.look_up(host, namespace)
        if name is None or not (self.resolve(name) or self.find_external_name(name)):
            return None
        service = self.find_service(name)
        if service is None or not service.spec.selector:
            return []
        return [
            each
            for each in pods
            if each.metadata.namespace == service.metadata.namespace
            and service.spec.selector.items() <= each.metadata.labels.items()
            and is_pod_ready(each)
        ]

    def find_external_name(self, name: str) -> str:
        """Returns the name outside of the cluster to which an ExternalName Service points, if any."""
        answer = self._zone.answer(name, "A")
        return "" if answer is None else answer.alias

    def find_route(self, name: str, port: int) -> Route:
        """``name`` is fully qualified, an IP address, or ``NODES``."""
        self._apply_changes()
        ips = self.resolve(name)
        for servers in self._servers.values():
            if ips and (server := servers.find((ips[0], port))) is not None:
                return Route(server.cluster, server.port.affinity_seconds)
        if name == NODES:
            return Route(error=f"no Service has the nodePort {port}")
        key = get_service_key(name)
        if key is None:
            return Route(
                tuple((ip, port) for ip in ips), error="" if ips else f"cluster DNS has no name {name}"
            )
        service = self.index.services.get(key)
        if service is None:
            return Route(error=f"there is no Service {key[1]} in the namespace {key[0]}")
        if ips and ips[0] in service.spec.cluster_ips:
            ports = ", ".join(f"{each.port}/{each.protocol}" for each in service.spec.ports)
            return Route(error=f"the Service {'/'.join(key)} has no TCP port {port}, only {ports}")
        return Route(tuple((ip, port) for ip in ips))

    def find_ips(self, name: str) -> list[str]:
        """Returns the addresses of both IP families. ``resolve`` returns only those of the first."""
        answers = filter(None, (self._zone.answer(name, kind) for kind in ("A", "AAAA")))
        found = (str(record.data[0]) for answer in answers for record in answer.records)
        return [each for each in found if parse_ip(each) is not None]  # the others are CNAME records

    def resolve(self, name: str) -> list[str]:
        if name == NODES or parse_ip(name) is not None:
            return [name]
        for kind in ("A", "AAAA"):
            answer = self._zone.answer(name, kind)
            if answer is not None and answer.records:
                return [str(record.data[0]) for record in answer.records]
        return []


def get_service_key(name: str) -> tuple[str, str] | None:
    """Returns the namespace and the name of the Service in a fully qualified name."""
    match name.split("."):
        case [*_, service, namespace, "svc", _, _]:
            return namespace, service
    return None
