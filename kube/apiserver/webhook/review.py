"""Calls authentication and authorization webhooks, which are configured by kubeconfig files.

The behavior follows k8s.io/apiserver/pkg/util/webhook and the pages "Webhook Token Authentication" and
"Webhook Mode".
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.target import Target
from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.settings import check_fields, warn_about_field
lazy from kube.apiserver.webhook.client import WebhookClient

VERSIONS: Final = ("v1", "v1beta1")
"""The API versions in which reviews can be sent to webhooks, in order of preference."""
_DEFAULT_TIMEOUT_SECONDS: Final = 30.0
_ATTEMPTS: Final = 5
_BACKOFF: Final = Backoff(initial=0.5, cap=3.0, factor=1.5)
_RETRYABLE_STATUSES: Final = (429, 500, 504)


class _ReviewResponse(Struct):
    status: dict[str, Any]


_RESPONSE_DECODER: Final = msgspec.json.Decoder(_ReviewResponse)


class ReviewWebhook(Struct, frozen=True, kw_only=True):
    """A webhook server and the API version in which it expects reviews."""

    target: Target
    """The server to call."""
    version: str = "v1beta1"
    """The API version of the reviews: ``v1`` or ``v1beta1``."""

    def __post_init__(self) -> None:
        check_fields(self)
        if self.version not in ("v1", "v1beta1"):
            warn_about_field(
                self, "version", f"Kubernetes has no reviews of {self.version!r}: use v1 or v1beta1"
            )


class ReviewWebhookClient:
    """Sends reviews of one kind, such as TokenReview, to a webhook. ``client`` returns the HTTP client, which
    is created lazily.
    """

    def __init__(
        self,
        webhook: ReviewWebhook,
        group: str,
        kind: str,
        client: Callable[[], WebhookClient],
        clock: Clock,
    ) -> None:
        self._target = webhook.target
        self._head = {"kind": kind, "apiVersion": f"{group}/{webhook.version}", "metadata": {}}
        self._client = client
        self._clock = clock

    async def send_review(
        self, spec: Mapping[str, Any], seconds: float = _DEFAULT_TIMEOUT_SECONDS
    ) -> dict[str, Any]:
        """Sends a review and returns the response's status field. ``seconds`` is the timeout per attempt.
        Raises OutgoingRequestError.
        """
        body = msgspec.json.encode({**self._head, "spec": spec, "status": {}})
        headers = (("Content-Type", "application/json"), ("Accept", "application/json"))
        attempt = 0
        while True:
            response = await self._client().request(
                self._target, "POST", headers=headers, body=body, seconds=seconds
            )
            attempt += 1
            if response.status not in _RETRYABLE_STATUSES or attempt == _ATTEMPTS:
                break
            await self._clock.sleep(_BACKOFF.delay(attempt - 1))
        if not 200 <= response.status < 300:
            raise OutgoingRequestError(
                f'Post "{self._target.display_url}": the server answered {response.status}'
            )
        try:
            return _RESPONSE_DECODER.decode(response.body).status
        except msgspec.DecodeError as error:
            raise OutgoingRequestError(f'Post "{self._target.display_url}": {error}') from None
