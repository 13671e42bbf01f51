"""Parses YAML and JSON manifests, as accepted by kubectl, without any I/O.

Modelled on the resource builder in k8s.io/cli-runtime.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from kube.api.resources import Resource, ResourceTable
from kube.apimachinery import serializer
from kube.apimachinery.errors import bad_request
from kube.apimachinery.gofmt import quote
from kube.apimachinery.version import GroupVersionKind
from kube.apimachinery.yaml.remedies import find_ascii_lookalike
from kube.client.documents import DocumentError, parse_manifest_documents
from kube.client.mistakes import find_error_path

_MAX_LIST_DEPTH: Final = 10
"""How deeply ``List`` objects may be nested in a manifest. The depth is limited because decoding each level
copies its JSON.
"""


class _RawList(msgspec.Struct, frozen=True):
    items: tuple[msgspec.Raw, ...] | None = None


class InvalidManifestFieldError(ValueError):
    """A manifest has an invalid field. ``steps`` is the field's path, as keys and indexes."""

    def __init__(self, why: str, steps: tuple[str | int, ...]) -> None:
        super().__init__(why)
        self.steps = steps


def parse_manifest_objects(
    text: str | bytes, resources: ResourceTable, *, source: str = "the manifest"
) -> tuple[Any, ...]:
    """Returns the objects in all documents, including list items, in order. ``source`` names the input in
    error messages.

    Raises ApiError (400) for documents that are not objects, for unknown kinds, and for unknown or duplicate
    fields.
    """
    found: list[Any] = []
    try:
        for document in parse_manifest_documents(text):
            try:
                found += decode_json_manifest(document.json, resources)
            except ValueError as error:
                line = document.find_line(error.steps if isinstance(error, InvalidManifestFieldError) else ())
                raise bad_request(f"error decoding {source}: line {line}: {error}") from None
    except DocumentError as error:
        raise bad_request(f"error parsing {source}: {error}") from None
    return tuple(found)


def decode_json_manifest(data: bytes, resources: ResourceTable) -> tuple[Any, ...]:
    """Decodes a JSON object, or the items of a list. Raises ValueError, with a suggested fix if one is known."""
    try:
        return tuple(_decode_objects(data, resources))
    except InvalidManifestFieldError:
        raise
    except (msgspec.MsgspecError, ValueError) as error:
        raise ValueError(f"{error}{_suggest_fix(error)}") from None


_UNQUOTED_GO_TYPES: Final = ("int32", "int64", "float64", "bool")
"""The Go types whose values are written without quotes."""

_ESCAPE: Final = re.compile(r"\\u([0-9a-f]{4})")
"""Matches the escape sequence for an unprintable character in a quoted name."""


def _suggest_fix(problem: Exception) -> str:
    if sign := find_ascii_lookalike(_ESCAPE.sub(lambda escape: chr(int(escape[1], 16)), str(problem))):
        return f": there is {sign} in it"
    mismatch = problem.mismatch if isinstance(problem, serializer.DecodeError) else None
    if mismatch is None:
        return ""
    if mismatch.held in _UNQUOTED_GO_TYPES and mismatch.wanted == "string":
        return ": write the value in quotes"
    if mismatch.held == "string" and mismatch.wanted in _UNQUOTED_GO_TYPES:
        return ": write the value without quotes"
    return ""


def _decode_objects(
    data: bytes, resources: ResourceTable, element: Resource | None = None, depth: int = 0
) -> Iterator[Any]:
    """Yields the object, or the items of a list. ``element`` is the resource to assume for items without
    apiVersion and kind.
    """
    if not data.startswith(b"{"):
        raise ValueError(f"this is not a Kubernetes object: {data[:40].decode(errors='replace')}")
    meta = serializer.peek_type_meta(data)
    if element is None or meta.kind or meta.api_version:
        if not meta.kind or not meta.api_version:
            raise ValueError("apiVersion or kind not set")
        kind = GroupVersionKind.from_api_version(meta.api_version, meta.kind)
        element = resources.by_kind(kind.group, kind.version, kind.kind)
        if element is None:
            yield from _decode_list_items(data, kind, resources, depth)
            return
    try:
        decoded = element.objects.decode_strict(data, serializer.STRICT)
        if decoded.problems:
            raise serializer.DecodeError(serializer.strict_decoding_message(decoded.problems))
    except serializer.DecodeError as error:
        steps = find_error_path(str(error), data, element.objects.type)
        raise InvalidManifestFieldError(f"{error}{_suggest_fix(error)}", steps) from None
    yield decoded.object


def _decode_list_items(
    data: bytes, kind: GroupVersionKind, resources: ResourceTable, depth: int
) -> Iterator[Any]:
    """Yields the items of a ``List``, which exists in every group version, or of a typed list such as
    ``ConfigMapList``.
    """
    element = resources.by_kind(kind.group, kind.version, kind.kind.removesuffix("List"))
    if element is None and not (
        kind.kind == "List" and resources.resources_in_group_version(kind.group, kind.version)
    ):
        meant = next(iter(resources.resolve(kind.kind)), None)
        there = f": there is {meant.kind} in {meant.api_version}" if meant is not None else ""
        raise ValueError(
            f"no matches for kind {quote(kind.kind)} in version {quote(kind.api_version)}{there}"
        )
    if depth == _MAX_LIST_DEPTH:
        raise ValueError(f"more than {_MAX_LIST_DEPTH} lists are nested in each other")
    items = msgspec.json.decode(data, type=_RawList).items
    if items is None:
        raise ValueError(f"the {kind.kind} has no items")
    for index, item in enumerate(items):
        try:
            yield from _decode_objects(bytes(item), resources, element, depth + 1)
        except InvalidManifestFieldError as error:
            raise InvalidManifestFieldError(str(error), ("items", index, *error.steps)) from None
