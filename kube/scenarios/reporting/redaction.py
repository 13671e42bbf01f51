"""Removes the values of Secrets from a scenario's text, which reports reproduce. Does no I/O."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import yaml

from kube.api.types.core_v1 import Secret
from kube.why.secrets import REDACTED_PLACEHOLDER, collect_strings_to_redact, redact

_SECRET_FIELDS: Final = ("data", "stringData")


def redact_scenario(text: str, objects: Sequence[Any]) -> str:
    """Hides the values of the Secrets that are written in the text, however YAML spells them. Also hides
    copies of the values of all Secrets among ``objects``, for example in an environment variable.
    """
    secrets = [obj for obj in objects if isinstance(obj, Secret)]
    if not secrets and "Secret" not in text:
        return text
    try:
        found = {
            each
            for document in yaml.compose_all(text, yaml.SafeLoader)
            for each in _find_values(document, set())
        }
    except yaml.YAMLError:  # for example, JSON that is indented with tabs
        return "# The scenario is not shown, because it may contain Secrets.\n"
    for node in sorted(found, key=lambda each: -each.start_mark.index):
        written = text[node.start_mark.index : node.end_mark.index]
        text = f'{text[: node.start_mark.index]}"{REDACTED_PLACEHOLDER}"{written[len(written.rstrip()) :]}{text[node.end_mark.index :]}'
    # A value that is also an object's name appears all over the report. Hiding it here would give it away.
    names = {name for obj in objects for name in (obj.metadata.name, obj.metadata.namespace)}
    return redact(text, collect_strings_to_redact(secrets) - names)


def _find_values(node: yaml.Node, seen: set[Any], *, is_secret: bool = False) -> Iterator[yaml.Node]:
    """Yields the scalars that are values of Secrets. ``seen`` keeps aliases from being followed repeatedly."""
    if (node, is_secret) in seen:
        return
    seen.add((node, is_secret))
    if isinstance(node, yaml.ScalarNode):
        yield from [node] if is_secret and node.value else []
    elif isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _find_values(item, seen, is_secret=is_secret)
    else:
        # A mapping without a kind can be an item of a SecretList, or get its kind from a merge key.
        kind = next((value.value for key, value in node.value if key.value == "kind"), None)
        for key, value in node.value:
            holds_values = kind in ("Secret", None) and key.value in _SECRET_FIELDS
            yield from _find_values(value, seen, is_secret=is_secret or holds_values)
            if kind == "Secret" and key.value == "metadata" and isinstance(value, yaml.MappingNode):
                # Annotations such as kubectl's last-applied-configuration repeat the values.
                for field, annotations in value.value:
                    yield from _find_values(annotations, seen, is_secret=field.value == "annotations")
