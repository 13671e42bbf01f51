"""Authorization settings, from kube-apiserver flags or an AuthorizationConfiguration."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from msgspec import Struct

if TYPE_CHECKING:
    from kube.apiserver.webhook.review import ReviewWebhook

from kube.base.callbacks import require_sync

MODES: Final = ("AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook")


class WebhookAuthorization(Struct, frozen=True, kw_only=True):
    """Settings of an authorization webhook. It is called for requests that meet all ``match_conditions``
    (CEL). If the call fails, the result is NoOpinion, or Deny with ``denies_on_error``.
    """

    webhook: "ReviewWebhook"
    seconds: float = 30.0
    """The timeout for one webhook call."""
    authorized_seconds: float = 300.0
    """How long "allowed" responses are cached."""
    unauthorized_seconds: float = 30.0
    """How long "not allowed" responses are cached."""
    denies_on_error: bool = False
    match_conditions: tuple[str, ...] = ()


class AuthorizationOptions(Struct, frozen=True, kw_only=True):
    """Authorization settings. ``modes`` are consulted in order, and the nth ``Webhook`` mode uses the nth
    entry of ``webhooks``.
    """

    modes: tuple[str, ...] = ("Node", "RBAC")
    webhooks: tuple[WebhookAuthorization, ...] = ()
    changes: "Callable[[], AuthorizationOptions | None] | None" = None
    """Returns the reloaded options if their file has changed. Raises ConfigurationError or OSError."""

    def __post_init__(self) -> None:
        require_sync("changes", self.changes)
        for mode in self.modes:
            if mode not in MODES:
                raise ValueError(f'"{mode}" is not a valid mode')
        if self.modes.count("Webhook") != len(self.webhooks):
            raise ValueError(
                "authorization mode Webhook and a webhook configuration must be specified together"
            )
