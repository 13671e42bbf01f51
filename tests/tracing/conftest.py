"""An OTLP receiver for HTTP on loopback."""

from collections.abc import AsyncIterator

import grpc
import grpc.aio
import pytest

from kube.base.wire.protowire import encode_bytes_field, encode_number_field, encode_string_field
from tests.leftovers import checks_leftovers, leaves_nothing  # noqa: F401  # fixtures
from tests.tracing.collector import Collector, collecting


@pytest.fixture
async def collector() -> AsyncIterator[Collector]:
    async with collecting() as made:
        yield made


@pytest.fixture
async def grpc_collector() -> AsyncIterator[Collector]:
    """The same for gRPC."""
    made = Collector()

    async def export(request: bytes, call: grpc.aio.ServicerContext) -> bytes:
        made.headers = dict(call.invocation_metadata())
        made.take(request)
        if made.status == 413:
            await call.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "too large")
        if made.status != 200:
            delay = encode_bytes_field(1, encode_number_field(1, made.retry_after))
            detail = encode_string_field(1, "type.googleapis.com/google.rpc.RetryInfo") + encode_bytes_field(
                2, delay
            )
            await call.abort(
                grpc.StatusCode.RESOURCE_EXHAUSTED if made.status == 429 else grpc.StatusCode.UNAVAILABLE,
                "",
                (("grpc-status-details-bin", encode_bytes_field(3, detail)),),
            )
        return b""

    method = grpc.unary_unary_rpc_method_handler(export)
    service = "opentelemetry.proto.collector.trace.v1.TraceService"
    server = grpc.aio.server()
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, {"Export": method}),))
    made.url = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    await server.start()
    yield made
    await server.stop(None)
