"""The discovery documents for the tokens of service accounts."""

import msgspec
import pytest
from multidict import CIMultiDict

from kube.apiserver.authentication.jwt import SigningKey
from kube.apiserver.authentication.service_account_claims import TokenIssuer
from kube.apiserver.endpoints.openid_metadata import CONFIGURATION, OpenIDMetadataHandler
from kube.apiserver.http.messages import HttpRequest
from kube.apiserver.pki import generate_token_signing_key
from kube.base.chance import SeededRandom


@pytest.mark.parametrize(
    ("headers", "address"), [({"Host": "10.96.0.1"}, "10.96.0.1"), ({}, "127.0.0.1:6443")]
)
def test_the_jwks_uri_uses_the_address_that_the_client_reached(headers, address):
    issuer = TokenIssuer(SigningKey(generate_token_signing_key(SeededRandom(1))))
    handler = OpenIDMetadataHandler(issuer, lambda: "127.0.0.1:6443")
    answer = handler.serve(HttpRequest("GET", CONFIGURATION, CIMultiDict(headers)))
    assert msgspec.json.decode(answer.body)["jwks_uri"] == f"https://{address}/openid/v1/jwks"
