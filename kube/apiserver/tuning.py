"""The limits and timeouts of an API server, named after kube-apiserver's flags."""

from typing import Final

from msgspec import Struct

from kube.api.resources.builtin import EVENT_TTL


class Tuning(Struct, frozen=True, kw_only=True):
    """Durations are in seconds. An invalid value raises a ValueError that names the flag."""

    enable_priority_and_fairness: bool = True
    max_requests_inflight: int = 400
    """With API Priority and Fairness, this limit plus ``max_mutating_requests_inflight`` is the total number
    of seats. Without it, 0 means unlimited.
    """
    max_mutating_requests_inflight: int = 200
    request_timeout: float | None = None
    """The timeout for a request. Defaults to one minute."""
    min_request_timeout: float | None = None
    """A watch without timeoutSeconds lasts between one and two times this value. Defaults to 30 minutes."""
    event_ttl: int = EVENT_TTL
    """How long Events are kept, in seconds. With 0, they never expire."""
    service_node_port_range: tuple[int, int] = (30000, 32767)

    def __post_init__(self) -> None:
        for name in ("max_requests_inflight", "max_mutating_requests_inflight", "event_ttl"):
            if getattr(self, name) < 0:
                raise ValueError(f"--{name.replace('_', '-')} can not be negative value")
        for name in ("request_timeout", "min_request_timeout"):
            if getattr(self, name) is not None and not getattr(self, name) > 0:
                raise ValueError(f"--{name.replace('_', '-')} must be positive")
        if self.enable_priority_and_fairness and not self.seats:
            raise ValueError(
                "with priority and fairness, --max-requests-inflight and --max-mutating-requests-inflight "
                "must add up to something positive"
            )
        first, last = self.service_node_port_range
        if not 0 < first <= last <= 65535:
            raise ValueError(f"--service-node-port-range: {first}-{last} is not a range of ports")

    @property
    def seats(self) -> int:
        return self.max_requests_inflight + self.max_mutating_requests_inflight


DEFAULT_TUNING: Final = Tuning()
