"""A bootstrap token is valid if its Secret says so in every field."""

import pytest

from kube.api.helpers.bootstrap_tokens import TYPE
from kube.api.types.core_v1 import Secret
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.authentication.bootstrap_tokens import BootstrapTokenAuthenticator
from tests.clock import FakeClock

DATA = {
    "token-id": b"abcdef",
    "token-secret": b"0123456789abcdef",
    "usage-bootstrap-authentication": b"true",
}


async def user_of(changes, **fields):
    clock = FakeClock()

    async def find(plural, namespace, name):
        assert (plural, namespace, name) == ("secrets", "kube-system", "bootstrap-token-abcdef")
        data = {key: value for key, value in {**DATA, **changes}.items() if value is not None}
        meta = ObjectMeta(name=name, deletion_timestamp=fields.get("deletion_timestamp"))
        return Secret(metadata=meta, type=fields.get("type", TYPE), data=data)

    found = await BootstrapTokenAuthenticator(find, clock).authenticate_token("abcdef.0123456789abcdef", ())
    return found and found.user


@pytest.mark.parametrize(
    ("changes", "groups"),
    [
        ({}, ()),
        ({"auth-extra-groups": b"system:bootstrappers:b,system:bootstrappers:a"}, ("system:bootstrappers:a", "system:bootstrappers:b")),
        ({"expiration": b"2999-01-01T00:00:00Z"}, ()),
    ],
    ids=["plain", "groups", "not expired"],
)  # fmt: skip
async def test_a_valid_bootstrap_token_is_accepted(changes, groups):
    user = await user_of(changes)
    assert (user.username, user.groups) == ("system:bootstrap:abcdef", ("system:bootstrappers", *groups))


@pytest.mark.parametrize(
    ("changes", "fields"),
    [
        ({"token-secret": b"0123456789abcdee"}, {}),
        ({"token-secret": b"0123456789abcdef\xff"}, {}),
        ({"token-id": b"other1"}, {}),
        ({"usage-bootstrap-authentication": b"false"}, {}),
        ({"usage-bootstrap-authentication": None}, {}),
        ({"expiration": b"2001-01-01T00:00:00Z"}, {}),
        ({"expiration": b"soon"}, {}),
        ({"auth-extra-groups": b"system:masters"}, {}),
        ({}, {"type": "Opaque"}),
        ({}, {"deletion_timestamp": time_from_unix_seconds(1)}),
    ],
)
async def test_an_invalid_bootstrap_token_is_rejected(changes, fields):
    assert await user_of(changes, **fields) is None


async def test_a_token_without_a_secret_is_unknown():
    async def find(*_):
        return None

    tokens = BootstrapTokenAuthenticator(find, FakeClock())
    assert await tokens.authenticate_token("abcdef.0123456789abcdef", ()) is None
