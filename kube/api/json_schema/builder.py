"""Builds OpenAPI v2 or v3 schemas for API types.

In v3, a ``$ref`` with sibling keys is wrapped in ``allOf``, and schemas include defaults and enums. In v2,
sibling keys stay next to the ``$ref``, and there are no defaults.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final

import msgspec

from kube.api import schema
from kube.api.descriptions import OpenAPITypeDescriptions, TypeDescription
from kube.api.json_schema.facts import ALSO_REQUIRED, ATOMIC, NOT_REQUIRED, UNIONS
from kube.api.json_schema.names import META, definition_name
from kube.api.schema import GoType, SchemaField

Schema = dict[str, Any]
TypeKey = tuple[str, str]
"""Package and type name, ``("core/v1", "Pod")``."""

QUANTITY: Final = "io.k8s.apimachinery.pkg.api.resource.Quantity"
INT_OR_STRING: Final = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"
RAW_EXTENSION: Final = "io.k8s.apimachinery.pkg.runtime.RawExtension"
FIELDS_V1: Final = f"{META}.FieldsV1"
PATCH: Final = f"{META}.Patch"
VERSION_INFO: Final = "io.k8s.apimachinery.pkg.version.Info"
_JSON: Final = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON"

_SCALARS: Final[Mapping[str, Schema]] = frozendict(
    {
        "string": {"type": "string"},
        "bool": {"type": "boolean"},
        "int": {"type": "integer", "format": "int32"},
        "int32": {"type": "integer", "format": "int32"},
        "int64": {"type": "integer", "format": "int64"},
        "float64": {"type": "number", "format": "double"},
        "byte": {"type": "string", "format": "byte"},
        "Duration": {"type": "string"},
        "interface": {},
    }
)
_GO_ZERO_VALUES: Final[Mapping[str, Any]] = frozendict(
    {
        "string": "",
        "bool": False,
        "int": 0,
        "int32": 0,
        "int64": 0,
        "float64": 0,
    }
)
_DEFINITIONS_BY_TYPE_NAME: Final[Mapping[str, str]] = frozendict(
    {
        "Quantity": QUANTITY,
        "IntOrString": INT_OR_STRING,
        "Time": f"{META}.Time",
        "MicroTime": f"{META}.MicroTime",
    }
)
_RAW_JSON_DEFINITIONS: Final[Mapping[str, str]] = frozendict(
    {
        "RawExtension": RAW_EXTENSION,
        "FieldsV1": FIELDS_V1,
        "JSON": _JSON,
    }
)
"""Maps Go types with a custom JSON encoding to the names of their OpenAPI definitions."""

_ANY_VALUE_DEFINITIONS: Final = (
    _JSON,
    *(f"{_JSON}SchemaPropsOr{other}" for other in ("Array", "Bool", "StringArray")),
)
_CUSTOM_ENCODING_SCHEMAS: Final[Mapping[str, Schema]] = frozendict(
    {
        QUANTITY: {"oneOf": [{"type": "string"}, {"type": "number"}]},
        INT_OR_STRING: {"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]},
        f"{META}.Time": {"type": "string", "format": "date-time"},
        f"{META}.MicroTime": {"type": "string", "format": "date-time"},
        RAW_EXTENSION: {"type": "object"},
        FIELDS_V1: {"type": "object"},
        PATCH: {"type": "object"},
        **{name: {} for name in _ANY_VALUE_DEFINITIONS},
    }
)
_CUSTOM_ENCODING_SCHEMAS_V2: Final[Mapping[str, Schema]] = frozendict(
    {
        QUANTITY: {"type": "string"},
        INT_OR_STRING: {"type": "string", "format": "int-or-string"},
    }
)
"""Overrides for OpenAPI v2, which has no ``oneOf``."""

_ALWAYS_ENCODED: Final = frozenset(("scalar-always", "slice-always", "map-always", "pointer-or-null"))
_ZERO_DEFAULTS: Final = frozenset(("scalar-always",))


def _build_version_info_schema() -> Schema:
    required = ("major", "minor", "gitVersion", "gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform")  # fmt: skip
    optional = ("emulationMajor", "emulationMinor", "minCompatibilityMajor", "minCompatibilityMinor")
    properties = {name: {"type": "string"} for name in sorted((*required, *optional))}
    return {"type": "object", "required": list(required), "properties": properties}


API_CONVENTIONS_URL: Final = (
    "https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"
)


class SchemaBuilder:
    """Builds OpenAPI definitions, including every definition that they reference.

    ``group_versions`` are the served group versions. The definitions of some meta/v1 types list all of them
    in ``x-kubernetes-group-version-kind``.
    """

    def __init__(
        self,
        *,
        v3: bool,
        texts: OpenAPITypeDescriptions,
        group_versions: Iterable[tuple[str, str]] = (),
        omitted: Collection[str] = (),
        has_enums: bool = True,
    ) -> None:
        """``omitted`` are the fields that don't exist in the server's Kubernetes version."""
        self._omitted = omitted
        self._has_enums = has_enums
        self.v3 = v3
        self._texts = texts
        self._root = "#/components/schemas/" if v3 else "#/definitions/"
        self._group_versions = tuple(group_versions)
        self._pending: list[TypeKey | str] = []
        self._seen: set[TypeKey | str] = set()
        self._custom: dict[str, Schema] = {}

    def build_ref_and_register(self, key: TypeKey | str) -> Schema:
        """Returns a ``$ref`` to a type, and adds the type to the document's definitions. ``key`` is a Go
        (package, name) pair, or the definition name of a type with a custom encoding, such as Quantity.
        """
        if key not in self._seen:
            self._seen.add(key)
            self._pending.append(key)
        name = key if isinstance(key, str) else definition_name(*key)
        return {"$ref": self._root + name}

    def add_prebuilt_definition(self, name: str, body: Schema) -> Schema:
        """Adds a prebuilt definition, such as a custom resource's schema, and returns a ``$ref`` to it."""
        self._custom[name] = body
        self._seen.add(name)
        return {"$ref": self._root + name}

    def definitions(self) -> dict[str, Schema]:
        """Returns all directly or indirectly referenced schema definitions, keyed by name."""
        found = dict(self._custom)
        while self._pending:
            key = self._pending.pop()
            if isinstance(key, str):
                if key not in self._custom:
                    found[key] = self._build_hardcoded_definition(key)
            else:
                found[definition_name(*key)] = self._build_definition(*key)
        return dict(sorted(found.items()))

    def object_meta_schema(self) -> Schema:
        """Returns the schema for the ``metadata`` property of a custom resource."""
        return self._metadata_schema("ObjectMeta", "Standard object's metadata", "metadata")

    def build_list_meta_schema(self) -> Schema:
        """Returns the schema for the ``metadata`` property of a custom resource list."""
        return self._metadata_schema("ListMeta", "Standard list metadata", "types-kinds")

    def _metadata_schema(self, kind: str, text: str, section: str) -> Schema:
        described = f"{text}. More info: {API_CONVENTIONS_URL}#{section}"
        return self._wrap_ref_in_all_of(
            {**self.build_ref_and_register(("meta/v1", kind)), "description": described}
        )

    def build_type_meta_properties(self) -> dict[str, Schema]:
        texts = self._texts.for_type(f"{META}.Status")
        return {
            name: _add_description({"type": "string"}, texts.get_property_description(name))
            for name in ("apiVersion", "kind")
        }

    def _build_hardcoded_definition(self, name: str) -> Schema:
        if name == VERSION_INFO:
            body = _build_version_info_schema()
        else:
            body = dict(
                _CUSTOM_ENCODING_SCHEMAS[name]
                if self.v3
                else _CUSTOM_ENCODING_SCHEMAS_V2.get(name, _CUSTOM_ENCODING_SCHEMAS[name])
            )
        return _add_description(body, self._texts.for_type(name).description)

    def _build_definition(self, package: str, name: str) -> Schema:
        key = f"{package}.{name}"
        full = definition_name(package, name)
        if full in _CUSTOM_ENCODING_SCHEMAS:
            return self._build_hardcoded_definition(full)
        texts = self._texts.for_type(full)
        has_type_meta = schema.has_type_meta(package, name)
        properties = self.build_type_meta_properties() if has_type_meta else {}
        fields = [
            each for each in schema.fields_of(package, name) if f"{key}.{each.json}" not in self._omitted
        ]
        properties |= {field.json: self._property_schema(field, texts) for field in fields}
        body: Schema = _add_description({"type": "object"}, texts.description)
        if required := sorted(required_field_names(key, fields)):
            body["required"] = required
        if properties:
            body["properties"] = dict(sorted(properties.items()))
        if has_type_meta and (kinds := self._group_version_kinds(package, name)):
            body["x-kubernetes-group-version-kind"] = kinds
        if key in ATOMIC:
            body["x-kubernetes-map-type"] = "atomic"
        if key in UNIONS:
            body["x-kubernetes-unions"] = [_build_x_kubernetes_union(*UNIONS[key])]
        return body

    def _group_version_kinds(self, package: str, name: str) -> list[dict[str, str]]:
        folder, _, version = package.partition("/")
        if folder != "meta":
            return [{"group": schema.GROUPS[folder], "kind": name, "version": version}]
        if name in ("DeleteOptions", "WatchEvent"):
            return [{"group": g, "kind": name, "version": v} for g, v in sorted(self._group_versions)]
        return [{"group": "", "kind": name, "version": "v1"}]

    def _property_schema(self, field: SchemaField, texts: TypeDescription) -> Schema:
        body = self._schema_for_go_type(field, field.type, field.type.wrappers)
        body |= _build_x_kubernetes_extensions(field)
        if self.v3:
            body |= _field_default(field, body)
        return self._wrap_ref_in_all_of(_add_description(body, texts.get_property_description(field.json)))

    def _schema_for_go_type(self, field: SchemaField, kind: GoType, wrappers: tuple[str, ...]) -> Schema:
        """Returns the schema of a Go type, processing its pointer, slice and map wrappers from the outside in."""
        if not wrappers:
            return self._schema_for_named_type(field, kind)
        outer, rest = wrappers[0], wrappers[1:]
        if outer == "*":
            return self._schema_for_go_type(field, kind, rest)
        if outer == "[]" and kind.name == "byte" and not rest:
            return dict(_SCALARS["byte"])
        inner = self._build_collection_item_schema(
            self._schema_for_go_type(field, kind, rest), kind, rest, is_list=outer == "[]"
        )
        if outer == "[]":
            return {"type": "array", "items": inner}
        return {"type": "object", "additionalProperties": inner}

    def _build_collection_item_schema(
        self, inner: Schema, kind: GoType, rest: tuple[str, ...], *, is_list: bool
    ) -> Schema:
        if self.v3 and not rest:
            inner |= _default_from_go_zero_value(kind, inner)
        return self._wrap_ref_in_all_of(inner) if is_list or kind.is_struct else inner

    def _schema_for_named_type(self, field: SchemaField, kind: GoType) -> Schema:
        if kind.is_struct:
            return self.build_ref_and_register((kind.package, kind.name))
        if kind.name in _DEFINITIONS_BY_TYPE_NAME:
            return self.build_ref_and_register(_DEFINITIONS_BY_TYPE_NAME[kind.name])
        if kind.name == "Raw":
            return self.build_ref_and_register(
                _RAW_JSON_DEFINITIONS[field.go_type.rpartition(".")[2].strip("*[]")]
            )
        body = dict(_SCALARS[kind.name])
        if self.v3 and field.enum and self._has_enums:
            body["enum"] = sorted(field.enum)
        return body

    def _wrap_ref_in_all_of(self, body: Schema) -> Schema:
        """Wraps a ``$ref`` that has sibling keys in ``allOf``, as OpenAPI v3 requires."""
        if not self.v3 or "$ref" not in body or len(body) == 1:
            return body
        return {"allOf": [{"$ref": body.pop("$ref")}], **body}


def _add_description(body: Schema, text: str) -> Schema:
    if text:
        body["description"] = text
    return body


def required_field_names(key: str, fields: Iterable[SchemaField]) -> set[str]:
    names = {field.json for field in fields if field.presence in _ALWAYS_ENCODED}
    names |= set(ALSO_REQUIRED.get(key, "").split())
    return names - set(NOT_REQUIRED.get(key, "").split())


def _build_x_kubernetes_union(discriminator: str, members: Mapping[str, str]) -> Schema:
    union: Schema = {"fields-to-discriminateBy": dict(members)}
    return {"discriminator": discriminator, **union} if discriminator else union


def _build_x_kubernetes_extensions(field: SchemaField) -> Schema:
    found: Schema = {}
    if field.list_type:
        found["x-kubernetes-list-type"] = field.list_type
    if field.list_keys:
        found["x-kubernetes-list-map-keys"] = list(field.list_keys)
    if field.map_type:
        found["x-kubernetes-map-type"] = field.map_type
    if field.patch_strategy:
        found["x-kubernetes-patch-strategy"] = field.patch_strategy
    if field.merge_key:
        found["x-kubernetes-patch-merge-key"] = field.merge_key
    return found


def _default_from_go_zero_value(kind: GoType, body: Schema) -> Schema:
    """Returns ``{"default": <the Go zero value>}`` for a type. Returns an empty dict for enums and for
    structs with required fields.
    """
    if kind.is_struct:
        fields = schema.fields_of(kind.package, kind.name)
        return {} if required_field_names(f"{kind.package}.{kind.name}", fields) else {"default": {}}
    return (
        {"default": _GO_ZERO_VALUES[kind.name]} if kind.name in _GO_ZERO_VALUES and "enum" not in body else {}
    )


def _field_default(field: SchemaField, body: Schema) -> Schema:
    """Returns the ``default`` keyword for a field's schema, or ``{}`` if there is none."""
    if field.default and not field.default.startswith("ref("):
        return {"default": msgspec.json.decode(field.default)}
    if field.type.wrappers or not (field.type.is_struct or field.presence in _ZERO_DEFAULTS):
        return {}
    # Go always serializes this field, so its zero value is the default.
    return _default_from_go_zero_value(field.type, body)
