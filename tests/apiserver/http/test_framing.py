"""Heads of answers as bytes."""

import pytest

from kube.apiserver.http.framing import encode_response_head

NOW = 1_700_000_000.5


def test_the_status_line_and_headers_are_encoded():
    written = encode_response_head(
        201, "application/json", [("Audit-Id", "7")], length=3, close=False, now=NOW
    )
    first, *fields = written.decode().split("\r\n")
    assert first == "HTTP/1.1 201 Created"
    assert sorted(fields) == [
        "",
        "",
        "Audit-Id: 7",
        "Cache-Control: no-cache, private",
        "Content-Length: 3",
        "Content-Type: application/json",
        "Date: Tue, 14 Nov 2023 22:13:20 GMT",
        "Server: kube-actors",
    ]
    assert written.endswith(b"\r\n\r\n")


def test_a_response_may_be_cacheable_chunked_and_closing():
    written = encode_response_head(200, "", [("Cache-Control", "public")], length=None, close=True, now=NOW)
    assert written.count(b"Cache-Control") == 1
    assert b"Transfer-Encoding: chunked\r\n" in written
    assert b"Connection: close\r\n" in written
    assert b"Content-" not in written


@pytest.mark.parametrize("status", [204, 304])
def test_a_response_without_a_body_has_no_content_length(status):
    assert b"Content-Length" not in encode_response_head(status, "", (), length=0, close=False, now=NOW)


@pytest.mark.parametrize("end", ["\r\n", "\r", "\n"])
def test_a_header_value_cannot_contain_a_line_break(end):
    with pytest.raises(ValueError, match="Audit-Id"):
        encode_response_head(200, "", [("Audit-Id", f"a{end}Set-Cookie: b")], length=0, close=False, now=NOW)
