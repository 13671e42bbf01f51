"""Valid and invalid URLs of members, and values of ``--initial-cluster``."""

import pytest

from kube.etcd.urls import (
    EtcdAddressError,
    parse_initial_cluster,
    parse_urls,
    split_url,
    validate_member_urls,
)
from kube.store.errors import BadMemberURLsError


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        pytest.param("localhost:2380", "is not a URL", id="no scheme"),
        pytest.param("ftp://h:1", "is not a URL", id="another scheme"),
        pytest.param("http://host", "no HOST:PORT", id="no port"),
        pytest.param("http://:1", "no HOST:PORT", id="no host"),
        pytest.param("http://h:99999", "no HOST:PORT", id="port out of range"),
        pytest.param("http://h:1/path", "must have only a scheme", id="path"),
        pytest.param("http://u:p@h:1", "must have only a scheme", id="user"),
        pytest.param("", "is not a URL", id="empty"),
        pytest.param("http://[::1", "is not a URL", id="half a pair of brackets"),
        pytest.param("http://[h]:1", "is not a URL", id="a name in brackets"),
        pytest.param("http://a..b:1", "neither an address nor a name", id="an empty label"),
        pytest.param(f"http://{'h' * 64}:1", "neither an address nor a name", id="a label that is too long"),
        pytest.param("http://h\udcff:1", "neither an address nor a name", id="no text"),
        pytest.param("http://h\uff0f:1", "is not a URL", id="a character that stands for a slash"),
    ],
)
def test_a_bad_url_is_refused_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(EtcdAddressError, match=reason):
        parse_urls(text)
    with pytest.raises(BadMemberURLsError):
        validate_member_urls((text,))


def test_an_empty_list_of_urls_is_refused() -> None:
    with pytest.raises(BadMemberURLsError):
        validate_member_urls(())


def test_urls_are_sorted_and_have_no_path() -> None:
    assert parse_urls("https://b:2/, http://a:1") == ("http://a:1", "https://b:2")
    assert split_url("http://[::1]:2380") == (False, "::1", 2380)
    assert split_url("https://h:0") == (True, "h", 0)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        pytest.param("a", "not NAME=URL", id="no url"),
        pytest.param("=http://h:1", "not NAME=URL", id="no name"),
        pytest.param("a=b", "is not a URL", id="bad url"),
        pytest.param("a=http://h:1,b=http://h:1", "has .* twice", id="one url for two"),
    ],
)
def test_a_bad_initial_cluster_is_refused_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(EtcdAddressError, match=reason):
        parse_initial_cluster(text)


def test_an_initial_cluster_is_names_with_their_urls() -> None:
    text = "b=http://h:3/, a=https://h:1,b=http://h:2"
    assert parse_initial_cluster(text) == {"b": ("http://h:2", "http://h:3"), "a": ("https://h:1",)}
