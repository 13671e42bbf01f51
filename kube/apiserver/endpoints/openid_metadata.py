"""Serves the discovery documents that external systems use to verify service account tokens (OpenID Connect
Discovery 1.0).

Source of the semantics: pkg/serviceaccount/openidmetadata.go and pkg/routes/openidmetadata.go.
"""

from collections.abc import Callable
from typing import Final

import msgspec

from kube.apiserver.authentication.service_account_claims import TokenIssuer
from kube.apiserver.http.messages import JSON, HttpRequest, HttpResponse

CONFIGURATION: Final = "/.well-known/openid-configuration"
JWKS_PATH: Final = "/openid/v1/jwks"
_CACHE_CONTROL_HEADERS: Final = (("Cache-Control", "public, max-age=3600"),)


class OpenIDMetadataHandler:
    """Serves the OIDC discovery document and JWKS. ``address`` returns the host and port to use if a request
    has no Host header. ``jwks_uri`` replaces the URL of the JWKS in the document.
    """

    def __init__(self, issuer: TokenIssuer, address: Callable[[], str], jwks_uri: str = "") -> None:
        self._issuer = issuer
        self._address = address
        self._jwks_uri = jwks_uri

    def serve(self, request: HttpRequest) -> HttpResponse | None:
        own, path = self._issuer.keys, request.path.removesuffix("/")
        if path == CONFIGURATION:
            # Clients reach the server at different addresses, so build the URL from the address that this
            # client used.
            address = request.headers.get("Host") or self._address()
            document = {
                "issuer": self._issuer.issuer,
                "jwks_uri": self._jwks_uri or f"https://{address}{JWKS_PATH}",
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": sorted({key.algorithm for key in own}),
            }
            return HttpResponse(200, msgspec.json.encode(document), JSON, _CACHE_CONTROL_HEADERS)
        if path == JWKS_PATH:
            keys = {"keys": [key.to_jwk() for key in own]}
            return HttpResponse(
                200, msgspec.json.encode(keys), "application/jwk-set+json", _CACHE_CONTROL_HEADERS
            )
        return None

    def served_paths(self) -> list[str]:
        return [CONFIGURATION, f"{JWKS_PATH}/"]
