"""The ``proxy`` subresource of pods, services and nodes. Resolves the target, to which the HTTP handler then
forwards the request.

Names may have a scheme and a port: ``web``, ``web:http``, ``https:web:443``. Source of the semantics: the functions
``ResourceLocation`` of pkg/registry/core/{pod,service,node}.
"""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kube.api.helpers.nodes import KUBELET_PORT
from kube.api.types.core_v1 import Pod, Service
from kube.api.types.discovery_v1 import Endpoint, EndpointSlice
from kube.apimachinery.errors import ApiError, bad_request, is_not_found, service_unavailable
from kube.apimachinery.gofmt import quote
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.store import RegistryStore

_SCHEMES: Final = ("", "http", "https")


class ProxyTarget(msgspec.Struct, frozen=True):
    """The destination of a proxy request: either a pod's port, or the kubelet of ``node``. ``host`` and
    ``port`` give the destination's address inside the cluster.
    """

    scheme: str = "http"
    host: str = ""
    port: int = 0
    namespace: str = ""
    pod: str = ""
    node: str = ""


class _SchemeNamePort(NamedTuple):
    scheme: str
    name: str
    port: str


def split_scheme_name_port(text: str, kind: str) -> _SchemeNamePort:
    """Splits `[scheme:]name[:port]` into its parts. Raises ApiError 400."""
    parts = text.split(":")
    if len(parts) < 3:
        parts = ["", *parts, ""][:3]
    if len(parts) != 3 or not parts[1] or parts[0] not in _SCHEMES:
        raise bad_request(f"invalid {kind} request {quote(text)}")
    return _SchemeNamePort(*parts)


class PodProxyRest:
    def __init__(self, pods: RegistryStore) -> None:
        self._pods = pods

    async def connect(self, ctx: RequestContext, _options: object, _path: str) -> ProxyTarget:
        scheme, name, port = split_scheme_name_port(ctx.name, "pod")
        pod: Pod = (await self._pods.get(replace(ctx, name=name))).object
        declared = [each for container in pod.spec.containers for each in container.ports]
        if not pod.status.pod_ips:
            raise bad_request("address not allowed")
        named = (each.container_port for each in declared if port in ("", each.name))
        number = (int(port) if port.isdecimal() else next(named, 0)) or (443 if scheme == "https" else 80)
        return ProxyTarget(scheme or "http", pod.status.pod_ips[0].ip, number, ctx.namespace, name)


class ServiceProxyRest:
    def __init__(self, services: RegistryStore, slices: RegistryStore, pods: RegistryStore) -> None:
        self._services = services
        self._slices = slices.storage
        self._pods = pods

    async def connect(self, ctx: RequestContext, _options: object, _path: str) -> ProxyTarget:
        """Picks a random ready pod behind the Service. Raises ApiError 503 if there are no ready pods."""
        scheme, name, port = split_scheme_name_port(ctx.name, "service")
        of_service = replace(ctx, name=name)
        if port.isdecimal():
            service: Service = (await self._services.get(of_service)).object
            names = [each.name for each in service.spec.ports if each.port == int(port)]
            if not names:
                raise service_unavailable(f"no service port {port} found for service {quote(name)}")
            port = names[0]
        if not self._slices.is_cache_populated:
            await self._slices.start()
        slices = (entry.object for entry in self._slices.peek_all(ctx.namespace))
        found = list(_ready_endpoints(slices, name, port))
        ctx.chance.shuffle(found)
        for endpoint, number in found:
            target, ip = endpoint.target_ref, endpoint.addresses[0]
            if (
                target is not None
                and target.namespace == ctx.namespace
                and await self._pod_has_ip(ctx, target.name, ip)
            ):
                return ProxyTarget(scheme or "http", ip, number, ctx.namespace, target.name)
        raise service_unavailable(f"no endpoints available for service {quote(name)}")

    async def _pod_has_ip(self, ctx: RequestContext, name: str, ip: str) -> bool:
        """Returns whether the IP really belongs to the pod, since users can put any address in an EndpointSlice."""
        try:
            pod: Pod = (await self._pods.get(replace(ctx, name=name))).object
        except ApiError as error:
            if is_not_found(error):
                return False
            raise
        return any(each.ip == ip for each in pod.status.pod_ips)


def _ready_endpoints(
    slices: Iterable[EndpointSlice], service: str, port: str
) -> Iterator[tuple[Endpoint, int]]:
    """Yields each ready endpoint for the named Service port, with its target port number."""
    for each in slices:
        if each.metadata.labels.get("kubernetes.io/service-name") == service:
            number = next((one.port for one in each.ports if one.name == port), None)
            for endpoint in each.endpoints:
                if number is not None and endpoint.addresses and endpoint.conditions.ready is not False:
                    yield endpoint, number


class NodeProxyRest:
    def __init__(self, nodes: RegistryStore) -> None:
        self._nodes = nodes

    async def connect(self, ctx: RequestContext, _options: object, _path: str) -> ProxyTarget:
        scheme, name, port = split_scheme_name_port(ctx.name, "node")
        node = (await self._nodes.get(replace(ctx, name=name))).object
        own = node.status.daemon_endpoints.kubelet_endpoint.port or KUBELET_PORT
        if port and port != str(own):
            raise service_unavailable(f"error trying to reach service: node {name} serves no port {port}")
        return ProxyTarget(scheme or "https", port=own, node=name)
