"""Finds the Services that the settings of an object's programs may name."""

import re
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final

from kube.bench.inputs.sources import Source, find_values, get_map

_HOST: Final = re.compile(r"(?<![\w.-])[a-z0-9][\w.-]*")
_PORT: Final = re.compile(r":\d")
_ORDINAL: Final = re.compile(r"-\d+$")


def find_service_names(source: Source) -> Iterator[tuple[str, str]]:
    """Yields (name, namespace). The namespace is empty for a short name. Most are not names of Services at all."""
    for text in _iter_settings(source):
        for found in _HOST.finditer(text):
            labels = f"{found[0].rstrip('.')}.".partition(".svc.")[0].rstrip(".").split(".")
            if len(labels) in (2, 3):
                yield labels[-2], labels[-1]
            is_host = (
                found[0] == text
                or text.endswith(("//", "@", "="), 0, found.start())
                or _PORT.match(text, found.end())
            )
            if (len(labels) == 1 and is_host) or (len(labels) == 2 and _ORDINAL.search(labels[0])):
                yield labels[-1], ""


def _iter_settings(source: Source) -> Iterator[str]:
    values: list[Any] = [source.spec.get("externalName"), *get_map(source.tree, "stringData").values()]
    for field in ("env", "args", "command"):
        for items in find_values(source.pod, field):
            if isinstance(items, list):
                first = 1 if field == "command" else 0  # a program often has the name of its Service
                values += (get_map(each).get("value", each) for each in items[first:])
    for key, value in get_map(source.tree, "data").items():
        if source.kind != "Secret":
            values.append(value)
        elif key not in get_map(source.tree, "stringData"):
            with suppress(TypeError, ValueError):  # it is binary
                values.append(b64decode(value).decode())
    return (each for each in values if isinstance(each, str))
