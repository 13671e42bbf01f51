"""Tracing of the API requests of a program that embeds a cluster."""

from typing import Any

from kube.base.cause import Tracer
from kube.client.http.codec import METHODS
from kube.client.interface import ApiRequest, Transport


class TracedTransport:
    """A transport that records a span for each request. The span may start a new trace."""

    def __init__(self, inner: Transport, tracer: Tracer) -> None:
        self._inner = inner
        self._tracer = tracer
        self.watch = inner.watch
        self.aclose = inner.aclose

    async def call(self, request: ApiRequest) -> Any:
        with self._tracer.trace_external_request(
            "client", f"{METHODS[request.verb]} {request.resource.plural}"
        ):
            return await self._inner.call(request)
