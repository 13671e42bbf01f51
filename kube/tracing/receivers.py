"""Sends spans to an OTLP receiver over HTTP or gRPC, or to Zipkin.

The semantics follow the OpenTelemetry Protocol Specification.
"""

import gzip
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from email.utils import parsedate_to_datetime
from typing import Any, Final, Protocol

lazy import aiohttp

from kube.base.outgoing.bodies import read_at_most
from kube.base.wire.protowire import Value, WireError, iter_fields
from kube.tracing import zipkin
from kube.tracing.configuration import is_http_endpoint
from kube.tracing.environment import DEFAULTS, ExportSettings
from kube.tracing.otlp import encode_export_request
from kube.tracing.tracer import Span
lazy from kube.base.outgoing.connections import create_plain_session

_RETRY_INFO_TYPE_URL: Final = b"type.googleapis.com/google.rpc.RetryInfo"
_HTTP_EXPORT_PATH: Final = "/v1/traces"
_ZIPKIN_PATH: Final = "/api/v2/spans"
_GRPC_EXPORT_METHOD: Final = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
_RETRYABLE_STATUS: Final = (429, 502, 503, 504)
_RETRYABLE_CODES: Final = (
    "CANCELLED",
    "DEADLINE_EXCEEDED",
    "ABORTED",
    "OUT_OF_RANGE",
    "UNAVAILABLE",
    "DATA_LOSS",
)


class ExportError(Exception):
    """The receiver did not accept the spans. If ``is_retryable`` is true, a later attempt may succeed.

    ``retry_after`` is the delay in seconds that the receiver requested before the next attempt.
    """

    def __init__(
        self, message: str, *, is_retryable: bool, retry_after: float = 0.0, status: int = 0
    ) -> None:
        super().__init__(message)
        self.status = status
        self.retry_after = retry_after
        self.is_retryable = is_retryable


class Receiver(Protocol):
    async def send(self, spans: Sequence[Span], attributes: Mapping[str, str]) -> str:
        """Sends spans with these resource attributes. Returns the receiver's message if it rejected some spans, otherwise "".
        Raises ExportError.
        """

    async def aclose(self) -> None: ...


def create_span_receiver(endpoint: str, settings: ExportSettings = DEFAULTS) -> Receiver:
    return (HTTPReceiver if is_http_endpoint(endpoint) else GRPCReceiver)(endpoint, settings)


class HTTPReceiver:
    def __init__(self, endpoint: str, settings: ExportSettings) -> None:
        self._aiohttp = aiohttp
        self._settings = settings
        base = endpoint.rstrip("/")
        paths = (_HTTP_EXPORT_PATH, _ZIPKIN_PATH)
        self._urls = [base] if base.endswith(paths) else [base + each for each in paths]
        """The candidates, until one of them has accepted a request."""
        self._session: aiohttp.ClientSession | None = None

    async def send(self, spans: Sequence[Span], attributes: Mapping[str, str]) -> str:
        missing = []
        for url in self._urls:
            try:
                if url.endswith(_ZIPKIN_PATH):
                    message = await self._post(
                        url, zipkin.encode_spans(spans, attributes), "application/json"
                    )
                else:
                    message = await self._post(
                        url, encode_export_request(spans, attributes), "application/x-protobuf"
                    )
            except ExportError as error:
                if error.status not in (404, 405):
                    raise
                missing.append(error)
            else:
                self._urls = [url]
                return message
        raise missing[0]

    async def _post(self, url: str, request: bytes, content_type: str) -> str:
        aiohttp, settings = self._aiohttp, self._settings
        if self._session is None:
            self._session = create_plain_session(timeout=aiohttp.ClientTimeout(total=settings.timeout))
        headers = {**settings.headers, "content-type": content_type}
        if settings.gzip:
            request, headers["content-encoding"] = gzip.compress(request, 1, mtime=0), "gzip"
        try:
            async with self._session.post(
                url, data=request, headers=headers, allow_redirects=False
            ) as response:
                body = await read_at_most(response.content, 4096)
                if response.status < 300:  # Zipkin responds with 202
                    return _partial_success_message(body)
                raise ExportError(
                    f"{url} answers {response.status} {response.reason}",
                    is_retryable=response.status in _RETRYABLE_STATUS,
                    retry_after=_parse_retry_after(response.headers),
                    status=response.status,
                )
        except TimeoutError:
            raise ExportError(
                f"{url} did not respond within {settings.timeout:g} s", is_retryable=True
            ) from None
        except ValueError as error:  # for example, credentials in both the URL and a header
            raise ExportError(str(error), is_retryable=False) from None
        except (aiohttp.ClientError, OSError) as error:
            number = getattr(error, "errno", None)
            is_errno = (number or 0) > 0 and not isinstance(error, aiohttp.ClientSSLError)
            why = os.strerror(number).lower() if number and is_errno else str(error)
            raise ExportError(f"{url}: {why}", is_retryable=True) from None

    async def aclose(self) -> None:
        if self._session is not None:
            await self._session.close()


class GRPCReceiver:
    def __init__(self, endpoint: str, settings: ExportSettings) -> None:
        import grpc.aio  # noqa: PLC0415  # lazy import: an optional dependency

        self._endpoint = endpoint
        self._settings = settings
        self._metadata = tuple(
            (name, value.encode() if name.endswith("-bin") else value)
            for name, value in settings.headers.items()
        )
        self._grpc = grpc
        self._channel: Any = None

    async def send(self, spans: Sequence[Span], attributes: Mapping[str, str]) -> str:
        request = encode_export_request(spans, attributes)
        if self._channel is None:
            compression = self._grpc.Compression.Gzip if self._settings.gzip else None
            self._channel = self._grpc.aio.insecure_channel(self._endpoint, compression=compression)
        try:
            response: bytes = await self._channel.unary_unary(_GRPC_EXPORT_METHOD)(
                request, timeout=self._settings.timeout, metadata=self._metadata
            )
        except self._grpc.aio.AioRpcError as error:
            why, code = error.details() or "", error.code().name
            delay = _parse_grpc_retry_delay(error.trailing_metadata().get("grpc-status-details-bin", b""))
            # Without RetryInfo, OTLP takes RESOURCE_EXHAUSTED as final, as for a message above the size limit.
            is_retryable = code in _RETRYABLE_CODES or (code == "RESOURCE_EXHAUSTED" and delay is not None)
            raise ExportError(
                f"{self._endpoint}: {code}: {why}", is_retryable=is_retryable, retry_after=delay or 0.0
            ) from None
        return _partial_success_message(response)

    async def aclose(self) -> None:
        if self._channel is not None:
            await self._channel.close()


def _parse_retry_after(headers: Mapping[str, str]) -> float:
    """Returns the Retry-After delay in seconds, or 0. An HTTP date is compared with the response's Date
    header, because clocks may differ.
    """
    value = headers.get("Retry-After", "").strip()
    with suppress(ValueError, TypeError, OverflowError):
        if value.isdecimal():
            return float(value)
        return (parsedate_to_datetime(value) - parsedate_to_datetime(headers.get("Date", ""))).total_seconds()
    return 0.0


def _parse_grpc_retry_delay(status: Any) -> float | None:
    """Returns the RetryInfo delay in seconds from the details of a google.rpc.Status, if it has one."""

    def decode_message(data: Value | None) -> dict[int, Any]:
        return dict(iter_fields(data)) if isinstance(data, bytes) else {}

    with suppress(WireError, TypeError):
        for detail in (decode_message(value) for number, value in iter_fields(status) if number == 3):
            if detail.get(1) == _RETRY_INFO_TYPE_URL:
                duration = decode_message(decode_message(detail.get(2)).get(1))
                return float(duration.get(1, 0) + duration.get(2, 0) / 1e9)
    return None


def _partial_success_message(response: bytes) -> str:
    """Returns the error message of an ExportTracePartialSuccess. An unparsable response is treated as full success."""
    try:
        partial = dict(iter_fields(response)).get(1)
        text = dict(iter_fields(partial)).get(2) if isinstance(partial, bytes) else b""
    except WireError:
        return ""
    return text.decode(errors="replace") if isinstance(text, bytes) else ""
