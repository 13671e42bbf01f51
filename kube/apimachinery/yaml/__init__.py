"""Converts YAML bodies to JSON, as sigs.k8s.io/yaml does.

PyYAML is imported on first use, because the import takes 10 ms and most programs read no YAML.
"""

from kube.apimachinery.yaml.errors import YamlError
lazy from kube.apimachinery.yaml.document import convert_yaml_to_json

__all__ = ["YamlError", "duplicate_key_warnings", "yaml_to_json"]


def yaml_to_json(data: bytes, repeated: list[str] | None = None, *, max_values: int | None = None) -> bytes:
    """Converts a single YAML document to JSON. Raises YamlError, or ApiError (413) if it far exceeds
    `max_values`.

    If a key is duplicated, the last value wins, and a message is appended to `repeated` if that is given.
    """
    return convert_yaml_to_json(data, repeated, max_values)


def duplicate_key_warnings(repeated: str) -> list[str]:
    """Splits the error message about duplicate keys into one warning per key."""
    return [line.strip() for line in repeated.split("\n")[1:]] or [repeated]
