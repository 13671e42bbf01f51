"""Writes YAML as sigs.k8s.io/yaml does: in block style, with sorted keys, and with quotes around strings that look like
numbers, booleans, null or times.
"""

from typing import Any, Final

import yaml

from kube.apimachinery.amounts import AmountValue
from kube.apimachinery.json.text import Number
from kube.apimachinery.yaml.document import is_safe_as_unquoted_string

_YAML_STRING_TAG: Final = "tag:yaml.org,2002:str"
_BASE_DUMPER: Final[Any] = getattr(yaml, "CSafeDumper", yaml.SafeDumper)

_WIDTH: Final = 2**31 - 1
"""Disables line folding, to match Go's output."""


class _GoCompatibleYamlDumper(_BASE_DUMPER):  # type: ignore[misc]  # the C library's class has no types
    """A YAML dumper that also quotes strings such as ``y`` and ``1e3``, which Go would read as a boolean and
    a number.
    """


def _represent_string(dumper: Any, text: str) -> yaml.ScalarNode:
    style = "|" if "\n" in text else None if is_safe_as_unquoted_string(text) else '"'
    node: yaml.ScalarNode = dumper.represent_scalar(_YAML_STRING_TAG, text, style)
    return node


def _represent_number(dumper: Any, number: Number) -> yaml.ScalarNode:
    """Writes a number that is too large for float64 as a string. YAML parsers would read such a number as a
    string anyway.
    """
    return _represent_string(dumper, bytes(number).decode())


_GoCompatibleYamlDumper.add_representer(str, _represent_string)
_GoCompatibleYamlDumper.add_multi_representer(
    AmountValue, lambda dumper, it: _represent_string(dumper, str(it))
)
_GoCompatibleYamlDumper.add_representer(Number, _represent_number)


def write(tree: Any) -> str:
    """Serializes a JSON tree as a YAML document."""
    text: str = yaml.dump(
        tree, Dumper=_GoCompatibleYamlDumper, default_flow_style=False, allow_unicode=True, width=_WIDTH
    )
    # Remove the document end marker that libyaml adds after trailing blank lines.
    return text.removesuffix("...\n")
