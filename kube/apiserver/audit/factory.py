"""Builds the Auditor and its backends from the audit options."""

from collections.abc import Callable

from kube.apiserver.audit.events import AuditBackend, Auditor
from kube.apiserver.audit.log import LogFile
from kube.apiserver.audit.options import AuditOptions
from kube.apiserver.audit.webhook import WebhookBackend
from kube.apiserver.authorization.interface import Authorizer
from kube.base.clock import Clock
from kube.base.metrics import Metrics
lazy from kube.apiserver.webhook.client import WebhookClient


def create_auditor(
    options: AuditOptions,
    authorizer: Authorizer,
    client: Callable[[], WebhookClient],
    clock: Clock,
    metrics: Metrics,
) -> Auditor:
    """Builds the Auditor. ``client`` returns the HTTP client for the audit webhook. Raises OSError if the log
    file cannot be opened.
    """
    backends: list[AuditBackend] = []
    if options.log is not None:
        backends.append(LogFile(options.log, clock))
    if options.webhook is not None:
        backends.append(WebhookBackend(options.webhook, client(), clock))
    return Auditor(options.policy, backends, authorizer, clock, metrics)
