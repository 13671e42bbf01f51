"""Assembles the CRD of a class, and checks objects against it without a server."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api import defaults, validation
from kube.api.apiextensions.custom_object import to_json_tree
from kube.api.apiextensions.list_types import validate_list_uniqueness
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.apiextensions.validation import SchemaErrors, validate
from kube.api.json_schema.builder import Schema
from kube.api.types.apiextensions_v1 import CustomResourceDefinition, JSONSchemaProps
from kube.apimachinery import serializer
from kube.apimachinery.errors import bad_request
from kube.client.classes import codec
from kube.client.classes.model import CustomResource, PrinterColumn, ScaleSubresource, get_class_options
from kube.client.kinds import get_api_version_and_kind
from kube.client.mistakes import add_time_zone_hint
from kube.sdk.crd.empty_defaults import resolve_empty_defaults
from kube.sdk.crd.schema import build_schema

_PATH_STEP: Final = re.compile(r"\[(?:[^\]\"']|\"[^\"]*\"|'[^']*')*\]|\.((?:\\.|[^.\[])+)")
_METADATA_TYPES: Final = frozendict(
    {"creationTimestamp": "date", "deletionTimestamp": "date", "generation": "integer"}
)
_SCHEMA_PATH: Final = re.compile(r"^spec\.(?:validation|versions\[\d+\]\.schema)\.openAPIV3Schema")


def build_crd(
    cls: type[CustomResource], /, *other_versions: type[CustomResource]
) -> CustomResourceDefinition:
    """Returns the CRD of a class. With several versions of a kind, all are served and the first is stored.
    Raises TypeError, with the field's name, for a class that has no valid CRD.
    """
    classes = (cls, *other_versions)
    for each in classes:
        if not (isinstance(each, type) and issubclass(each, CustomResource)):  # type: ignore[redundant-expr]  # the input is unchecked
            raise TypeError(f"only a subclass of kube.CustomResource has a CRD, not {each!r}")
        codec.inspect_class(each)
    shared = _build_shared_spec(cls)
    for each in other_versions:
        if _build_shared_spec(each) != shared:
            raise TypeError(f"{cls.__name__} and {each.__name__} differ in their group, names or scope")
    tree = {
        "metadata": {"name": f"{shared['names']['plural']}.{shared['group']}"},
        "spec": {**shared, "versions": [_build_version(each, is_stored=each is cls) for each in classes]},
    }
    crd = _decode(CustomResourceDefinition, tree, cls)
    complete = defaults.apply_defaults(crd)
    complete = replace(
        complete, status=replace(complete.status, stored_versions=(crd.spec.versions[0].name,))
    )
    if problems := validation.validate(complete):
        found = "; ".join(f"{_shorten_path(each.field, cls)}: {each.body}" for each in problems)
        raise TypeError(f"the CRD of {cls.__name__} is invalid: {found}")
    return crd


def to_manifest(crd: CustomResourceDefinition) -> dict[str, Any]:
    """Returns a CRD as a dict without the empty status, which only the server fills in."""
    return {key: value for key, value in codec.to_tree(crd).items() if key != "status"}


def group_versions(classes: Iterable[type[CustomResource]]) -> list[list[type[CustomResource]]]:
    """Groups the classes that are versions of one kind, in their order."""
    groups: dict[tuple[str, str], list[type[CustomResource]]] = {}
    for each in dict.fromkeys(classes):
        api_version, kind = get_api_version_and_kind(each)
        groups.setdefault((api_version.rpartition("/")[0], kind), []).append(each)
    return list(groups.values())


def get_gvr(cls: type) -> tuple[str, str, str]:
    """Returns the group, version and plural of a class."""
    group, _, version = get_api_version_and_kind(cls)[0].rpartition("/")
    return group, version, _build_shared_spec(cls)["names"]["plural"]


def _decode[T](kind: type[T], tree: Mapping[str, Any], cls: type) -> T:
    try:
        decoded = serializer.decode_strict(kind, serializer.encode(tree), encoded=True)
        if decoded.problems:
            raise serializer.DecodeError("; ".join(decoded.problems))  # both cases get one message
    except serializer.DecodeError as error:
        raise TypeError(f"the CRD of {cls.__name__} is invalid: {error}") from None
    return decoded.object


def _shorten_path(path: str, cls: type) -> str:
    return re.sub(r"\.properties\[(.*?)\]", r".\1", _SCHEMA_PATH.sub(cls.__name__, path))


def _build_shared_spec(cls: type) -> dict[str, Any]:
    options = get_class_options(cls)
    api_version, kind = get_api_version_and_kind(cls)
    singular = kind.lower()
    names = {
        "kind": kind,
        "singular": singular,
        "plural": options.get("plural") or _pluralize(singular),
        "shortNames": options.get("short_names"),
        "categories": options.get("categories"),
    }
    return {
        "group": api_version.rpartition("/")[0],
        "names": names,
        "scope": options.get("scope", "Namespaced"),
    }


def _pluralize(word: str) -> str:
    if re.search("[^aeiou]y$", word):
        return f"{word[:-1]}ies"
    return f"{word}es" if word.endswith(("s", "x", "z", "ch", "sh")) else f"{word}s"


def _build_root_schema(cls: type) -> Schema:
    info = codec.inspect_class(cls)
    body = tuple(each for each in info.fields if each.encode_name not in ("apiVersion", "kind", "metadata"))
    schema = build_schema(replace(info, fields=body), cls.__name__)
    resolve_empty_defaults(schema)
    common = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"type": "object"}}
    schema["properties"] |= common
    # The server drops the status of a new object, so the status is never required and never defaulted.
    status = schema["properties"].get("status", {})
    status.pop("default", None)
    if "status" in schema.get("required", ()):
        if status.get("required") or status.get("type") != "object":
            raise TypeError(
                f"{cls.__name__}.status is required, but a new object has no status: "
                "give all its fields defaults, or declare it as `status: T | None = None`"
            )
        schema["required"].remove("status")
    return schema


def _build_version(cls: type, *, is_stored: bool) -> dict[str, Any]:
    options, schema = get_class_options(cls), _build_root_schema(cls)
    subresources: dict[str, Any] = {"status": {}} if "status" in schema["properties"] else {}
    if (scale := options.get("scale")) is not None:
        if not isinstance(scale, ScaleSubresource):
            raise TypeError(f"the scale of {cls.__name__} is a ScaleSubresource, not {scale!r}")
        paths = {"specReplicasPath": scale.spec_replicas, "statusReplicasPath": scale.status_replicas}
        subresources["scale"] = paths | ({"labelSelectorPath": it} if (it := scale.label_selector) else {})
        for name, path in subresources["scale"].items():
            wanted = "integer" if name in paths else "string"
            if _find_value_type(schema, path, cls) != wanted:
                raise TypeError(
                    f"the scale subresource of {cls.__name__} needs a field of type {wanted} at {path}"
                )
    selectable = options.get("selectable_fields", ())
    return {
        "name": get_api_version_and_kind(cls)[0].rpartition("/")[2],
        "served": True,
        "storage": is_stored,
        "schema": {"openAPIV3Schema": schema},
        "subresources": subresources or None,
        "additionalPrinterColumns": [_build_column(each, schema, cls) for each in options.get("columns", ())],
        "selectableFields": [{"jsonPath": each} for each in selectable],
    }


def _build_column(column: object, schema: Schema, cls: type) -> dict[str, Any]:
    if not isinstance(column, PrinterColumn):
        raise TypeError(f"the columns of {cls.__name__} are a list of PrinterColumn, not of {column!r}")
    found = _find_value_type(schema, column.json_path, cls)
    return {
        "name": column.name,
        "jsonPath": column.json_path,
        "type": column.type or found,
        "description": column.description,
        "priority": column.priority,
    }


def _find_value_type(schema: Schema, path: str, cls: type) -> str:
    """Returns the column type of the field at a JSON path. Raises TypeError if there is no such field, which
    the server would not notice.
    """
    if path.startswith(".metadata."):
        return _METADATA_TYPES.get(path.removeprefix(".metadata."), "string")
    for name in _PATH_STEP.findall(path):
        fields = schema.get("properties")
        if name and name != "*" and fields is not None:
            if name not in fields:
                raise TypeError(f"{cls.__name__} has no field {path}: the JSON names are {', '.join(fields)}")
            schema = fields[name]
        else:
            schema = schema.get("items") or schema.get("additionalProperties") or {}
    if schema.get("format") == "date-time":
        return "date"
    return str(schema["type"]) if schema.get("type") in ("integer", "number", "boolean") else "string"


@codec.cache_by_class
def _get_handler(cls: type) -> CustomObjectHandler:
    return CustomObjectHandler(
        *get_api_version_and_kind(cls), _decode(JSONSchemaProps, _build_root_schema(cls), cls)
    )


def decode_like_server[T](data: Mapping[str, Any], cls: type[T]) -> T:
    """Returns the instance for a dict that the class's schema accepts. CEL rules are not evaluated. Raises
    ApiError: 400 for an unknown field, and 422 for an invalid value.
    """
    objects = _get_handler(cls)
    tree = {"apiVersion": objects.api_version, "kind": objects.kind, **data}
    try:
        decoded = objects.decode_strict(serializer.encode(tree), serializer.STRICT, encoded=True)
    except (TypeError, serializer.DecodeError) as error:
        raise bad_request(f"{objects.kind}: {error}") from None
    if not objects.is_instance(decoded.object):
        raise bad_request(f"{cls.__name__} is not the class of {tree['kind']} of {tree['apiVersion']}")
    if decoded.problems:
        raise bad_request(serializer.strict_decoding_message(decoded.problems))
    tree, errors = to_json_tree(objects.default(decoded.object)), SchemaErrors()
    validate(tree, objects.schema, "", errors)
    if causes := [*errors.values(), *validate_list_uniqueness(tree, objects.schema)]:
        invalid = codec.build_invalid_error(tree, causes)
        add_time_zone_hint(invalid)
        raise invalid
    return codec.decode_tree(cls, tree)
