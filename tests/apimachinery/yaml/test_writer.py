"""YAML has the quotes that Go's writer puts, so that every reader gets the same strings."""

import json

import pytest

from kube.apimachinery.yaml import yaml_to_json
from kube.apimachinery.yaml.writer import write


@pytest.mark.parametrize(
    ("value", "written"),
    [
        ("y", '"y"'),
        ("on", '"on"'),
        ("1e3", '"1e3"'),
        ("0x1", '"0x1"'),
        ("~", '"~"'),
        ("", '""'),
        ("2026-12-23T23:34:23Z", '"2026-12-23T23:34:23Z"'),
        ("12:30", '"12:30"'),
        ("a: b", "'a: b'"),
        ("plain", "plain"),
        ("1.2.3", "1.2.3"),
        ("a\nb\n", "|\n  a\n  b"),
        ("end\n\n", "|+\n  end\n"),
        (True, "true"),
        (7, "7"),
    ],
)
def test_values_are_written_as_yaml(value, written):
    text = write({"key": value})
    assert text == f"key: {written}\n"
    assert json.loads(yaml_to_json(text.encode())) == {"key": value}


def test_keys_are_quoted_too():
    assert write({"n": 1}) == '"n": 1\n'
