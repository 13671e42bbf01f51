"""The programs in which ``docker login`` keeps passwords."""

import json

import pytest

from kube.cri.images.credential_helpers import query_credential_helper
from kube.cri.images.keyring import KeyringError, credentials_from_config_file, find_credential_helper
from kube.cri.interface import AuthConfig
from tests.platforms import needs

CONFIG = json.dumps({"auths": {"quay.io": {}}, "credsStore": "desktop", "credHelpers": {"gcr.io": "gcloud"}})


@pytest.fixture
def ask(tmp_path, monkeypatch):
    """Runs a script as the helper for quay.io."""
    monkeypatch.setenv("PATH", str(tmp_path))

    def ask(script):
        program = tmp_path / "docker-credential-test"
        program.write_text(f"#!/bin/sh\nread server\n{script}\n")
        program.chmod(0o755)
        return query_credential_helper("test", "quay.io")

    return ask


@pytest.mark.parametrize(
    ("repository", "expected"),
    [
        ("gcr.io/team/app", ("gcloud", "gcr.io")),
        ("quay.io/app", ("desktop", "quay.io")),
        ("docker.io/library/nginx", ("desktop", "https://index.docker.io/v1/")),
    ],
)
def test_a_registrys_own_helper_comes_before_the_store(repository, expected):
    assert find_credential_helper(CONFIG.encode(), repository) == expected
    assert credentials_from_config_file(CONFIG.encode(), repository) == ()


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("""printf '{"Username": "%s", "Secret": "%s"}' $1 $server""", (AuthConfig("get", "quay.io"),)),
        ("""echo '{"Username": "<token>", "Secret": "abc"}'""", (AuthConfig(identity_token="abc"),)),
        ("echo credentials not found in native keychain; exit 1", ()),
    ],
)
@needs.shell
def test_a_helper_answers_with_a_password_a_token_or_nothing(ask, script, expected):
    assert ask(script) == expected


@needs.shell
def test_the_failures_of_a_helper_name_it(ask):
    with pytest.raises(KeyringError, match=r"docker-credential-test has failed for quay\.io: locked"):
        ask("echo locked; exit 1")
    with pytest.raises(KeyringError, match="has printed no JSON"):
        ask("echo word")
    with pytest.raises(KeyringError, match="docker-credential-absent is not on the PATH"):
        query_credential_helper("absent", "quay.io")
