"""Sets of fields in the encoding fieldsV1."""

import json

import pytest

from kube.apimachinery.managedfields.fieldsets import (
    add_to_field_tree,
    decode_fields_v1,
    encode_fields_v1,
    exclude_fields,
    format_path,
    remove_from_field_tree,
)

FIELDS = (
    '{"f:metadata":{"f:labels":{".":{},"f:a":{}}},"f:spec":{"f:containers":{"k:{\\"name\\":\\"a\\"}":{".":{},"f:image":{}}},'
    '"f:finalizers":{".":{},"v:\\"x/y\\"":{}}}}'
)


def test_a_set_is_encoded_as_it_was():
    assert bytes(encode_fields_v1(decode_fields_v1(FIELDS.encode()))).decode() == FIELDS


def test_members_are_distinguished_from_their_ancestors():
    assert decode_fields_v1(b'{"f:a":{"f:b":{},"f:c":{".":{},"f:d":{}}}}') == {
        ("f:a", "f:b"),
        ("f:a", "f:c"),
        ("f:a", "f:c", "f:d"),
    }


def test_elements_have_upstreams_order():
    """Fields come first, then keys by their values, then values: numbers, strings, booleans; then places."""
    ordered = '{"f:b":{},"f:c":{},"k:{\\"port\\":80}":{},"k:{\\"port\\":443}":{},"v:9":{},"v:10":{},"v:\\"1\\"":{},"v:true":{},"i:2":{},"i:10":{}}'
    backwards = dict(reversed(json.loads(ordered).items()))
    assert bytes(encode_fields_v1(decode_fields_v1(json.dumps(backwards).encode()))).decode() == ordered


@pytest.mark.parametrize(
    ("given", "canonical"),
    [
        ('{"k:{ \\"b\\": 1, \\"a\\": 2 }":{}}', '{"k:{\\"a\\":2,\\"b\\":1}":{}}'),
        ('{"x:unknown":{},"f:a":{}}', '{"f:a":{}}'),
        ("null", "{}"),
    ],
    ids=["spaces and order in a key", "an element of an unknown kind", "no fields"],
)
def test_alternative_encodings_of_a_field_set_are_parsed(given, canonical):
    assert bytes(encode_fields_v1(decode_fields_v1(given.encode()))).decode() == canonical


@pytest.mark.parametrize("data", [b"{", b"[]", b'{"f:a":1}', b'{"a":{}}', b'{"k:{":{}}', b"[" * 5000])
def test_an_invalid_field_set_is_rejected(data):
    with pytest.raises(ValueError, match=r"."):
        decode_fields_v1(data)


def test_paths_in_messages():
    path = ("f:spec", 'k:{"containerPort":80,"protocol":"TCP"}', 'v:"a"', "i:3", "f:name")
    assert format_path(path) == '.spec[containerPort=80,protocol="TCP"][="a"][3].name'


def test_removing_a_field_removes_its_descendants():
    fields = decode_fields_v1(
        b'{"f:spec":{"f:a":{}},"f:status":{"f:b":{}},"f:metadata":{"f:labels":{"f:c":{}},"f:name":{}}}'
    )
    excluded = frozenset((("f:status",), ("f:metadata", "f:labels")))
    assert exclude_fields(fields, excluded) == {("f:spec", "f:a"), ("f:metadata", "f:name")}


def test_large_sets_are_not_cached():
    """Thousands of them would fill the memory."""
    small, large = (frozenset([(f"f:{number}",) for number in range(size)]) for size in (9, 2000))
    assert encode_fields_v1(small) is encode_fields_v1(small)
    assert encode_fields_v1(large) is not encode_fields_v1(large)
    assert decode_fields_v1(bytes(encode_fields_v1(large))) == large
    assert decode_fields_v1(bytes(encode_fields_v1(large))) is not large


def test_a_tree_that_does_not_change_is_not_copied():
    tree = {"f:a": {"f:b": {}, "f:c": {}}}
    assert add_to_field_tree(tree, {"f:a": {"f:b": {}}}) is tree
    assert remove_from_field_tree(tree, {"f:a": {"f:d": {}}}) is tree
