"""Builds the strategic merge patch schemas of API types from ``fields.tsv``.

Source of the semantics: the ``patchStrategy`` and ``patchMergeKey`` tags, and
``LookupPatchMetadataForStruct`` of k8s.io/apimachinery/pkg/util/strategicpatch.
"""

from functools import cache, cached_property

from kube.api.schema import GoType, SchemaField, fields_of, has_type_meta
from kube.apimachinery.patch.errors import UnknownFieldError
from kube.apimachinery.patch.strategic import UNTYPED, PatchSchema

_TYPE_META = ("kind", "apiVersion")


class GoStructPatchSchema:
    """The patch schema of a Go struct that is listed in ``fields.tsv``. Implements ``strategic.PatchSchema``."""

    def __init__(self, package: str, name: str) -> None:
        self._package = package
        self._name = name

    @cached_property
    def fields(self) -> dict[str, SchemaField]:
        """The struct's fields by JSON name. They are loaded lazily, because types can be recursive."""
        return {field.json: field for field in fields_of(self._package, self._name)}

    def _lookup_field(self, json_name: str) -> SchemaField | None:
        """Returns the field, or None for kind and apiVersion. Raises UnknownFieldError."""
        field = self.fields.get(json_name)
        if field is None and not (json_name in _TYPE_META and has_type_meta(self._package, self._name)):
            raise UnknownFieldError(f"{self._package.rpartition('/')[2]}.{self._name}", json_name)
        return field

    def field_schema(self, json_name: str) -> PatchSchema:
        field = self._lookup_field(json_name)
        return UNTYPED if field is None else _schema_for_go_type(field.type)

    def patch_strategies(self, json_name: str) -> tuple[str, ...]:
        field = self._lookup_field(json_name)
        return tuple(field.patch_strategy.split(",")) if field is not None and field.patch_strategy else ()

    def merge_key(self, json_name: str) -> str:
        field = self._lookup_field(json_name)
        return "" if field is None else field.merge_key


class MapPatchSchema:
    """The patch schema of a map whose values are all structs of one type. Implements ``strategic.PatchSchema``."""

    def __init__(self, item: PatchSchema) -> None:
        self._item = item

    def field_schema(self, json_name: str) -> PatchSchema:  # noqa: ARG002  # required by the protocol
        return self._item

    def patch_strategies(self, json_name: str) -> tuple[str, ...]:  # noqa: ARG002  # required by the protocol
        return ()

    def merge_key(self, json_name: str) -> str:  # noqa: ARG002  # required by the protocol
        return ""


@cache
def _get_struct_patch_schema(package: str, name: str) -> GoStructPatchSchema:
    return GoStructPatchSchema(package, name)


def _schema_for_go_type(go_type: GoType) -> PatchSchema:
    """Returns the patch schema for a Go type, or for its elements if it is a list."""
    if not go_type.is_struct:
        return UNTYPED
    struct = _get_struct_patch_schema(go_type.package, go_type.name)
    return MapPatchSchema(struct) if "map" in go_type.wrappers else struct


def go_package_and_type_name(cls: type) -> tuple[str, str]:
    """Returns the Go package and type name of a generated Struct, such as ``("apps/v1", "Deployment")``. The
    pair identifies the type in ``fields.tsv``.
    """
    module = cls.__module__.rpartition(".")[2]
    if module == "v1":
        return "meta/v1", cls.__name__
    group, _, version = module.rpartition("_")
    return f"{group}/{version}", cls.__name__


def patch_schema(cls: type) -> PatchSchema:
    return _get_struct_patch_schema(*go_package_and_type_name(cls))
