"""The schema of a value in a custom resource, preprocessed for pruning, defaulting and validation.

Real CRDs have thousands of subschemas, most of which no object uses, so each is preprocessed lazily.
Upstream: apiextensions-apiserver's pkg/apiserver/schema (Structural).
"""

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from typing import Any, Final

import msgspec

from kube.api.apiextensions.custom_object import COMMON_FIELDS
from kube.api.types.apiextensions_v1 import JSONSchemaProps
from kube.apimachinery.field import Path
from kube.apimachinery.formats import FORMATS
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.meta.struct import NO_RAW
from kube.apimachinery.regexp import Regexp, RegexpError, compile_regexp

_NUMBER_FORMATS: Final = frozendict({"integer": ("int32", "int64"), "number": ("float", "double")})


class StructuralSchema:
    """A preprocessed view of a ``JSONSchemaProps`` for validation. ``source`` is the original."""

    def __init__(
        self, source: JSONSchemaProps, *, is_embedded: bool = False, is_in_metadata: bool = False
    ) -> None:
        """Set ``is_embedded`` if the schema describes a whole Kubernetes object. Set ``is_in_metadata`` if it
        lies within kind, apiVersion or metadata, where nothing is pruned.
        """
        self.source = source
        self.is_embedded = is_embedded or source.x_kubernetes_embedded_resource
        self.is_in_metadata = is_in_metadata
        self.preserves_unknown = is_in_metadata or bool(source.x_kubernetes_preserve_unknown_fields)
        self.nullable = source.nullable
        if source.x_kubernetes_int_or_string:
            self.types: tuple[str, ...] = ("integer", "string")
        else:
            self.types = (source.type,) if source.type else ()
        self.is_open = source.additional_properties is not None
        """Whether the schema sets additionalProperties, so that fields may have any name."""

    @cached_property
    def fields(self) -> Mapping[str, StructuralSchema]:
        typed = COMMON_FIELDS if self.is_embedded else ()
        return {
            name: type(self)(declared, is_in_metadata=self.is_in_metadata or name in typed)
            for name, declared in self.source.properties.items()
        }

    def child(self, name: str) -> StructuralSchema | None:
        """Returns the schema of a field or map entry, or None if the schema does not declare it."""
        return self.fields.get(name) or self.additional_properties_schema

    @cached_property
    def additional_properties_schema(self) -> StructuralSchema | None:
        return self._wrap_subschema(self.source.additional_properties)

    @cached_property
    def items(self) -> StructuralSchema | None:
        return self._wrap_subschema(self.source.items)

    def _wrap_subschema(self, part: object) -> StructuralSchema | None:
        if not isinstance(part, JSONSchemaProps):
            return None
        return type(self)(part, is_in_metadata=self.is_in_metadata)

    @cached_property
    def preserves_null_value(self) -> bool:
        """Whether a null value is kept. If not, it is replaced by the default, or removed if there is no
        default.
        """
        return self.nullable

    @cached_property
    def has_default(self) -> bool:
        return self.source.default is not NO_RAW

    @cached_property
    def declared_default(self) -> JsonTree:
        """The default that the schema declares, or None. All readers share this value, so they must not change it."""
        return msgspec.json.decode(self.source.default) if self.has_default else None

    @cached_property
    def fields_with_defaults(self) -> tuple[str, ...]:
        return tuple(name for name, field in self.source.properties.items() if field.default is not NO_RAW)

    # -- validation

    @cached_property
    def has_composition_keywords(self) -> bool:
        source = self.source
        return bool(source.all_of or source.any_of or source.one_of or source.not_ is not None)

    @cached_property
    def declares_all_nested_fields(self) -> bool:
        """Whether this schema allows only declared fields, at every depth."""
        return not (self.is_embedded or self.is_in_metadata or _allows_undeclared_fields(self.source))

    @cached_property
    def all_of(self) -> tuple[StructuralSchema, ...]:
        return tuple(map(StructuralSchema, self.source.all_of))

    @cached_property
    def any_of(self) -> tuple[StructuralSchema, ...]:
        return tuple(map(StructuralSchema, self.source.any_of))

    @cached_property
    def one_of(self) -> tuple[StructuralSchema, ...]:
        return tuple(map(StructuralSchema, self.source.one_of))

    @cached_property
    def not_schema(self) -> StructuralSchema | None:
        return None if self.source.not_ is None else StructuralSchema(self.source.not_)

    @cached_property
    def enum(self) -> tuple[JsonTree, ...]:
        return tuple(map(msgspec.json.decode, self.source.enum))

    @cached_property
    def pattern(self) -> Regexp | str:
        """The compiled pattern, or an error message if a stored CRD has an invalid pattern."""
        try:
            return compile_regexp(self.source.pattern)
        except RegexpError as error:
            return str(error)

    @cached_property
    def format(self) -> str:
        """The format name if it is supported for this type, otherwise an empty string."""
        name = self.source.format
        kind = self.types[0] if len(self.types) == 1 else ""
        if kind in ("", "string"):
            return name if name and name.replace("-", "") in FORMATS else ""
        return name if name in _NUMBER_FORMATS.get(kind, ()) else ""

    @cached_property
    def format_checker(self) -> Callable[[str], bool] | None:
        """A function that checks a string against the format, or None if there is no such check."""
        return FORMATS.get(self.format.replace("-", "")) if self.format else None


def _allows_undeclared_fields(source: object) -> bool:
    """Returns whether the schema or any nested schema allows undeclared fields."""
    if not isinstance(source, JSONSchemaProps):
        return isinstance(source, bool)  # additionalProperties may be a bool instead of a schema
    if source.x_kubernetes_preserve_unknown_fields or source.x_kubernetes_embedded_resource:
        return True
    parts = (source.items, source.additional_properties, *source.properties.values())
    return any(map(_allows_undeclared_fields, parts))


def walk_objects_and_lists(
    value: JsonTree, schema: StructuralSchema | None, path: Path | None = None
) -> Iterator[tuple[dict[str, Any] | list[Any], StructuralSchema, Path | None]]:
    """Yields every JSON object and list in the value with its schema and path, parents first. ``path`` is
    None for the root of a custom resource.
    """
    if schema is None or not isinstance(value, dict | list):
        return
    yield value, schema, path
    if isinstance(value, dict):
        for name, item in value.items():
            if isinstance(item, dict | list):
                is_field = name in schema.source.properties
                at = Path(name) if path is None else path.child(name) if is_field else path.key(name)
                yield from walk_objects_and_lists(item, schema.child(name), at)
    elif path is not None:
        for index, item in enumerate(value):
            if isinstance(item, dict | list):
                yield from walk_objects_and_lists(item, schema.items, path.index(index))


class PruningSchema(StructuralSchema):
    """A schema for pruning a converted object without applying defaults."""

    fields_with_defaults = ()

    @cached_property
    def preserves_null_value(self) -> bool:
        return self.nullable or self.has_default


class PostMergeSchema(StructuralSchema):
    """The schema for an object that server-side apply or mutating admission has produced. It keeps nulls in
    non-nullable fields that have no default, so that validation rejects them.
    """

    @cached_property
    def preserves_null_value(self) -> bool:
        return self.nullable or not self.has_default
