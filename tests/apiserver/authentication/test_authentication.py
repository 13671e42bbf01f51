"""Certificates and tokens identify users. Unknown credentials are refused without a reason."""

import logging
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID
from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.configuration import AnonymousAuthConfig, AnonymousCondition
from kube.apiserver.authentication.interface import (
    ANONYMOUS_USER,
    CREDENTIAL_ID,
    Credentials,
    InvalidCredentialsError,
    build_component_user_info,
    loopback_user,
    service_account_user,
    with_authenticated_group,
)
from kube.apiserver.authentication.request_header import ProxyAuthenticator, RequestHeader
from kube.apiserver.authentication.reviewed_tokens import TokenReviewAuthenticator
from kube.apiserver.authentication.tokens import BearerAuthenticator, StaticTokenAuthenticator
from kube.apiserver.authentication.union import RequestAuthenticator
from kube.apiserver.authentication.x509 import CertificateAuthenticator
from kube.apiserver.pki import CertificateAuthority
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from kube.base.wire.certificate import is_issued_by
from kube.base.wire.certificate_request import parse_certificate_request
from tests.clock import FakeClock
from tests.work import record_lines

ADMIN = UserInfo(username="admin", groups=("system:masters",))


@pytest.fixture
def clock():
    return FakeClock()


@pytest.fixture
def authority(clock):
    return CertificateAuthority.create(SeededRandom(1))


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


def nameless(now, group="system:masters"):
    key = ec.generate_private_key(ec.SECP256R1())
    groups = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, group)])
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


async def test_a_certificate_without_a_name_authenticates_no_user(authenticator, clock):
    credentials = Credentials(certificate=nameless(clock.now()))
    assert (await authenticator.authenticate(credentials)).username == "system:anonymous"


async def test_an_invalid_certificate_is_rejected(authenticator):
    with pytest.raises(ApiError):
        await authenticator.authenticate(Credentials(certificate=b"junk"))


@pytest.mark.parametrize("header", ["Bearer s3cret", "bearer s3cret", "Bearer s3cret "])
async def test_a_static_token_authenticates_its_user(authenticator, header):
    user = await authenticator.authenticate(Credentials(authorization=header))
    assert (user.username, user.groups) == ("admin", ("system:masters", "system:authenticated"))


@pytest.mark.parametrize("header", ["Bearer nope", "Bearer s3cre", "Bearer s3cret2"])
async def test_an_unknown_token_is_rejected_with_upstreams_message(authenticator, header, caplog):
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
async def test_a_request_without_credentials_is_anonymous(authenticator, header):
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


async def test_errors_of_all_token_authenticators_are_kept():
    with pytest.raises(InvalidCredentialsError, match="token has expired"):
        await BearerAuthenticator(StaticTokenAuthenticator({"a": ADMIN}), Known()).authenticate_token(
            "expired", ()
        )


def test_a_service_account_user_is_in_three_groups():
    user = service_account_user("ns", "robot", "u-1")
    assert (user.username, user.uid) == ("system:serviceaccount:ns:robot", "u-1")
    assert user.groups == ("system:serviceaccounts", "system:serviceaccounts:ns", "system:authenticated")


@pytest.mark.parametrize(
    ("header", "warnings"), [("Bearer  s3cret", 1), ("Bearer s3cret", 0), ("Basic a", 0)]
)
async def test_only_a_token_after_two_spaces_causes_a_warning(authenticator, header, warnings):
    credentials = Credentials(authorization=header)
    await authenticator.authenticate(credentials)
    credentials.warn_if_token_ignored()
    assert len(credentials.warnings) == warnings


def test_an_unauthenticated_user_never_joins_the_authenticated_group():
    assert with_authenticated_group(ANONYMOUS_USER).groups == ("system:unauthenticated",)


async def test_anonymous_access_can_be_limited_to_paths(authenticator):
    authenticator.set_anonymous_access(
        AnonymousAuthConfig(enabled=True, conditions=(AnonymousCondition("/livez"),))
    )
    assert await authenticator.authenticate(Credentials(path="/livez")) == ANONYMOUS_USER
    with pytest.raises(ApiError, match="Unauthorized"):
        await authenticator.authenticate(Credentials(path="/api"))


async def test_a_token_without_audiences_is_valid_only_for_the_api_server():
    tokens = BearerAuthenticator(StaticTokenAuthenticator({"a": ADMIN}), audiences=("api",))
    with pytest.raises(InvalidCredentialsError):
        await tokens.authenticate_token("a", ("vault",))


async def test_a_reviewed_token_is_refused_if_it_is_unknown_but_not_if_it_is_absent():
    async def review(token):
        return {"a": ADMIN}.get(token)

    tokens = TokenReviewAuthenticator(review)
    assert await tokens.authenticate(Credentials(authorization="Bearer a")) == ADMIN
    assert await tokens.authenticate(Credentials()) is None
    with pytest.raises(InvalidCredentialsError):
        await tokens.authenticate(Credentials(authorization="Bearer b"))


def issue(authority, now, subject):
    """``subject`` is a distinguished name such as `CN=jane,UID=7`."""
    name = x509.Name.from_rfc4514_string(subject, {"UID": x509.ObjectIdentifier("1.3.6.1.4.1.57683.2")})
    request = x509.CertificateSigningRequestBuilder().subject_name(name)
    pem = request.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(
        serialization.Encoding.PEM
    )
    signed = authority.sign(parse_certificate_request(pem), ["client auth"], 3600, now)
    return x509.load_pem_x509_certificate(signed).public_bytes(serialization.Encoding.DER)


@pytest.mark.parametrize(
    ("subject", "message"), [("CN=a,UID=1,UID=2", "expected 1 UID"), ("CN=a,UID=", "empty")]
)
async def test_a_certificate_with_an_ambiguous_uid_is_refused(authority, clock, subject, message):
    credentials = Credentials(certificate=issue(authority, clock.now(), subject))
    with pytest.raises(InvalidCredentialsError, match=message):
        await CertificateAuthenticator(clock, Metrics()).authenticate(credentials)


@pytest.mark.parametrize(
    ("is_proxy_ca", "subject", "allowed", "named", "expected"),
    [
        (True, "CN=proxy", ("proxy",), "jane", "jane"),
        (True, "CN=other", (), "jane", "jane"),
        (True, "CN=other", ("proxy",), "jane", None),
        (True, "O=proxy", ("proxy",), "jane", None),
        (True, "CN=proxy", ("proxy",), "", None),
        (False, "CN=proxy", ("proxy",), "jane", "proxy"),
        (False, None, (), "jane", "system:anonymous"),
    ],
)
async def test_only_an_allowed_proxy_names_the_user(
    authority, clock, *, is_proxy_ca, subject, allowed, named, expected
):
    proxy_ca = CertificateAuthority.create(SeededRandom(2), "proxies")
    options = RequestHeader(client_ca=proxy_ca.certificate, allowed_names=allowed)
    proxies = ProxyAuthenticator(options, CertificateAuthenticator(clock, Metrics()), authority.certificate)
    certificate = subject and issue(proxy_ca if is_proxy_ca else authority, clock.now(), subject)
    headers = CIMultiDict(
        {"X-Remote-User": named, "X-Remote-Group": "", "X-Remote-Extra-A": "b", "Accept": "*"}
    )
    with nullcontext() if expected else pytest.raises(ApiError, match="Unauthorized"):
        user = await RequestAuthenticator(proxies).authenticate(Credentials(certificate, headers=headers))
        assert user.username == expected
        assert "" not in user.groups
    assert list(headers) == ["Accept"]


@pytest.mark.filterwarnings("ignore:Attribute's length must be")
async def test_an_empty_common_name_identifies_no_user(clock):
    # cryptography refuses to write such a name, so the OID of an empty organization is replaced.
    certificate = nameless(clock.now(), "").replace(bytes.fromhex("060355040a"), bytes.fromhex("0603550403"))
    assert await CertificateAuthenticator(clock, Metrics()).authenticate(Credentials(certificate)) is None


async def test_the_issuer_of_a_certificate_is_verified_once(authority, clock):
    ca = authority.certificate
    proxies = ProxyAuthenticator(RequestHeader(client_ca=ca), CertificateAuthenticator(clock, Metrics()), ca)
    credentials = Credentials(issue(authority, clock.now(), "CN=jane"))
    for is_first in (True, False):
        with record_lines(is_issued_by) as lines:
            assert (await proxies.authenticate(credentials)).username == "jane"
        assert bool(lines) is is_first


async def test_a_proxy_passes_on_the_uid_the_groups_and_the_extra_values(authority, clock):
    options = RequestHeader(client_ca=authority.certificate, uid_headers=("X-Remote-Uid",))
    proxies = ProxyAuthenticator(options, CertificateAuthenticator(clock, Metrics()), authority.certificate)
    given = [("User", "jane"), ("Uid", "7"), ("Group", "dev"), ("Group", "qa"), ("Extra-A", "b")]
    headers = CIMultiDict((f"X-Remote-{key}", value) for key, value in given)
    certificate = issue(authority, clock.now(), "CN=front-proxy-client")
    user = await proxies.authenticate(Credentials(certificate, headers=headers))
    assert user == UserInfo(username="jane", uid="7", groups=("dev", "qa"), extra={"a": ("b",)})


async def test_a_certificate_gives_its_uid_and_its_remaining_time_is_counted(authority, clock):
    metrics, credentials = Metrics(), Credentials(certificate=issue(authority, clock.now(), "CN=a,UID=7"))
    assert (await CertificateAuthenticator(clock, metrics).authenticate(credentials)).uid == "7"
    assert b'certificate_expiration_seconds_bucket{le="7200' in metrics.render()


async def test_a_static_token_is_valid_only_for_the_audiences_of_the_server():
    tokens = BearerAuthenticator(StaticTokenAuthenticator({"s3cret": ADMIN}), audiences=("api", "old"))
    assert (await tokens.authenticate_token("s3cret", ("vault", "api"))).audiences == ("api",)
    with pytest.raises(InvalidCredentialsError):
        await tokens.authenticate_token("s3cret", ("vault",))


def test_the_components_have_the_identities_that_the_default_roles_name():
    assert loopback_user().username == "system:apiserver"
    assert build_component_user_info("system:kube-scheduler").groups == ("system:authenticated",)
