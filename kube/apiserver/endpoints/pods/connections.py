"""Handles the pod subresources that open a stream: log, exec, attach and portforward.

The backend authorizes the request and finds the pod. If the pod's kubelet runs in this process, this module
serves its stream directly. Otherwise the request is proxied to the kubelet's server.
"""

from asyncio import StreamReader, StreamWriter
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import PodAttachOptions, PodExecOptions, PodLogOptions, PodPortForwardOptions
from kube.apiserver.backend.interface import DirectBackend
from kube.apiserver.endpoints.options import parse_parameters
from kube.apiserver.endpoints.pods.kubelets import FindKubelet, KubeletStreamingAPI, reject_non_get_request
from kube.apiserver.endpoints.pods.pod_ports import KubeletPodPortResolver
from kube.apiserver.endpoints.requestinfo import RequestInfo, ResourceRoute, not_found_error
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, HttpResponse, text_response
from kube.apiserver.registry.pods.proxies import ProxyTarget
from kube.apiserver.registry.pods.streams import PodStream
from kube.client.interface import ApiRequest
from kube.cri.interface import RuntimeServiceError
from kube.cri.streaming import Run
lazy from kube.apiserver.endpoints.pods import streams
lazy from kube.apiserver.endpoints.pods.proxy import HttpRequestProxy
lazy from kube.apiserver.endpoints.pods.remote_kubelets import RemoteKubelets

_SUBPROTOCOL: Final = "Sec-WebSocket-Protocol"


class PodConnectHandler:
    def __init__(
        self,
        backend: DirectBackend,
        find_kubelet: FindKubelet,
        ports: KubeletPodPortResolver,
        remote: Callable[[], RemoteKubelets],
    ) -> None:
        """``remote`` returns the client for kubelets in other processes. It is only called when one is needed."""
        self._backend = backend
        self._ports = ports
        self._find_kubelet = find_kubelet
        self._remote = remote
        self._handlers: dict[
            str, Callable[[HttpRequest, ApiRequest, UserInfo], Awaitable[HandlerResponse]]
        ] = {
            "attach": self._serve_attach,
            "exec": self._serve_exec,
            "log": self._serve_log,
            "portforward": self._serve_port_forward,
        }

    async def handle(
        self,
        request: HttpRequest,
        info: RequestInfo,
        route: ResourceRoute,
        user: UserInfo,
        features: EnabledFeatureGates,
    ) -> HandlerResponse:
        """Serves a log, exec, attach, portforward or proxy request. Raises ApiError."""
        # With this feature gate, even a WebSocket's GET request needs `create` permission, because a command
        # run in a pod can change anything.
        needs_create = "AuthorizePodWebsocketUpgradeCreatePermission" in features
        call = ApiRequest(
            verb="get" if info.verb == "get" and not needs_create else "create",
            resource=route.resource,
            namespace=info.namespace,
            name=info.name,
            subresource=info.subresource,
        )
        if info.subresource == "proxy":
            return await self._serve_proxy(request, info, call, user)
        handler = self._handlers.get(info.subresource)
        if handler is None:
            raise not_found_error()
        if (refusal := _drop_disabled_websocket_protocol(request, info.subresource, features)) is not None:
            return refusal
        return await handler(request, call, user)

    async def _serve_log(self, request: HttpRequest, call: ApiRequest, user: UserInfo) -> HandlerResponse:
        options = parse_parameters(PodLogOptions, request.query)
        found: PodStream | None = await self._backend.connect(
            replace(call, verb="get", body=options), user, observation=request.observation
        )
        if found is None:
            return HttpResponse(204, content_type="")
        kubelet = self._find_kubelet(found.node)
        if kubelet is None:
            return streams.serve_log(request, await self._remote().container_logs(request, found))
        return streams.serve_log(
            request, kubelet.container_logs(found.namespace, found.name, found.container, options)
        )

    async def _serve_exec(self, request: HttpRequest, call: ApiRequest, user: UserInfo) -> HandlerResponse:
        options = parse_parameters(PodExecOptions, request.query)

        def start_exec(kubelet: KubeletStreamingAPI, found: PodStream) -> Run:
            return kubelet.exec(found.namespace, found.name, found.container, options.command)

        return await self._serve_remote_command(request, replace(call, body=options), user, start_exec)

    async def _serve_attach(self, request: HttpRequest, call: ApiRequest, user: UserInfo) -> HandlerResponse:
        options = parse_parameters(PodAttachOptions, request.query)

        def start_attach(kubelet: KubeletStreamingAPI, found: PodStream) -> Run:
            return kubelet.attach(found.namespace, found.name, found.container)

        return await self._serve_remote_command(request, replace(call, body=options), user, start_attach)

    async def _serve_remote_command(
        self,
        request: HttpRequest,
        call: ApiRequest,
        user: UserInfo,
        open_: Callable[[KubeletStreamingAPI, PodStream], Run],
    ) -> HandlerResponse:
        """Serves exec or attach."""
        found: PodStream = await self._backend.connect(call, user, observation=request.observation)
        kubelet = self._find_kubelet(found.node)
        if kubelet is None:
            return await self._remote().forward_stream(request, call.subresource, found)
        return streams.serve_remote_command(request, call.body, lambda: open_(kubelet, found))

    async def _serve_port_forward(
        self, request: HttpRequest, call: ApiRequest, user: UserInfo
    ) -> HandlerResponse:
        options = parse_parameters(PodPortForwardOptions, request.query)
        found: PodStream = await self._backend.connect(
            replace(call, body=options), user, observation=request.observation
        )
        kubelet = self._find_kubelet(found.node)
        if kubelet is None:
            return await self._remote().forward_stream(request, call.subresource, found)

        def connect(port: int) -> Awaitable[tuple[StreamReader, StreamWriter]]:
            return kubelet.connect(found.namespace, found.name, port)

        return streams.serve_port_forward(request, options.ports, connect, found.name)

    async def _serve_proxy(
        self, request: HttpRequest, info: RequestInfo, call: ApiRequest, user: UserInfo
    ) -> HandlerResponse:
        path = "".join(f"/{part}" for part in info.rest)
        if info.path.endswith("/") and not path.endswith("/"):
            path += "/"
        options = call.resource.subresource("proxy")
        assert options is not None
        call = replace(call, verb=info.verb or "get", body=options.type(path=path))
        target: ProxyTarget = await self._backend.connect(call, user, path, observation=request.observation)
        if not target.node:
            return await HttpRequestProxy(self._ports).forward_request(request, target, path)
        kubelet = self._find_kubelet(target.node)
        if kubelet is None:
            return await self._remote().proxy_request(request, target.node, path)
        if (refusal := reject_non_get_request(request.method, path)) is not None:
            return refusal
        try:
            page = await kubelet.get_endpoint_content(path, request.query)
        except RuntimeServiceError as error:
            return text_response(500, str(error))
        return (
            text_response(404, "404 page not found\n")
            if page is None
            else HttpResponse(200, page[1], page[0])
        )


def _drop_disabled_websocket_protocol(
    request: HttpRequest, subresource: str, features: EnabledFeatureGates
) -> HttpResponse | None:
    """Removes a WebSocket subprotocol from the request if its feature gate is off. Returns a 403 response if
    none is left.
    """
    if subresource == "portforward":
        protocol, is_on = "SPDY/3.1+portforward.k8s.io", "PortForwardWebsockets" in features
    else:
        protocol, is_on = "v5.channel.k8s.io", "TranslateStreamCloseWebsocketRequests" in features
    # From Kubernetes 1.36 on, kubelets support these subprotocols themselves.
    if is_on or "1.36" in features:
        return None
    offered = [
        each.strip() for value in request.headers.getall(_SUBPROTOCOL, ()) for each in value.split(",")
    ]
    if offered == [protocol]:
        # A 403 makes kubectl fall back to SPDY.
        return text_response(403, f"requested protocol(s) are not supported: [{protocol}]")
    if protocol in offered:
        request.headers[_SUBPROTOCOL] = ", ".join(each for each in offered if each != protocol)
    return None
