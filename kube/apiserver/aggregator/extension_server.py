"""Sends requests to an extension server on behalf of users."""

import re
from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.api_services import is_api_service_available
from kube.api.types.apiregistration_v1 import APIService
from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.aggregator.availability import discovery_path
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.http.forward import proxy_request_to_backend
from kube.apiserver.http.messages import HandlerResponse, HttpRequest, text_response
from kube.apiserver.pki import KeyPair
from kube.apiserver.webhook.client import MAX_RESPONSE_BYTES, WebhookClient
from kube.apiserver.webhook.errors import OutgoingRequestError
from kube.apiserver.webhook.target import Headers, ServiceReference, Target
from kube.apiserver.webhook.target import WebhookResponse as BufferedResponse
from kube.apiserver.webhook.tls import TlsConfig

GroupVersion = tuple[str, str]

_REQUEST_TIMEOUT_SECONDS: Final = 5.0
_JSON: Final = "application/json"
_AGGREGATOR_USER: Final = UserInfo(username="system:kube-aggregator", groups=(MASTERS,))
_INVALID_HEADER_NAME_CHAR: Final = re.compile(r"[^!#$&'*+.^_`|~0-9A-Za-z-]")
"""Matches characters that are not allowed in a header name."""


class ExtensionServer:
    def __init__(
        self, service: APIService, client: WebhookClient, identity: KeyPair, *, sends_uid: bool = True
    ) -> None:
        """`identity` is the front-proxy client certificate. The extension server trusts the X-Remote-User
        header only from a client with this certificate.
        """
        self.service = service
        spec, reference = service.spec, service.spec.service
        assert reference is not None
        self.group_version: GroupVersion = (spec.group, spec.version)
        self._client = client
        self._sends_uid = sends_uid
        self._target = Target(
            service=ServiceReference(reference.namespace, reference.name, reference.port or 443),
            trust=TlsConfig(ca=spec.ca_bundle, insecure=spec.insecure_skip_tls_verify),
        )
        self.set_client_certificate(identity)

    def set_client_certificate(self, identity: KeyPair) -> None:
        """Uses this client certificate for future connections."""
        trust = replace(self._target.trust, certificate=identity.certificate, key=identity.key)
        self._target = replace(self._target, trust=trust)

    async def fetch_discovery_document(self, service: APIService) -> BufferedResponse:
        """Fetches the discovery document. Raises OutgoingRequestError."""
        return await self.send_request("GET", discovery_path(service), _AGGREGATOR_USER)

    async def send_request(
        self,
        method: str,
        path: str,
        user: UserInfo,
        *,
        headers: Headers = (),
        body: bytes = b"",
        limit: int = MAX_RESPONSE_BYTES,
    ) -> BufferedResponse:
        """Sends a request on behalf of the user and returns the whole response. Raises OutgoingRequestError."""
        sent = [("Accept", _JSON), *self._build_identity_headers(user), *headers]
        if body:
            sent.append(("Content-Type", _JSON))
        return await self._client.request(
            self._target,
            method,
            path=path,
            headers=sent,
            body=body,
            seconds=_REQUEST_TIMEOUT_SECONDS,
            limit=limit,
        )

    async def forward(self, request: HttpRequest, user: UserInfo) -> HandlerResponse:
        """Proxies a client's request to the extension server. Raises ApiError if the request body is too large."""
        if not is_api_service_available(self.service):
            return text_response(503, "service unavailable\n")
        try:
            return await proxy_request_to_backend(
                request,
                lambda: self._client.connect(self._target),
                request.target,
                self._build_identity_headers(user),
            )
        except (OutgoingRequestError, ConnectionError) as error:
            return text_response(503, f"error trying to reach service: {error}\n")

    def _build_identity_headers(self, user: UserInfo) -> Iterator[tuple[str, str]]:
        return build_front_proxy_user_headers(user if self._sends_uid else replace(user, uid=""))


def build_front_proxy_user_headers(user: UserInfo) -> Iterator[tuple[str, str]]:
    """Yields the front-proxy headers that identify the user."""
    yield "X-Remote-User", user.username
    if user.uid:
        yield "X-Remote-Uid", user.uid
    for group in user.groups:
        yield "X-Remote-Group", group
    for key, values in user.extra.items():
        name = _INVALID_HEADER_NAME_CHAR.sub(
            lambda found: "".join(f"%{byte:02X}" for byte in found[0].encode()), key
        )
        for value in values:
            yield f"X-Remote-Extra-{name}", value
