"""Certificates and tokens identify users. Unknown credentials are refused without a reason."""

import logging
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import (
    CREDENTIAL_ID,
    Credentials,
    InvalidCredentialsError,
    service_account_user,
)
from kube.apiserver.authentication.tokens import BearerAuthenticator, StaticTokenAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from tests.clock import FakeClock

ADMIN = UserInfo(username="admin", groups=("system:masters",))


@pytest.fixture
def clock():
    return FakeClock()


@pytest.fixture
def authority(clock):
    return CertificateAuthority.create(clock.now(), SeededRandom(1))


def der(pair):
    certificate = x509.load_pem_x509_certificate(pair.certificate)
    return certificate.public_bytes(serialization.Encoding.DER)


@pytest.fixture
def authenticator(clock):
    return RequestAuthenticator(
        CertificateAuthenticator(clock, Metrics()),
        BearerAuthenticator(StaticTokenAuthenticator({"s3cret": ADMIN, "other": UserInfo(username="o")})),
    )


async def test_a_certificate_names_user_and_groups(authenticator, authority, clock):
    shown = der(authority.issue_client_cert("jane", ("dev",), clock.now()))
    user = await authenticator.authenticate(Credentials(certificate=shown))
    assert (user.username, user.groups) == ("jane", ("dev", "system:authenticated"))
    assert user.extra[CREDENTIAL_ID][0].startswith("X509SHA256=")
    assert await authenticator.authenticate(Credentials(certificate=bytes(shown))) is user


async def test_a_certificate_expires_while_its_connection_lives(authenticator, authority, clock):
    credentials = Credentials(certificate=der(authority.issue_client_cert("jane", (), clock.now())))
    assert (await authenticator.authenticate(credentials)).username == "jane"
    clock.advance(366 * 86400)
    with pytest.raises(ApiError) as caught:
        await authenticator.authenticate(credentials)
    assert caught.value.code == 401


def nameless(now):
    key = ec.generate_private_key(ec.SECP256R1())
    groups = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:masters")])
    made = datetime.fromtimestamp(now, UTC)
    builder = x509.CertificateBuilder().subject_name(groups).issuer_name(groups).public_key(key.public_key())
    builder = builder.serial_number(1).not_valid_before(made).not_valid_after(made + timedelta(days=1))
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)


async def test_requests_leave_nothing_behind(authority, clock):
    """A kubelet has no other metrics beside these that would count and clear recent values."""
    authenticator = CertificateAuthenticator(clock, Metrics())
    await authenticator.authenticate(
        Credentials(certificate=der(authority.issue_client_cert("jane", (), clock.now())))
    )
    assert not authenticator._remaining.recent


async def test_a_certificate_without_a_name_is_nobody(authenticator, clock):
    credentials = Credentials(certificate=nameless(clock.now()))
    assert (await authenticator.authenticate(credentials)).username == "system:anonymous"


async def test_what_is_no_certificate_is_refused(authenticator):
    with pytest.raises(ApiError):
        await authenticator.authenticate(Credentials(certificate=b"junk"))


@pytest.mark.parametrize("header", ["Bearer s3cret", "bearer s3cret", "Bearer s3cret "])
async def test_a_static_token(authenticator, header):
    user = await authenticator.authenticate(Credentials(authorization=header))
    assert (user.username, user.groups) == ("admin", ("system:masters", "system:authenticated"))


@pytest.mark.parametrize("header", ["Bearer nope", "Bearer s3cre", "Bearer s3cret2"])
async def test_an_unknown_token_is_refused_in_upstreams_words(authenticator, header, caplog):
    caplog.set_level(logging.DEBUG, "kube")
    with pytest.raises(ApiError) as caught:
        await authenticator.authenticate(Credentials(authorization=header))
    status = caught.value.to_status()
    assert (status.code, status.reason, status.message, status.details) == (
        401,
        "Unauthorized",
        "Unauthorized",
        None,
    )
    assert "invalid bearer token" in caplog.text
    assert header.split()[1] not in caplog.text


@pytest.mark.parametrize("header", ["", "Bearer", "Bearer ", "Basic dXNlcjpwYXNz"])
async def test_nothing_shown_is_anonymous(authenticator, header):
    user = await authenticator.authenticate(Credentials(authorization=header))
    assert (user.username, user.groups) == ("system:anonymous", ("system:unauthenticated",))


async def test_the_next_authenticator_may_accept_what_one_refuses(authenticator):
    user = await authenticator.authenticate(Credentials(certificate=b"junk", authorization="Bearer other"))
    assert user.username == "o"


def test_an_empty_static_token_is_a_mistake():
    with pytest.raises(ValueError, match="empty"):
        StaticTokenAuthenticator({"": ADMIN})


class Known:
    async def authenticate_token(self, token, audiences):
        if token == "expired":
            raise InvalidCredentialsError("token has expired")


async def test_complaints_of_all_authenticators_of_tokens_are_kept():
    with pytest.raises(InvalidCredentialsError, match="token has expired"):
        await BearerAuthenticator(StaticTokenAuthenticator({"a": ADMIN}), Known()).authenticate_token(
            "expired", ()
        )


def test_a_service_account_is_a_user_of_three_groups():
    user = service_account_user("ns", "robot", "u-1")
    assert (user.username, user.uid) == ("system:serviceaccount:ns:robot", "u-1")
    assert user.groups == ("system:serviceaccounts", "system:serviceaccounts:ns", "system:authenticated")
