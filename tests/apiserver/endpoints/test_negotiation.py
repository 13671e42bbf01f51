"""The format of an answer depends on the Accept header, as in upstream's negotiation."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.apimachinery.errors import ApiError
from kube.apiserver.endpoints.negotiation import (
    PLAIN_JSON,
    ResponseRepresentation,
    negotiate,
    negotiate_error_format,
    parse_patch_type,
    request_body_format,
    wants_pretty,
)
from kube.apiserver.http.messages import parse_query

KUBECTL = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
METADATA = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"


@pytest.mark.parametrize(
    ("accept", "expected"),
    [
        ("", PLAIN_JSON),
        ("*/*", PLAIN_JSON),
        ("*", PLAIN_JSON),
        ("application/*", PLAIN_JSON),
        ("application/json", PLAIN_JSON),
        ("application/json, */*", PLAIN_JSON),
        ("application/vnd.kubernetes.protobuf,application/json", ResponseRepresentation("protobuf")),
        ("application/vnd.kubernetes.protobuf;q=1, */*;q=0.1", ResponseRepresentation("protobuf")),
        ("text/html,application/xhtml+xml,*/*;q=0.8", PLAIN_JSON),
        ("application/yaml", ResponseRepresentation("yaml")),
        ("application/json;q=0.5,application/yaml", ResponseRepresentation("yaml")),
        ("*/*,application/yaml", ResponseRepresentation("yaml")),
        ("application/json;pretty=1", ResponseRepresentation(pretty=True)),
        (KUBECTL, ResponseRepresentation(transform="Table")),
        ("application/json;as=Table;v=v1beta1;g=meta.k8s.io", ResponseRepresentation(transform="Table", version="v1beta1")),
        (METADATA, ResponseRepresentation(transform="PartialObjectMetadataList")),
        ("application/json;as=Table;v=v2;g=meta.k8s.io,application/json", PLAIN_JSON),
        ("application/json;as=Chair;v=v1;g=meta.k8s.io,application/yaml", ResponseRepresentation("yaml")),
        ("application/json;as=Table;v=v1;g=other.io,*/*;q=0.1", PLAIN_JSON),
        ("application/json;q=high", PLAIN_JSON),
    ],
)  # fmt: skip
def test_the_accept_header_selects_the_format(accept, expected):
    assert negotiate(accept) == expected


@pytest.mark.parametrize(
    "accept",
    ["text/plain", "application/vnd.kubernetes.protobuf;as=Table;g=meta.k8s.io;v=v1", "application/json;as=Chair;v=v1;g=meta.k8s.io", "application/json;q=0",
     "application/json;as=Table;g=meta.k8s.io", ",", "application/json;stream=x", "application/json;g=meta.k8s.io;v=v1"],
)  # fmt: skip
def test_an_unavailable_format_is_406(accept):
    with pytest.raises(ApiError) as caught:
        negotiate(accept)
    status = caught.value.to_status()
    assert (status.code, status.reason) == (406, "NotAcceptable")
    is_served = not accept.startswith("text/") and "/" in accept and "q=0" not in accept
    opening = (
        "only the following media types are accepted: "
        if is_served
        else "406: Not Acceptable\n\nAvailable representations: "
    )
    assert (
        status.message == f"{opening}application/json, application/yaml, application/vnd.kubernetes.protobuf"
    )
    assert negotiate_error_format(accept) == PLAIN_JSON


def test_a_watch_is_never_yaml():
    assert negotiate("application/json;stream=watch", streaming=True) == PLAIN_JSON
    assert negotiate("application/yaml,*/*;q=0.1", streaming=True) == PLAIN_JSON
    with pytest.raises(
        ApiError,
        match=r"^only the following media types are accepted: application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch$",
    ):
        negotiate("application/yaml", streaming=True)


def test_a_status_is_no_table():
    assert negotiate_error_format(KUBECTL) == PLAIN_JSON
    assert negotiate(KUBECTL, transforms=False) == PLAIN_JSON


@pytest.mark.parametrize(
    ("query", "agent", "expected"),
    [
        ("", "kubectl/v1.37", False),
        ("pretty=true", "kubectl", True),
        ("pretty=1", "", True),
        ("pretty=0", "curl/8", False),
        ("pretty=yes", "curl/8", False),
        ("pretty=", "curl/8", True),
        ("", "curl/8", True),
        ("", "Wget/1", True),
        ("", "Mozilla/5.0 (X11)", True),
    ],
)
def test_browsers_and_curl_get_indented_json(query, agent, expected):
    assert wants_pretty(parse_query(query), agent) is expected


@pytest.mark.parametrize(
    ("content_type", "media"),
    [("", "json"), ("application/json", "json"), ("Application/JSON; charset=utf-8", "json"), ("application/yaml", "yaml"), ("application/vnd.kubernetes.protobuf", "protobuf")],
)  # fmt: skip
def test_the_content_type_selects_the_body_format(content_type, media):
    assert request_body_format(content_type) == media


@pytest.mark.parametrize(
    "content_type", ["text/plain", "application/x-www-form-urlencoded", "application/cbor"]
)
def test_other_bodies_are_415(content_type):
    with pytest.raises(ApiError) as caught:
        request_body_format(content_type)
    assert caught.value.code == 415
    assert caught.value.message == (
        "the body of the request was in an unknown format - accepted media types include: application/json, application/yaml, application/vnd.kubernetes.protobuf"
    )


def test_the_content_type_selects_the_patch_type():
    assert parse_patch_type("application/merge-patch+json; charset=utf-8") == "application/merge-patch+json"
    with pytest.raises(ApiError) as caught:
        parse_patch_type("application/json")
    assert caught.value.message == "415: Unsupported Media Type"


@given(st.text(alphabet='application/jsonyaml;,=*q.01 "asTableg', max_size=60))
def test_any_header_is_understood_or_refused(accept):
    assert negotiate_error_format(accept).content_type in ("application/json", "application/yaml")


@pytest.mark.parametrize("streaming", [False, True])
def test_only_the_metadata_of_a_custom_resource_can_be_protobuf(streaming):
    accept = "application/vnd.kubernetes.protobuf{},application/json"
    metadata = accept.format(";as=PartialObjectMetadata;g=meta.k8s.io;v=v1")
    assert negotiate(metadata, streaming=streaming, protobuf=False).media == "protobuf"
    assert negotiate(metadata, streaming=streaming, protobuf=False, binary=False) == PLAIN_JSON
    assert negotiate(accept.format(""), streaming=streaming, protobuf=False) == PLAIN_JSON
