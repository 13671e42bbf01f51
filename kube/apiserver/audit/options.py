"""The settings of the audit log."""

from typing import TYPE_CHECKING

from msgspec import Struct

if TYPE_CHECKING:
    from kube.apiserver.audit.log import LogOptions
    from kube.apiserver.audit.policy import Policy
    from kube.apiserver.webhook.target import Target


class WebhookOptions(Struct, frozen=True, kw_only=True):
    """Audit webhook settings. ``max_wait`` is the maximum time in seconds that an event waits for its batch to fill."""

    target: "Target"
    max_wait: float = 30.0


class AuditOptions(Struct, frozen=True, kw_only=True):
    """Audit settings. Events are sent to a file, a webhook, or both."""

    policy: "Policy"
    log: "LogOptions | None" = None
    webhook: WebhookOptions | None = None
