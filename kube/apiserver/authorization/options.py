"""The settings of authorization, which are flags of kube-apiserver or an AuthorizationConfiguration."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from msgspec import Struct

if TYPE_CHECKING:
    from kube.apiserver.webhook.review import ReviewWebhook

from kube.base.callbacks import require_sync

MODES: Final = ("AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook")


class WebhookAuthorization(Struct, frozen=True, kw_only=True):
    """The webhook is asked about requests for which all ``match_conditions`` (CEL) are true. If it fails, it has no
    opinion, or it denies the request.
    """

    webhook: "ReviewWebhook"
    seconds: float = 30.0
    """The time for one answer."""
    authorized_seconds: float = 300.0
    """How long permissions are kept."""
    unauthorized_seconds: float = 30.0
    """How long refusals are kept."""
    denies_on_error: bool = False
    match_conditions: tuple[str, ...] = ()


class AuthorizationOptions(Struct, frozen=True, kw_only=True):
    """``modes`` are asked in their order. Each ``Webhook`` among them is the next of ``webhooks``."""

    modes: tuple[str, ...] = ("Node", "RBAC")
    webhooks: tuple[WebhookAuthorization, ...] = ()
    changes: "Callable[[], AuthorizationOptions | None] | None" = None
    """Returns the options again when their file has changed. Raises ConfigurationError, OSError."""

    def __post_init__(self) -> None:
        require_sync("changes", self.changes)
        for mode in self.modes:
            if mode not in MODES:
                raise ValueError(f'"{mode}" is not a valid mode')
        if self.modes.count("Webhook") != len(self.webhooks):
            raise ValueError("authorization mode Webhook and the webhook's configuration need each other")
