"""Tracing spans for API requests and for the API server's requests to the store.

Span names and behavior follow pkg/endpoints/filters/traces.go in k8s.io/apiserver, and the etcd client.
"""

from collections.abc import Awaitable
from typing import Any, Final, cast

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authentication.interface import MASTERS, MONITORING
from kube.apiserver.backend.interface import Backend
from kube.apiserver.endpoints.filters import Inner, RequestState
from kube.apiserver.endpoints.requestinfo import RequestInfo
from kube.apiserver.http.messages import HandlerResponse
from kube.apiserver.registry.rest import Result
from kube.base.cause import Tracer
from kube.client.http.codec import METHODS
from kube.client.interface import ApiRequest
from kube.store.kv import OptimisticResult, RangeResult, Store

_APISERVER_SERVICE_NAME: Final = "apiserver"
_STORE_SERVICE_NAME: Final = "etcd"
_TRUSTED_GROUPS: Final = {MASTERS, MONITORING}
"""Only members of these groups can control whether their requests are traced."""


async def trace_request(tracer: Tracer, inner: Inner, exchange: RequestState) -> HandlerResponse:
    """An HTTP filter that may start a trace for each request."""
    request, name = exchange.request, _span_name(exchange.info)
    attributes = {"http.request.method": request.method, "http.target": request.target}
    if agent := request.header("User-Agent"):
        attributes["user_agent.original"] = agent
    trusted = not _TRUSTED_GROUPS.isdisjoint(exchange.user.groups)
    with tracer.trace_external_request(
        _APISERVER_SERVICE_NAME, name, attributes, headers=request.headers, trusted=trusted
    ) as found:
        response = await inner(exchange)
        found["http.response.status_code"] = response.status
        return response


def _span_name(info: RequestInfo) -> str:
    if not info.is_resource_request:
        return info.method
    parts = ["apis", info.group] if info.group else ["api"]
    parts += [info.version, *(("namespaces", "{:namespace}") if info.namespace else ()), info.resource]
    parts += [*(("{:name}",) if info.name else ()), *((info.subresource,) if info.subresource else ())]
    return f"{info.method} /{'/'.join(parts)}"


class TracedBackend:
    """A Backend that traces the requests of in-process components. It only adds spans to existing traces,
    because otherwise every heartbeat would start a trace.
    """

    def __init__(self, backend: Backend, tracer: Tracer) -> None:
        self._backend = backend
        self._tracer = tracer
        self.watch = backend.watch
        self.connect = backend.connect

    async def call(
        self, request: ApiRequest, user: UserInfo, warnings: list[str], manager: str = ""
    ) -> Result:
        namespace, name = request.namespace and "{:namespace}", request.name and "{:name}"
        path = request.resource.path(namespace, name, request.subresource)
        attributes = {
            "http.target": request.resource.path(request.namespace, request.name, request.subresource)
        }
        with self._tracer.span(_APISERVER_SERVICE_NAME, f"{METHODS[request.verb]} {path}", attributes):
            return await self._backend.call(request, user, warnings, manager)


class _TracedStore:
    def __init__(self, store: Store, tracer: Tracer) -> None:
        self._store = store
        self._tracer = tracer

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def range(self, key: bytes, range_end: bytes = b"", **options: Any) -> Awaitable[RangeResult]:
        return self._trace_request("Range", key, self._store.range(key, range_end, **options))

    def optimistic_put(
        self, key: bytes, value: bytes, mod_revision: int, lease: int = 0, *, note: object | None = None
    ) -> Awaitable[OptimisticResult]:
        return self._trace_request(
            "Txn", key, self._store.optimistic_put(key, value, mod_revision, lease, note=note)
        )

    def optimistic_delete(self, key: bytes, mod_revision: int) -> Awaitable[OptimisticResult]:
        return self._trace_request("Txn", key, self._store.optimistic_delete(key, mod_revision))

    async def _trace_request[T](self, method: str, key: bytes, request: Awaitable[T]) -> T:
        with self._tracer.span(
            _STORE_SERVICE_NAME, f"etcdserverpb.KV/{method}", {"key": key.decode(errors="replace")}
        ):
            return await request


def wrap_store_with_tracing(store: Store, tracer: Tracer) -> Store:
    return cast("Store", _TracedStore(store, tracer))
