"""The limits, timeouts and allowed origins of an API server, named after kube-apiserver's flags."""

import re
from typing import Final

from msgspec import Struct

from kube.api.resources.builtin import EVENT_TTL
from kube.base.durations import Seconds, WholeSeconds, convert_duration_fields
from kube.base.settings import check_fields
lazy from kube.apiserver.cors import CorsPolicy


class Tuning(Struct, frozen=True, kw_only=True):
    """The API server's limits, timeouts and allowed origins, named after kube-apiserver's flags. An invalid value raises a
    ValueError that names the flag.
    """

    enable_priority_and_fairness: bool = True
    """Whether API Priority and Fairness limits concurrent requests."""
    max_requests_inflight: int = 400
    """The limit on concurrent read requests, or 0 for no limit. API Priority and Fairness uses the sum of the
    read and write limits instead.
    """
    max_mutating_requests_inflight: int = 200
    """The limit on concurrent write requests, or 0 for no limit. API Priority and Fairness uses the sum of
    the read and write limits instead.
    """
    request_timeout: Seconds | None = None
    """The timeout of a request, in seconds. Defaults to one minute."""
    min_request_timeout: Seconds | None = None
    """A watch without timeoutSeconds lasts between one and two times this many seconds. Defaults to 30 minutes."""
    event_ttl: WholeSeconds = EVENT_TTL
    """The seconds for which Events are kept, or 0 to keep them until they are deleted."""
    service_node_port_range: tuple[int, int] = (30000, 32767)
    """The first and last port that can be allocated as a NodePort."""
    cors_allowed_origins: tuple[str, ...] = ()
    """Regular expressions for the origins of the web pages that may call the API, such as ``//localhost(:|$)``."""
    strict_transport_security_directives: tuple[str, ...] = ()
    """The directives of the header Strict-Transport-Security, such as ``max-age=60``. By default it is not sent."""
    disable_http2_serving: bool = False
    """Whether the server speaks only HTTP/1.1."""
    http2_max_streams_per_connection: int = 0
    """The limit on concurrent requests and watches of one HTTP/2 connection, or 0 for the default of 1,000."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "min_request_timeout", "request_timeout", whole=("event_ttl",))
        check_fields(self)
        for name in (
            "max_requests_inflight",
            "max_mutating_requests_inflight",
            "event_ttl",
            "http2_max_streams_per_connection",
        ):
            if getattr(self, name) < 0:
                raise ValueError(f"--{name.replace('_', '-')} can not be negative value")
        if self.event_ttl >= 1 << 32:
            raise ValueError("--event-ttl is too long: use 0 to keep Events until they are deleted")
        for name in ("request_timeout", "min_request_timeout"):
            if getattr(self, name) is not None and not getattr(self, name) > 0:
                raise ValueError(f"--{name.replace('_', '-')} must be positive")
        if self.enable_priority_and_fairness and not self.total_inflight_limit:
            raise ValueError(
                "with priority and fairness, --max-requests-inflight and --max-mutating-requests-inflight "
                "must add up to something positive"
            )
        first, last = self.service_node_port_range
        if not 0 < first <= last <= 65535:
            raise ValueError(f"--service-node-port-range: {first}-{last} is not a range of ports")
        for each in self.strict_transport_security_directives:
            if not re.fullmatch(r"max-age=[0-9]+|includeSubDomains|preload", each):
                raise ValueError(
                    f"--strict-transport-security-directives has {each!r}, but the allowed values are "
                    "max-age=SECONDS, includeSubDomains and preload"
                )
        if self.cors_allowed_origins:
            CorsPolicy(self.cors_allowed_origins)

    @property
    def total_inflight_limit(self) -> int:
        return self.max_requests_inflight + self.max_mutating_requests_inflight


DEFAULT_TUNING: Final = Tuning()
