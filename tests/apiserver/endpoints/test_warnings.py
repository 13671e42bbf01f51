"""Warnings for the client as header fields."""

import pytest

from kube.apiserver.endpoints.warnings import warning_headers


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ([], []),
        (["a", "b", "a", ""], ['299 - "a"', '299 - "b"']),
        (['unknown field "x\\y"'], ['299 - "unknown field \\"x\\\\y\\""']),
        (["one\r\nSet-Cookie: x", "b"], ['299 - "b"']),
        (["é"], ['299 - "é"']),
    ],
    ids=["none", "each once", "quotes", "control characters", "not ASCII"],
)
def test_warnings_are_encoded_as_headers(texts, expected):
    assert warning_headers(texts) == [("Warning", text) for text in expected]


def test_too_many_warnings_are_cut():
    long = [f"{number:03}" + "x" * 997 for number in range(30)]
    found = warning_headers(long)
    assert len(found) == 4096 // 256
    assert all(len(value) == len('299 - ""') + 256 for _, value in found)
    assert len(warning_headers(["x" * 4096])) == 1
    assert [len(value) for _, value in warning_headers(["x" * 5000])] == [len('299 - ""') + 256]
