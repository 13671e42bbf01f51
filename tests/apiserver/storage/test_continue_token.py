"""Continue tokens have upstream's format, and invalid ones get upstream's errors."""

from base64 import urlsafe_b64encode
from pickle import dumps, loads

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.apimachinery.errors import ApiError
from kube.apiserver.storage.continue_token import (
    ContinueExpiredError,
    decode_continue_token,
    encode,
    parse_revision,
)

PREFIX = b"/registry/pods/"
NAME = st.text("abc-.0\x00", min_size=1, max_size=9).filter(lambda name: name.strip(".") == name)


@given(NAME, NAME, st.integers(1, 2**62) | st.just(-1))
def test_a_token_round_trips_its_key_and_revision(namespace, name, revision):
    start = PREFIX + f"{namespace}/{name}".encode()
    assert decode_continue_token(encode(start, PREFIX, revision), PREFIX) == (start, revision)


def test_the_token_format_is_upstreams():
    token = encode(b"/registry/pods/default/a\0", PREFIX, 7)
    assert token == "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6Nywic3RhcnQiOiJkZWZhdWx0L2FcdTAwMDAifQ"


def token(text: str) -> str:
    return urlsafe_b64encode(text.encode()).rstrip(b"=").decode()


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("%%%", "illegal base64 data at input byte 0"),
        ("\udcff", "illegal base64 data at input byte 0"),
        ("eyJ9=", "illegal base64 data at input byte 4"),
        ("eyJ9a", "illegal base64 data at input byte 4"),
        (token("{"), "unexpected end of JSON input"),
        (token("it"), "invalid character 'i' looking for beginning of value"),
        (
            token('{"rv":"1"}'),
            "json: cannot unmarshal string into Go struct field continueToken.rv of type int64",
        ),
        (token('{"v":"v0","rv":1,"start":"a"}'), "server does not recognize this encoded version v0"),
        (token("null"), "server does not recognize this encoded version "),
        (
            token('{"v":"meta.k8s.io/v1","start":"a"}'),
            "incorrect encoded start resourceVersion (version meta.k8s.io/v1)",
        ),
        (token('{"v":"meta.k8s.io/v1","rv":1}'), "encoded start key empty (version meta.k8s.io/v1)"),
        (token('{"v":"meta.k8s.io/v1","rv":1,"start":"../secrets"}'), "../secrets"),
        (token('{"v":"meta.k8s.io/v1","rv":1,"start":"a/../../b"}'), "a/../../b"),
        (token('{"v":"meta.k8s.io/v1","rv":1,"start":"//b"}'), "//b"),
    ],
)
def test_an_invalid_token_is_a_bad_request(text, message):
    with pytest.raises(ApiError) as caught:
        decode_continue_token(text, PREFIX)
    assert (caught.value.code, caught.value.reason) == (400, "BadRequest")
    assert caught.value.message == f"invalid continue token: continue key is not valid: {message}"


def test_line_breaks_in_a_token_are_ignored():
    made = encode(PREFIX + b"a", PREFIX, 7)
    assert decode_continue_token(f"{made[:9]}\r\n{made[9:]}\n", PREFIX) == (PREFIX + b"a", 7)


def test_an_expired_token_gives_a_token_to_continue_with():
    error = loads(dumps(ContinueExpiredError("next")))
    status = error.to_status()
    assert (status.code, status.reason, status.metadata.continue_) == (410, "Expired", "next")
    assert status.message.startswith(
        "The provided continue parameter is too old to display a consistent list result."
    )


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("abc", 'strconv.ParseUint: parsing "abc": invalid syntax'),
        ("-1", 'strconv.ParseUint: parsing "-1": invalid syntax'),
        ("٣", "invalid syntax"),
        (str(2**64), "value out of range"),
    ],
)
def test_a_resource_version_is_a_number_of_64_bits(text, why):
    with pytest.raises(ApiError) as caught:
        parse_revision(text)
    assert caught.value.code == 400
    assert caught.value.message.startswith("invalid resource version: resourceVersion: Invalid value: ")
    assert caught.value.message.endswith(why)


def test_resource_versions_are_parsed():
    assert [parse_revision(text) for text in ("", "0", "17", str(2**64 - 1))] == [0, 0, 17, 2**64 - 1]
