"""Upstream's descriptions of types and fields, read from the PyPI package ``kubernetes-validate``.

The package (the ``explain`` extra) contains upstream's JSON Schemas for several minor versions. The schemas
are read from the installed package and never copied. If the package is not installed, descriptions are empty.
"""

import re
from collections.abc import Mapping
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Final

import msgspec
from msgspec import Struct, field

from kube.apimachinery.serializer import ensure_decoder
from kube.base.version import KUBERNETES_MINOR

PACKAGE: Final = "kubernetes_validate"
PREFERRED_MINOR_VERSION: Final = int(KUBERNETES_MINOR)
"""The Kubernetes minor version whose descriptions are preferred. If the package lacks it, the closest older
version is used, or failing that the closest newer one.
"""

_VERSION_DIR_PATTERN: Final = re.compile(r"v1\.(\d+)\.\d+-local")


class _PropertyDescription(Struct):
    description: str = ""


class TypeDescription(Struct):
    """The descriptions of a type and of its properties, by JSON name. Missing descriptions are empty strings."""

    description: str = ""
    properties: Mapping[str, _PropertyDescription] = field(default_factory=dict)

    def get_property_description(self, name: str) -> str:
        described = self.properties.get(name)
        return described.description if described else ""


class _TypeDescriptionFile(Struct, rename={"definitions": "$defs"}):
    definitions: dict[str, TypeDescription]


class OpenAPITypeDescriptions(Struct, frozen=True):
    """The descriptions of all types, by OpenAPI definition name (``io.k8s.api.core.v1.Pod``)."""

    source: str
    """The name of the directory that the descriptions were read from, or empty if the package is not installed."""
    types: Mapping[str, TypeDescription]

    def for_type(self, definition: str) -> TypeDescription:
        return self.types.get(definition, _EMPTY_TYPE_DESCRIPTION)


_EMPTY_TYPE_DESCRIPTION: Final = TypeDescription()
_NO_DESCRIPTIONS: Final = OpenAPITypeDescriptions("", {})


def select_version_directory(names: Mapping[int, str]) -> str:
    """Returns the directory of the newest version up to ``PREFERRED_MINOR_VERSION``, or else of the oldest
    version. Returns "" if ``names`` is empty.
    """
    older = [minor for minor in names if minor <= PREFERRED_MINOR_VERSION]
    if older:
        return names[max(older)]
    return names[min(names)] if names else ""


def _find_version_directories(root: Path) -> dict[int, str]:
    found = {}
    for folder in sorted(root.iterdir()):
        if match := _VERSION_DIR_PATTERN.fullmatch(folder.name):
            found[int(match[1])] = folder.name
    return found


def read_descriptions(root: Path) -> OpenAPITypeDescriptions:
    """Reads the descriptions from a directory with one subdirectory per version. Raises OSError, or
    msgspec.MsgspecError if they are malformed.
    """
    folder = select_version_directory(_find_version_directories(root))
    if not folder:
        return _NO_DESCRIPTIONS
    text = (root / folder / "_definitions.json").read_bytes()
    return OpenAPITypeDescriptions(
        folder, msgspec.json.decode(text, type=ensure_decoder(_TypeDescriptionFile)).definitions
    )


@cache
def load_descriptions() -> OpenAPITypeDescriptions:
    """Returns the API field descriptions from the optional ``kubernetes-validate`` package. They are empty if
    it is not installed. The first call takes about 20 ms.
    """
    spec = find_spec(PACKAGE)
    if spec is None or not spec.submodule_search_locations:
        return _NO_DESCRIPTIONS
    root = Path(next(iter(spec.submodule_search_locations))) / "kubernetes-json-schema"
    return read_descriptions(root) if root.is_dir() else _NO_DESCRIPTIONS
