"""Authenticators and authorizers follow their configuration files."""

import asyncio

import pytest
from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.apiserver.access import AuthnAuthzStack
from kube.apiserver.authentication.configuration import (
    ALLOW_ANONYMOUS,
    AnonymousAuthConfig,
    AuthenticationConfiguration,
)
from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.authentication.options import AuthenticationOptions
from kube.apiserver.authorization.interface import Attributes, Decision
from kube.apiserver.authorization.options import AuthorizationOptions
from kube.apiserver.followed_file import make_file_poller
from kube.apiserver.options import ServerOptions
from kube.apiserver.pki import generate_token_signing_key
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from tests.apiserver.authentication.test_oidc import BY_CLAIM, client, configuration, provider
from tests.clock import FakeClock

__all__ = ["client", "provider"]  # fixtures

JANE = Attributes(user=UserInfo(username="jane"), verb="get", resource="pods")


class Followed:
    """An Access whose file has the text that a test writes. ``options`` turns texts into options."""

    def __init__(self, tasks, path, options, client=None):
        self._path, self._clock, self.metrics = path, FakeClock(), Metrics()
        path.write_text("")

        def read(data):
            text = data.decode()
            if text not in options:
                raise ConfigurationError("a mistake")
            return options[text]

        changes = make_file_poller(path, b"", read)
        is_authorization = isinstance(next(iter(options.values())), AuthorizationOptions)
        self.access = AuthnAuthzStack(
            ServerOptions(
                authentication=AuthenticationOptions(changes=None if is_authorization else changes),
                authorization=AuthorizationOptions(
                    modes=("AlwaysDeny",), changes=changes if is_authorization else None
                ),
            ),
            service_account_key=generate_token_signing_key(SeededRandom(1)),
            client=lambda: client,
            clock=self._clock,
            metrics=self.metrics,
        )
        self.access.watch_config_files(tasks)

    async def write(self, text):
        self._path.write_text(text)
        for _ in range(3):
            self._clock.advance(1)
            await asyncio.sleep(0)

    async def wait_for_reload(self, status):
        async with asyncio.timeout(60):
            while (
                f'reloads_total{{apiserver_id_hash="",status="{status}"}}'
                not in self.metrics.render().decode()
            ):
                self._clock.advance(1)
                await asyncio.sleep(0.01)


async def test_a_valid_authorization_change_is_reloaded_and_an_invalid_one_is_not(tasks, tmp_path):
    files = {
        "allow": AuthorizationOptions(modes=("AlwaysAllow",)),
        "both": AuthorizationOptions(modes=("AlwaysAllow", "AlwaysDeny")),
    }
    server = Followed(tasks, tmp_path / "file", files)
    for text, decision in {
        "nonsense": Decision.NO_OPINION,
        "allow": Decision.NO_OPINION,  # AlwaysDeny is missing
        "both": Decision.ALLOW,
    }.items():
        await server.write(text)
        assert server.access.authorizer.authorize(JANE).decision is decision
    text = server.metrics.render().decode()
    for status, count in {"failure": 2, "success": 1}.items():
        labels = f'{{apiserver_id_hash="",status="{status}"}}'
        assert (
            f"apiserver_authorization_config_controller_automatic_reloads_total{labels} {count}.0\n" in text
        )


@pytest.mark.parametrize(("text", "more"), [("issuer", 1), ("anonymous", 0), ("nonsense", 0), ("typo", 0)])
async def test_changed_issuers_are_used_if_they_respond_and_anonymous_access_is_unchanged(
    tasks, tmp_path, provider, client, text, more
):
    issuer = configuration(provider, BY_CLAIM)
    untrusted = replace(issuer, issuer=replace(issuer.issuer, certificate_authority=""))
    files = {
        "issuer": AuthenticationConfiguration(jwt=(issuer,)),
        "anonymous": AuthenticationConfiguration(jwt=(issuer,), anonymous=ALLOW_ANONYMOUS),
        "typo": AuthenticationConfiguration(jwt=(untrusted,)),
    }
    server = Followed(tasks, tmp_path / "file", files, client)
    before = len(server.access._bearer.tokens)
    await server.write(text)
    await server.wait_for_reload("success" if more else "failure")
    assert len(server.access._bearer.tokens) == before + more


async def test_a_reload_is_retried_until_the_issuer_responds(tasks, tmp_path, provider, client):
    files = {"issuer": AuthenticationConfiguration(jwt=(configuration(provider, BY_CLAIM),))}
    keys, provider.pages["/keys"] = provider.pages["/keys"], "not a key set"
    server = Followed(tasks, tmp_path / "file", files, client)
    await server.write("issuer")
    await server.wait_for_reload("failure")
    provider.pages["/keys"] = keys
    await server.wait_for_reload("success")


async def accepts_anonymous_requests(access):
    try:
        await access.authenticator.authenticate(Credentials(path="/api/v1/secrets"))
    except ApiError as error:
        return error.code != 401
    return True


@pytest.mark.parametrize(
    ("modes", "anonymous", "accepted"),
    [
        pytest.param(("Node", "RBAC"), None, True, id="default"),
        pytest.param(("RBAC", "AlwaysAllow"), None, False, id="always-allow"),
        pytest.param(("AlwaysAllow",), ALLOW_ANONYMOUS, False, id="flag"),
        pytest.param(("AlwaysAllow",), AnonymousAuthConfig(enabled=True), True, id="configuration-file"),
    ],
)
async def test_always_allow_turns_anonymous_requests_off_unless_a_file_enables_them(
    modes, anonymous, accepted
):
    access = AuthnAuthzStack(
        ServerOptions(
            authentication=AuthenticationOptions(
                configuration=AuthenticationConfiguration(anonymous=anonymous)
            ),
            authorization=AuthorizationOptions(modes=modes),
        ),
        service_account_key=generate_token_signing_key(SeededRandom(1)),
        client=None,
        clock=FakeClock(),
        metrics=Metrics(),
    )
    assert await accepts_anonymous_requests(access) is accepted


async def test_a_reloaded_file_that_adds_always_allow_turns_anonymous_requests_off(tasks, tmp_path):
    server = Followed(
        tasks, tmp_path / "file", {"both": AuthorizationOptions(modes=("AlwaysAllow", "AlwaysDeny"))}
    )
    assert await accepts_anonymous_requests(server.access)
    await server.write("both")
    assert not await accepts_anonymous_requests(server.access)
