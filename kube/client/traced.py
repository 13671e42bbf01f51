"""A transport that can start a trace for each request, for programs that embed a cluster."""

from typing import Any

from kube.base.cause import Tracer
from kube.client.http.codec import METHODS
from kube.client.interface import Request, Transport


class TracedTransport:
    """A Transport that can start a trace for each request."""

    def __init__(self, inner: Transport, tracer: Tracer) -> None:
        self._inner = inner
        self._tracer = tracer
        self.watch = inner.watch
        self.aclose = inner.aclose

    async def call(self, request: Request) -> Any:
        with self._tracer.trace_external_request(
            "client", f"{METHODS[request.verb]} {request.resource.plural}"
        ):
            return await self._inner.call(request)
