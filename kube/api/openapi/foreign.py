"""Adds the types of extension API servers to the OpenAPI v2 document.

Source of the semantics: kube-openapi's pkg/aggregator.
"""

from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha512
from typing import Any, Final

import msgspec

from kube.api.openapi import gnostic
from kube.api.openapi.v2_conversion import convert_to_v3
from kube.apimachinery.errors import ApiError
from kube.apimachinery.json.body_limits import enforce_body_limits
from kube.apimachinery.serializer import ensure_decoder

_APIMACHINERY_PREFIX: Final = "io.k8s.apimachinery."
"""The name prefix of the OpenAPI definitions that are identical on every server."""
_REFERENCE: Final = "#/definitions/"
_PARAMETER: Final = "#/parameters/"


class ExtensionServerDocument(msgspec.Struct, frozen=True):
    """The OpenAPI v2 document of the extension server that serves a group version."""

    group: str
    version: str
    body: bytes
    etag: str

    @property
    def etag_sha512(self) -> str:
        return sha512(self.etag.encode()).hexdigest().upper()

    def as_v3(self) -> bytes:
        """Returns the document converted to OpenAPI v3."""
        part = split_openapi_by_group_version([self]).get(
            (self.group, self.version), {"paths": {}, "definitions": {}}
        )
        info = {"title": "Kubernetes", "version": self.version}
        return msgspec.json.encode({"openapi": "3.0.0", "info": info, **convert_to_v3(part)})


class _OpenAPIV2Document(msgspec.Struct, frozen=True):
    paths: dict[str, dict[str, Any]]
    definitions: dict[str, dict[str, Any]] = {}
    parameters: dict[str, dict[str, Any]] = {}
    """Parameters that several operations share."""


def split_openapi_by_group_version(
    documents: Iterable[ExtensionServerDocument],
) -> dict[tuple[str, str], dict[str, Any]]:
    """Extracts the paths and definitions of each group version, skipping malformed documents."""
    found = {}
    for document in documents:
        try:
            enforce_body_limits(document.body)
            whole = msgspec.json.decode(document.body, type=ensure_decoder(_OpenAPIV2Document))
            part = _extract_paths_and_definitions(whole, f"/apis/{document.group}/{document.version}/")
            gnostic.encode(part)  # raises if the document can't be served as protobuf
        except (
            ApiError,
            ArithmeticError,
            AttributeError,
            LookupError,
            RecursionError,
            TypeError,
            ValueError,
        ):
            continue
        if part["paths"]:
            found[document.group, document.version] = part
    return found


def _extract_paths_and_definitions(whole: _OpenAPIV2Document, prefix: str) -> dict[str, Any]:
    """Returns the paths that begin with ``prefix``, and the definitions that they reference."""
    paths = {
        path: _inline_shared_parameters(item, whole.parameters)
        for path, item in whole.paths.items()
        if path.startswith(prefix)
    }
    definitions: dict[str, Any] = {}
    missing = list(_iter_refs(paths))
    while missing:
        name = missing.pop()
        if name not in definitions:
            definitions[name] = whole.definitions[name]
            missing += _iter_refs(definitions[name])
    return {"paths": paths, "definitions": definitions}


def _inline_shared_parameters(item: Mapping[str, Any], shared: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a path item with references to shared parameters inlined, including in its operations."""

    def inline_parameter_refs(part: Mapping[str, Any]) -> dict[str, Any]:
        given = part.get("parameters", ())
        own = [shared[each["$ref"].removeprefix(_PARAMETER)] if "$ref" in each else each for each in given]
        return {**part, "parameters": own} if own else dict(part)

    return {
        key: inline_parameter_refs(part) if isinstance(part, Mapping) else part
        for key, part in inline_parameter_refs(item).items()
    }


def _iter_refs(tree: Any) -> Iterator[str]:
    if isinstance(tree, Mapping):
        reference = tree.get("$ref")
        if isinstance(reference, str):
            yield reference.removeprefix(_REFERENCE)
        for value in tree.values():
            yield from _iter_refs(value)
    elif isinstance(tree, list):
        for value in tree:
            yield from _iter_refs(value)


def merge_group_version_documents(document: dict[str, Any], part: Mapping[str, Any]) -> None:
    """Merges a result of ``split_openapi_by_group_version`` into a document. Definitions whose names conflict
    are renamed.
    """
    definitions, names = document["definitions"], {}
    for name, definition in part["definitions"].items():
        if (
            name in definitions
            and not name.startswith(_APIMACHINERY_PREFIX)
            and definitions[name] != definition
        ):
            names[name] = next(
                free for number in range(2, 10_000) if (free := f"{name}_v{number}") not in definitions
            )
    for name, definition in part["definitions"].items():
        definitions.setdefault(names.get(name, name), _rename_refs(definition, names))
    document["paths"].update(_rename_refs(part["paths"], names))


def _rename_refs(tree: Any, names: Mapping[str, str]) -> Any:
    if not names:
        return tree
    if isinstance(tree, Mapping):
        return {
            key: f"{_REFERENCE}{names.get(value.removeprefix(_REFERENCE), value.removeprefix(_REFERENCE))}"
            if key == "$ref" and isinstance(value, str)
            else _rename_refs(value, names)
            for key, value in tree.items()
        }
    return [_rename_refs(value, names) for value in tree] if isinstance(tree, list) else tree
