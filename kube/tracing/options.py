"""The user-facing tracing options."""

from msgspec import Struct

from kube.base.settings import check_fields


class TracingOptions(Struct, frozen=True, kw_only=True):
    """Tracing options. By default, a request is traced only if its client has sampled it."""

    endpoint: str = "localhost:4317"
    """``HOST:PORT`` of an OTLP/gRPC receiver, or the URL of an OTLP/HTTP receiver or of Zipkin."""
    sampling_rate_per_million: int = 0
    """The number of requests per million that start a trace."""

    def __post_init__(self) -> None:
        check_fields(self)
