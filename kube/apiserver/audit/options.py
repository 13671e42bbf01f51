"""The settings of the audit log."""

from msgspec import Struct

from kube.apiserver.audit.log import LogOptions
from kube.apiserver.audit.policy import Policy
from kube.apiserver.webhook.target import Target
from kube.base.durations import Seconds, convert_duration_fields
from kube.base.settings import (
    check_fields,
    warn_if_negative,
)


class WebhookOptions(Struct, frozen=True, kw_only=True):
    """The settings of the audit webhook."""

    target: Target
    """The server that receives the events."""
    max_wait: Seconds = 30.0
    """The maximum time in seconds that an event waits for its batch to fill."""

    def __post_init__(self) -> None:
        convert_duration_fields(self, "max_wait")
        check_fields(self)
        warn_if_negative(self, "max_wait")


class AuditOptions(Struct, frozen=True, kw_only=True):
    """Audit settings. Events are sent to a file, a webhook, or both."""

    policy: Policy
    """The policy that decides which requests are recorded, and in how much detail."""
    log: LogOptions | None = None
    """The log file to write events to, or None for no file."""
    webhook: WebhookOptions | None = None
    """The webhook to send events to, or None for no webhook."""

    def __post_init__(self) -> None:
        check_fields(self)
