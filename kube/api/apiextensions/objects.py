"""Decodes, prunes, defaults and converts the objects of one version of a custom resource."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.completion import iter_unknown_field_paths, prune_and_default
from kube.api.apiextensions.custom_object import (
    CustomObject,
    build_custom_object,
    non_metadata_fields,
    to_json_tree,
    with_body,
)
from kube.api.apiextensions.embedded import coerce_embedded_metadata, has_embedded_resource
from kube.api.apiextensions.schema import PostMergeSchema, PruningSchema, StructuralSchema
from kube.api.merge_schema import get_builtin_merge_schema
from kube.api.resources import ObjectHandler
from kube.api.resources.objects import without_equal_fields
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.json.text import JsonTree, json_type_name, parse_json
from kube.apimachinery.managedfields import structural
from kube.apimachinery.managedfields.fieldsets import FieldTree
from kube.apimachinery.managedfields.schema import SchemaNode
from kube.apimachinery.managedfields.updater import RemovedVersionError
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import (
    IGNORE,
    DecodeError,
    DecodeResult,
    decode_json_tree,
    decode_strict,
    encode,
    is_json_equal,
)
from kube.base.concurrency.cost import charge_loop_work_budget

_GO_MAP_TYPE_NAME: Final = "map[string]interface {}"


class CustomObjectHandler(ObjectHandler):
    """The ``ObjectHandler`` implementation for custom resources. Strategic merge patches are rejected,
    because they need a typed Struct.
    """

    patch_schema = None
    must_name_kind = True

    def __init__(
        self,
        api_version: str,
        kind: str,
        schema: JSONSchemaProps | None,
        *,
        api_versions: Collection[str] = (),
        is_converted_by_webhook: bool = False,
        schemas: Mapping[str, JSONSchemaProps | None] = EMPTY_MAP,
    ) -> None:
        """``api_versions`` lists all versions of the CRD, and defaults to just ``api_version``. ``schemas``
        maps each version to its schema.
        """
        super().__init__(CustomObject)
        self._api_versions = api_versions or (api_version,)
        self._sources = schemas
        self.api_version = api_version
        self.kind = kind
        self.source = schema
        self.is_converted_by_webhook = is_converted_by_webhook

    @cached_property
    def schema(self) -> StructuralSchema:
        """The root schema for this version."""
        return self._schemas[self.api_version]

    @cached_property
    def _schemas(self) -> Mapping[str, StructuralSchema]:
        sources = dict.fromkeys(self._api_versions, self.source) | {**self._sources}
        return {
            name: StructuralSchema(source or JSONSchemaProps(), is_embedded=True)
            for name, source in sources.items()
        }

    @property
    def is_only_version_of_crd(self) -> bool:
        return len(self._api_versions) == 1

    def handler_for_unserved_version(self, api_version: str) -> ObjectHandler:
        if api_version not in self._sources:
            raise RemovedVersionError(f"request to convert CR to an invalid group/version: {api_version}")
        if self.is_converted_by_webhook:  # a conversion webhook can't be used for an unserved version
            return super().handler_for_unserved_version(api_version)
        return CustomObjectHandler(api_version, self.kind, self._sources[api_version])

    @cached_property
    def has_embedded_resources(self) -> bool:
        """Whether the schema contains an embedded resource."""
        return self.source is not None and has_embedded_resource(self.source)

    @cached_property
    def zero(self) -> CustomObject:
        return CustomObject(kind=self.kind, api_version=self.api_version)

    def is_instance(self, obj: Any) -> bool:
        return isinstance(obj, CustomObject) and (obj.api_version, obj.kind) == (self.api_version, self.kind)

    def describe_type_mismatch(self, obj: Any) -> str:
        if obj.kind == self.kind and obj.api_version.partition("/")[0] == self.api_version.partition("/")[0]:
            if self._can_read_version(obj.api_version):
                return ""
            return f"request to convert CR from an invalid group/version: {obj.api_version}"
        return super().describe_type_mismatch(obj)

    def _can_read_version(self, api_version: str) -> bool:
        """Returns whether the CRD has this version. Stored objects can be in any of the CRD's versions."""
        return api_version in self._api_versions

    def convert_to_handler_version(self, obj: Any) -> Any:
        """Converts the object to this handler's API version, and prunes the fields that this version lacks.
        Like upstream, it applies no defaults.
        """
        return self.prune(replace(obj, api_version=self.api_version))

    def prune(self, obj: Any) -> Any:
        """Returns the object without unknown fields and without nulls in non-nullable fields."""
        return _prune_and_default_by_schema(obj, self._pruning_schema)

    @cached_property
    def _pruning_schema(self) -> StructuralSchema:
        return PruningSchema(self.source or JSONSchemaProps(), is_embedded=True)

    def decode(self, data: bytes) -> Any:
        return self._decode(data, IGNORE).object

    def decode_strict(
        self,
        data: bytes,
        mode: str = IGNORE,
        *,
        encoded: bool = False,
        converts: bool = False,  # noqa: ARG002  # custom objects need no conversion
    ) -> DecodeResult[Any]:
        decoded = self._decode(data, mode, encoded=encoded)
        tree = non_metadata_fields(decoded.object)
        embedded = list(coerce_embedded_metadata(tree, self.schema)) if self.has_embedded_resources else []
        if mode == IGNORE:
            return decoded
        unknown = (*sorted(iter_unknown_field_paths(tree, self.schema)), *sorted(embedded))
        problems = (f'unknown field "{path}"' for path in unknown)
        return DecodeResult(decoded.object, (*decoded.problems, *problems))

    def _decode(self, data: bytes, mode: str, *, encoded: bool = False) -> DecodeResult[Any]:
        """Decodes an object without pruning unknown fields."""
        decoded = decode_json_tree(data, mode, encoded=encoded)
        tree = decoded.object
        if not isinstance(tree, dict):
            raise DecodeError(
                f"json: cannot unmarshal {json_type_name(tree)} into Go value of type {_GO_MAP_TYPE_NAME}"
            )
        kind, api_version = (_pop_string(tree, name) for name in ("kind", "apiVersion"))
        given = tree.pop("metadata", None)
        metadata = decode_strict(ObjectMeta, encode({} if given is None else given), mode, encoded=True)
        obj = build_custom_object(kind, api_version, metadata.object, tree)
        return DecodeResult(obj, (*decoded.problems, *_unknown_metadata_fields(metadata.problems)))

    def default(self, obj: Any) -> Any:
        """Returns the object with unknown fields pruned and schema defaults applied.

        The schema of the object's own apiVersion is used, even if this handler is for another version, so
        that no fields are lost.
        """
        return _prune_and_default_by_schema(obj, self._schemas.get(obj.api_version, self.schema))

    def apply_defaults_after_merge(self, obj: Any) -> Any:
        return _prune_and_default_by_schema(obj, self._post_merge_schema)

    @cached_property
    def _post_merge_schema(self) -> StructuralSchema:
        return PostMergeSchema(self.source or JSONSchemaProps(), is_embedded=True)

    @cached_property
    def merge_schema(self) -> SchemaNode:
        schema = encode(self.source or JSONSchemaProps())
        charge_loop_work_budget(len(schema))
        return structural.build_merge_schema(
            parse_json(schema), get_builtin_merge_schema("meta/v1", "ObjectMeta")
        )

    def copy_fields_from(self, obj: Any, source: Any, names: Iterable[str]) -> Any:
        body, given = non_metadata_fields(obj), non_metadata_fields(source)
        for name in names:
            if name in given:
                body[name] = given[name]
            else:
                body.pop(name, None)
        return with_body(obj, body)

    def to_json_tree(self, obj: Any) -> JsonTree:
        return to_json_tree(obj)

    def with_target_api_version(self, tree: JsonTree, source: ObjectHandler) -> JsonTree:  # noqa: ARG002  # only built-in kinds use this argument
        return {**tree, "apiVersion": self.api_version}

    def diff(self, old: Any, new: Any, ignored: FieldTree) -> tuple[FieldTree, FieldTree]:
        left, right = ({**non_metadata_fields(each), "metadata": each.metadata} for each in (old, new))
        return super().diff(left, right, ignored)

    def encode_differing_fields(self, old: Any, new: Any) -> tuple[bytes, bytes]:
        left, right = non_metadata_fields(old), non_metadata_fields(new)
        for name in left.keys() & right.keys():
            if is_json_equal(left[name], right[name]):
                del left[name], right[name]
        if old.metadata != new.metadata:
            left["metadata"], right["metadata"] = without_equal_fields(old.metadata, new.metadata)
        return encode(left), encode(right)


def _prune_and_default_by_schema(obj: CustomObject, schema: StructuralSchema) -> CustomObject:
    body = non_metadata_fields(obj)
    completed = prune_and_default(body, schema)
    return obj if completed is body else with_body(obj, completed)


def _unknown_metadata_fields(problems: tuple[str, ...]) -> Iterator[str]:
    """Yields the messages about unknown metadata fields, with ``metadata.`` prepended to their paths.
    Messages about duplicate fields are dropped, because those are reported elsewhere.
    """
    for problem in problems:
        kind, _, path = problem.partition(' field "')
        if kind == "unknown":
            yield f'unknown field "metadata.{path}'


def _pop_string(tree: dict[str, JsonTree], name: str) -> str:
    """Removes and returns a string field, treating null as an empty string. Raises DecodeError."""
    value = tree.pop(name, None)
    if value is None:
        return ""
    if isinstance(value, str):
        return value
    raise DecodeError(
        f".{name} accessor error: {value} is of the type {json_type_name(value)}, expected string"
    )
