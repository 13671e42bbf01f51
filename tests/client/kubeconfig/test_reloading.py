"""A client follows the credentials in its kubeconfig file."""

import pytest
from msgspec.structs import replace

from kube.client.kubeconfig import kubeconfig, reloading
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.kubeconfig.reloading import CHECK_INTERVAL_SECONDS, follow_credentials
from tests.clock import FakeClock


def build(token, server="https://cluster.invalid", **options):
    return kubeconfig.build_kubeconfig("c", server, ca=b"", token=token, **options)


class Follower:
    def __init__(self, path, clock):
        self.path, self.clock = path, clock
        kubeconfig.write(path, build("first"))
        config = kubeconfig.load(path)
        self.provider = follow_credentials(config, None, config.checked_connection())

    async def get_later(self):
        self.clock.advance(CHECK_INTERVAL_SECONDS)
        return await self.provider.get_credential()


@pytest.fixture
def follower(tmp_path, monkeypatch):
    clock = FakeClock()
    monkeypatch.setattr(reloading, "SystemClock", lambda: clock)
    return Follower(tmp_path / "config", clock)


def test_only_credentials_from_a_file_are_followed(follower):
    assert follow_credentials(build("a"), None, build("a").connection()) is None
    config = kubeconfig.load(follower.path)
    anonymous = replace(config.connection(), token="")
    assert follow_credentials(config, None, anonymous) is None
    assert follow_credentials(config, None, replace(anonymous, client_certificate=b"PEM"))


async def test_the_file_is_read_early_only_if_the_current_credential_was_refused(follower):
    provider = follower.provider
    kubeconfig.write(follower.path, build("second"))
    provider.invalidate(Credential("earlier"))
    current = await provider.get_credential()
    assert not current.token
    provider.invalidate(current)
    assert (await provider.get_credential()).token == "second"


@pytest.mark.parametrize(
    "config", [build("first"), build("second", user="other"), build("second", "https://other.invalid")]
)
async def test_only_a_new_credential_of_the_same_user_and_server_is_taken(follower, config):
    current = await follower.get_later()
    kubeconfig.write(follower.path, config)
    assert await follower.get_later() is current


async def test_a_broken_file_warns_once_and_a_missing_one_never(follower, caplog):
    follower.path.write_text("{")
    await follower.get_later()
    await follower.get_later()
    follower.path.unlink()
    await follower.get_later()
    assert caplog.text.count("keeps its credentials") == 1
