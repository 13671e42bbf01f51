"""Tracks Services and EndpointSlices, and reports the Service ports whose settings or endpoints have changed."""

from collections.abc import Mapping
from typing import Final

from kube.api.types.core_v1 import Service
from kube.api.types.discovery_v1 import EndpointSlice
from kube.proxy.endpoints import endpoints_by_port
from kube.proxy.service_port import ServicePortName, service_ports
from kube.proxy.virtual_server import VirtualServer, build_virtual_server

SERVICE_NAME: Final = "kubernetes.io/service-name"
"""The label with which an EndpointSlice names its Service."""

Changes = Mapping[ServicePortName, VirtualServer | None]
"""Maps each changed Service port to its new settings and endpoints, or to None if the port was removed."""

_Key = tuple[str, str]
"""The namespace and name of a Service."""


class ChangeTracker:
    """Tracks changes for one node and one IP family. Multiple changes to a Service between two calls of
    ``pop_changes`` are coalesced.
    """

    def __init__(self, family: str, node_name: str = "", zone: str = "") -> None:
        self.family = family
        self.node_name = node_name
        self.zone = zone
        self._services: dict[_Key, Service] = {}
        self._slices: dict[_Key, dict[str, EndpointSlice]] = {}
        self._servers: dict[_Key, dict[ServicePortName, VirtualServer]] = {}
        self._changed: dict[_Key, None] = {}

    def on_service_changed(self, old: Service | None, new: Service | None) -> None:
        service = old if new is None else new
        assert service is not None
        key = service.metadata.namespace, service.metadata.name
        if new is None:
            self._services.pop(key, None)
        else:
            self._services[key] = new
        self._changed[key] = None

    def endpoint_slice_changed(self, old: EndpointSlice | None, new: EndpointSlice | None) -> None:
        """Records an EndpointSlice change. A slice can move to another Service, and a slice without the
        service-name label is ignored.
        """
        if old is not None and (key := _service_key_of_endpoint_slice(old)) is not None:
            slices = self._slices.get(key, {})
            slices.pop(old.metadata.name, None)
            if not slices:
                self._slices.pop(key, None)
            self._changed[key] = None
        if new is not None and (key := _service_key_of_endpoint_slice(new)) is not None:
            self._slices.setdefault(key, {})[new.metadata.name] = new
            self._changed[key] = None

    def on_zone_changed(self, zone: str) -> None:
        if zone != self.zone:
            self.zone = zone
            self._changed.update(dict.fromkeys(self._services))

    def pop_changes(self) -> dict[ServicePortName, VirtualServer | None]:
        """Returns the Service ports that changed since the last call. A removed port maps to None."""
        found: dict[ServicePortName, VirtualServer | None] = {}
        for key in self._changed:
            before, now = self._servers.pop(key, {}), self._build_virtual_servers(key)
            if now:
                self._servers[key] = now
            found |= {name: server for name, server in now.items() if before.get(name) != server}
            found |= {name: None for name in before if name not in now}
        self._changed.clear()
        return found

    def all_virtual_servers(self) -> dict[ServicePortName, VirtualServer]:
        """Returns all Service ports with their endpoints, as of the last ``pop_changes`` call."""
        return {name: server for servers in self._servers.values() for name, server in servers.items()}

    def _build_virtual_servers(self, key: _Key) -> dict[ServicePortName, VirtualServer]:
        service = self._services.get(key)
        ports = {} if service is None else service_ports(service, self.family)
        if not ports:
            return {}
        endpoints = endpoints_by_port(self._slices.get(key, {}).values(), self.family, self.node_name)
        return {
            name: build_virtual_server(
                port, endpoints.get((name.port, name.protocol), ()), self.node_name, self.zone
            )
            for name, port in ports.items()
        }


def _service_key_of_endpoint_slice(piece: EndpointSlice) -> _Key | None:
    name = piece.metadata.labels.get(SERVICE_NAME)
    return (piece.metadata.namespace, name) if name else None
