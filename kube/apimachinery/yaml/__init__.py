"""Converts YAML bodies to JSON, as sigs.k8s.io/yaml does.

PyYAML is imported with the first document, because the import takes 10 ms and most programs read no YAML.
"""

from kube.apimachinery.yaml.errors import YamlError
from kube.base.cost import load

__all__ = ["YamlError", "warnings_of", "yaml_to_json"]


def yaml_to_json(data: bytes, repeated: list[str] | None = None, *, max_values: int | None = None) -> bytes:
    """The JSON of the one document in `data`. Raises YamlError, and ApiError (413) for far more than `max_values`.

    If a key is repeated, its last value counts, and `repeated`, if given, gets a message about it.
    """
    load("kube.apimachinery.yaml.document")
    from kube.apimachinery.yaml.document import convert  # noqa: PLC0415  # see above

    return convert(data, repeated, max_values)


def warnings_of(repeated: str) -> list[str]:
    """The complaint about repeated keys as warnings, one for each key."""
    return [line.strip() for line in repeated.split("\n")[1:]] or [repeated]
