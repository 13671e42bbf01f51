"""Bodies with more content than users bring are refused before they are decoded."""

import json

import pytest

from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import (
    MAX_DEPTH,
    MAX_FIELD_NAMES,
    MAX_OBJECTS,
    MAX_VALUES,
    enforce_body_limits,
    enforce_limits_after_patch,
)
from kube.apimachinery.yaml import yaml_to_json

VALUES, OBJECTS, NAMES = "fields and list items", "JSON objects", "distinct field names"


def names(number: int, prefix: str = "") -> dict[str, str]:
    return {f"{prefix}{each}": "a" for each in range(number)}


def encoded(tree: object, indent: int | None = None) -> bytes:
    return json.dumps(tree, indent=indent).encode()


@pytest.mark.parametrize(
    ("data", "limit"),
    [
        (encoded([{"a": 1}] * (MAX_OBJECTS + 1)), OBJECTS),
        (encoded([[1, 2]] * (MAX_VALUES // 2)), VALUES),
        (encoded(["a,b"] * (MAX_VALUES + 1)), VALUES),
        (b"[" * 210_000, VALUES),
        (b"{" + b'"a"' * 250_000, None),
        (encoded(names(MAX_FIELD_NAMES + 1)), NAMES),
        (encoded(names(MAX_FIELD_NAMES + 1), indent=1).replace(b":", b" :"), NAMES),
        (encoded(names(MAX_FIELD_NAMES + 1, '\\"')), NAMES),
        (encoded(names(MAX_FIELD_NAMES)), None),
        (encoded([names(MAX_FIELD_NAMES // 4)] * 6), None),
        (encoded([names(MAX_FIELD_NAMES), names(MAX_FIELD_NAMES, "f:")]), None),
        (encoded(names(MAX_FIELD_NAMES + 1, "f:")), NAMES),
        (encoded({"dashboard.json": json.dumps([{"a": ["b", 1]}] * 100_000)}), None),
        (b'"' + rb"\"" * 500_000, None),
        (b'"' + rb"\"" * 500_000 + b"\\", None),
    ],
    ids=[
        "objects",
        "lists",
        "strings",
        "brackets",
        "no JSON",
        "keys",
        "spaces",
        "escapes",
        "as many keys as possible",
        "the same keys again",
        "managed fields",
        "too many managed fields",
        "JSON in a string",
        "quotes in a string",
        "an unfinished string",
    ],
)
def test_body_limits_count_the_expected_content(data, limit):
    if limit is None:
        enforce_body_limits(data)
        return
    with pytest.raises(ApiError, match=limit) as caught:
        enforce_body_limits(data)
    assert caught.value.code == 413


@pytest.mark.parametrize("beside", [b"", b"[" * MAX_DEPTH, b"a" * 300_000])
def test_nesting_depth_is_limited(beside):
    def nested(depth: int) -> bytes:
        return b'["]\\"]' + beside + b'"' + b',{"a":' * (depth - 1) + b"1" + b"}" * (depth - 1) + b"]"

    enforce_body_limits(nested(MAX_DEPTH))
    with pytest.raises(ApiError, match="exceeded max depth") as caught:
        enforce_body_limits(nested(MAX_DEPTH + 1))
    assert caught.value.code == 400


def test_large_objects_may_shrink():
    large = encoded(names(MAX_FIELD_NAMES + 10))
    enforce_limits_after_patch(large[:-10], large)
    with pytest.raises(ApiError, match=NAMES):
        enforce_limits_after_patch(large, large[:-10])


def test_a_smaller_limit_for_some_kinds():
    data = encoded([{"a": "b" * 20}] * 10_000)
    enforce_body_limits(data)
    with pytest.raises(ApiError, match="limit is 9999 JSON objects"):
        enforce_body_limits(data, 9_999)


def test_yaml_is_read_up_to_the_limit():
    assert yaml_to_json(b"[a, b: {c: d}]", max_values=10) == b'["a",{"b":{"c":"d"}}]'
    with pytest.raises(ApiError, match=VALUES):
        yaml_to_json(b"[" + b"a," * 50 + b"]", max_values=10)
