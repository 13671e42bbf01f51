"""Reads a scenario's manifests, including custom resources whose CRD is in any of them."""

import re
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from kube.api.resources import ResourceTable, build_builtin_resource_table
from kube.apimachinery import config_files, serializer
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.errors import ApiError
from kube.client import manifest
from kube.scenarios.inputs.definition import Manifest
from kube.scenarios.inputs.manifests import find_invalid_annotation
from kube.scenarios.inputs.origin import register_crd_resources
from kube.sdk import manifest_reader, sources

FieldErrorFactory = Callable[[config_files.Path, str], ConfigFileError]
ObjectPairs = tuple[tuple[Mapping[str, Any], Any], ...]
"""A tuple of (raw dict, typed object) pairs."""

_ERROR_FIELD_PATH_PATTERN: Final = re.compile(r'unknown field "([^"]+)"| - at `\$\.((?:[^`\[]|\[[0-9]+\])+)')
"""Extracts the field path from an unknown-field error or from a msgspec validation error."""


def read_manifests(
    manifests: Mapping[config_files.Path, Manifest],
    folder: Path,
    table: ResourceTable,
    build_error: FieldErrorFactory,
) -> tuple[dict[config_files.Path, ObjectPairs], list[str]]:
    """Returns the objects, keyed by the scenario field that names their manifest. Also returns the custom
    kinds that were skipped for lack of a CRD.

    Adds the resources defined by CRDs to ``table``. Raises ConfigFileError.
    """
    items = {
        field_path: list(iter_manifest_items(value, field_path, folder, build_error))
        for field_path, value in manifests.items()
    }
    for field_path, item in (each for found in items.values() for each in found):
        if item.tree.get("kind") == "CustomResourceDefinition":
            register_crd_resources(table, [decode_item(item, field_path, table, build_error)])
    groups = {row.group for row in (*table, *build_builtin_resource_table({"api/all": True}))}
    undefined: list[str] = []
    objects: dict[config_files.Path, ObjectPairs] = {}
    for manifest_path, found in items.items():
        pairs = []
        for field_path, item in found:
            version, kind = item.type
            if "." in (group := version.rpartition("/")[0]) and group not in groups:
                undefined.append(f"{kind} of {version}")
            else:
                pairs.append((item.tree, decode_item(item, field_path, table, build_error)))
        objects[manifest_path] = tuple(pairs)
    return objects, undefined


def iter_manifest_items(
    value: Manifest | bytes,
    field_path: config_files.Path,
    folder: Path,
    build_error: FieldErrorFactory,
    **options: Any,
) -> Iterator[tuple[config_files.Path, sources.ManifestItem]]:
    """Yields each object of the manifest with its field path in the scenario. ``options`` are the reader's."""
    if isinstance(value, str) and not manifest_reader.is_url(value):
        inputs: list[tuple[config_files.Path, Any]] = [(field_path, folder / value)]
    elif isinstance(value, list):
        inputs = [((*field_path, index), tree) for index, tree in enumerate(value)]
        if not inputs:
            raise build_error(field_path, "it has no objects")
    else:
        inputs = [(field_path, value)]
    for item_path, source in inputs:
        is_pod = isinstance(source, dict) and not {"apiVersion", "kind"} & source.keys()
        try:
            found = manifest_reader.read_manifests(
                {"apiVersion": "v1", "kind": "Pod", **source} if is_pod else source, **options
            )
        except OSError as error:
            raise build_error(item_path, manifest_reader.describe_read_error(error)) from None
        except ApiError as error:
            raise build_error(item_path, error.message) from None
        if not found and isinstance(source, Path):
            raise build_error(item_path, f"{source} has no objects")
        yield from ((item_path, item) for item in found)


def decode_item(
    item: sources.ManifestItem,
    field_path: config_files.Path,
    table: ResourceTable,
    build_error: FieldErrorFactory,
) -> Any:
    try:
        obj = (
            item.decode(table)
            if item.place
            else manifest.decode_json_manifest(serializer.encode(item.tree), table)[0]
        )
    except ApiError as error:
        raise build_error(field_path, error.message) from None
    except ValueError as error:
        raise build_error((*field_path, *_field_path_from_error(error)), str(error)) from None
    if invalid := find_invalid_annotation(obj, field_path):
        annotation_path, message = invalid
        if item.place is None:
            raise build_error(annotation_path, message)
        owner = f"{obj.kind} {obj.metadata.name or obj.metadata.generate_name}"
        raise build_error(field_path, f"{item.place.name}: {owner}: {annotation_path[-1]}: {message}")
    return obj


def _field_path_from_error(error: BaseException | None) -> config_files.Path:
    """Returns the field path named in the error or in one of its chained exceptions, or an empty path."""
    while error is not None:
        if found := _ERROR_FIELD_PATH_PATTERN.search(str(error)):
            return config_files.parse_path(found[1] or found[2])
        error = error.__context__
    return ()
