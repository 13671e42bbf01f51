"""A signature is valid only with a supported key and the algorithm that its header names."""

from contextlib import nullcontext

import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519, padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256

from kube.apiserver.authentication import jwt
from kube.apiserver.authentication.oidc import _parse_unverified
from kube.apiserver.authentication.public_keys import load_public_keys
from kube.apiserver.authentication.service_account_claims import TokenIssuer
from kube.apiserver.pki import CertificateAuthority, generate_token_signing_key
from kube.base.chance import SeededRandom
from tests.apiserver.authentication.test_service_account_tokens import pem
from tests.variants import vary

KEY = jwt.SigningKey(generate_token_signing_key(SeededRandom(1)))


@pytest.fixture(scope="module")
def rsa_key():
    return rsa.generate_private_key(65537, 1024)


@pytest.mark.parametrize("algorithm", ["ES256", "PS256", "RS256", "HS256", "RS1", "none"])
def test_the_algorithm_must_fit_the_signature(rsa_key, algorithm):
    token = vary(jwt.parse_jwt(KEY.sign({})), header=jwt.JwtHeader(algorithm))
    pss = rsa_key.sign(token.signed, padding.PSS(padding.MGF1(SHA256()), 32), SHA256())
    keys = (KEY.public, jwt.VerifyingKey(rsa_key.public_key()))
    for used, signature in (("ES256", token.signature), ("PS256", pss)):
        with nullcontext() if algorithm == used else pytest.raises(jwt.SignatureError):
            jwt.verify_signature(vary(token, signature=signature), keys)


def test_an_encryption_key_verifies_nothing():
    assert list(jwt.keys_from_jwks([KEY.public.to_jwk() | {"use": "enc"}])) == []


@pytest.mark.parametrize("load", [jwt.SigningKey, load_public_keys])
def test_other_types_of_keys_are_refused(load):
    with pytest.raises(ValueError, match="ECDSA"):
        load(pem(ed25519.Ed25519PrivateKey.generate()))


def test_further_keys_may_be_certificates_and_are_listed_once():
    (other,) = load_public_keys(CertificateAuthority.create(SeededRandom(2)).certificate)
    assert TokenIssuer(KEY, other_keys=(KEY.public, other)).keys == (KEY.public, other)


def test_a_token_with_characters_outside_of_base64_is_no_token():
    token = KEY.sign({})
    assert jwt.parse_jwt(token) is not None
    assert jwt.parse_jwt(f"{token[:-8]}!!!!{token[-8:]}") is None


def test_equal_claims_give_equal_tokens():
    """A simulation must repeat exactly."""
    first, second = KEY.sign({"a": 1, "b": 2}), KEY.sign({"b": 2, "a": 1})
    assert jwt.parse_jwt(first).signed == jwt.parse_jwt(second).signed
    assert (first == second) is jwt.HAS_DETERMINISTIC_ECDSA


def test_a_token_whose_claims_are_no_object_is_no_token_of_an_issuer():
    assert _parse_unverified(KEY.sign(["iss"])) == (None, {})
