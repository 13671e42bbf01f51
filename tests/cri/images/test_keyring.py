"""The examples are those of upstream's documentation for credentials."""

import base64
import json

import pytest

from kube.api.types.core_v1 import Secret
from kube.cri.images.keyring import KeyringError, credentials_from_config_file, credentials_from_secrets


def users(repository, *locations):
    """The users, each named after its location, whose credentials fit."""
    auths = {each: {"username": each, "password": "x"} for each in locations}
    return [
        auth.username
        for auth in credentials_from_config_file(json.dumps({"auths": auths}).encode(), repository)
    ]


@pytest.mark.parametrize(
    ("location", "repository", "fits"),
    [
        ("quay.io", "quay.io/team/app", True),
        ("https://quay.io/v2/", "quay.io/team/app", True),
        ("quay.io/team", "quay.io/team/app", True),
        ("quay.io/other", "quay.io/team/app", False),
        ("*.example.com", "one.example.com/app", True),
        ("*.example.com", "a.one.example.com/app", False),
        ("*.example.com", "example.com/app", False),
        ("quay.io:5000", "quay.io/app", False),
        ("127.0.0.1:5000", "127.0.0.1:5000/app", True),
        ("https://index.docker.io/v1/", "docker.io/library/nginx", True),
        ("https://index.docker.io/v1/", "quay.io/nginx", False),
    ],
)
def test_credentials_fit_by_host_and_path(location, repository, fits):
    assert users(repository, location) == ([location] if fits else [])


def test_more_specific_credentials_come_first():
    assert users("quay.io/team/app", "quay.io", "quay.io/team") == ["quay.io/team", "quay.io"]


def test_secrets_of_both_types_are_read():
    auth = base64.b64encode(b"me:se:cret").decode().rstrip("=")
    entry = {"quay.io": {"auth": auth}}
    secrets = [
        Secret(type="kubernetes.io/dockercfg", data={".dockercfg": json.dumps(entry).encode()}),
        Secret(type="Opaque", data={".dockerconfigjson": b"no JSON"}),
    ]
    (found,) = credentials_from_secrets(secrets, "quay.io/app")
    assert (found.username, found.password) == ("me", "se:cret")


@pytest.mark.parametrize(
    "content", [b"{", b'{"auths":{"quay.io":{"auth":"!"}}}', b'{"auths":{"quay.io":{"auth":"bWU="}}}']
)
def test_malformed_credentials_are_refused(content):
    with pytest.raises(KeyringError):
        credentials_from_config_file(content, "quay.io/app")
