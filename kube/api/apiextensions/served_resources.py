"""Builds the resource table entries for a CRD, one for each served version."""

from collections.abc import Iterator
from typing import Any

from msgspec.structs import replace

from kube.api.apiextensions.columns import build_crd_table_printer
from kube.api.apiextensions.conditions import collides_with_builtin_resource, is_condition_true
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.apiextensions.published import build_crd_openapi_schema
from kube.api.json_schema.builder import SchemaBuilder
from kube.api.printers.columns import TablePrinter
from kube.api.resources import ObjectHandler, Resource, SelectableField, Subresource
from kube.api.resources.objects import StructType
from kube.api.resources.record import hash_storage_version
from kube.api.types.apiextensions_v1 import (
    CustomResourceDefinition,
    CustomResourceDefinitionVersion,
    CustomResourceSubresourceScale,
    JSONSchemaProps,
)
from kube.apimachinery.serializer import encode
from kube.apimachinery.version import version_priority

_VERBS = ("delete", "deletecollection", "get", "list", "patch", "create", "update", "watch")
"""The supported verbs, in the order in which discovery lists them."""
_TERMINATING_VERBS = ("delete", "deletecollection", "get", "list", "watch")
"""The verbs that discovery lists while the CRD is being deleted."""
_READ_WRITE = ("get", "patch", "update")


class CustomResourceStatusSubresource(Subresource, frozen=True, kw_only=True):
    """The ``status`` subresource of a custom resource. Its request bodies are complete objects."""

    own_objects: CustomObjectHandler

    @property
    def objects(self) -> ObjectHandler:
        return self.own_objects

    @property
    def type(self) -> StructType:
        return self.own_objects.type


class ServedCustomResource(Resource, frozen=True, kw_only=True):
    """The resource table entry for one version of a custom resource."""

    own_objects: CustomObjectHandler
    definition: CustomResourceDefinitionVersion
    revision: str
    """An identifier that changes whenever the CRD's UID or generation changes."""
    home_version: str
    """The CRD's storage version. Other versions are converted to and from it."""
    is_terminating: bool = False
    """Whether the CRD is being deleted."""
    is_announced: bool = True
    """Whether the resource is listed in discovery, which is the case once its CRD is established."""

    @property
    def discovery_verbs(self) -> tuple[str, ...]:
        if not self.is_announced:
            return ()
        return _TERMINATING_VERBS if self.is_terminating else self.verbs

    @property
    def objects(self) -> ObjectHandler:
        return self.own_objects

    @property
    def type(self) -> StructType:
        return self.own_objects.type

    @property
    def printer(self) -> TablePrinter:
        return build_crd_table_printer(self.definition)

    @property
    def storage_version_hash(self) -> str:
        return hash_storage_version(self.group, self.home_version, self.kind)

    @property
    def openapi_fingerprint(self) -> bytes:
        return encode((self.revision, self.gvk, self.plural, self.list_kind))

    def build_openapi_schema(self, builder: SchemaBuilder) -> dict[str, Any]:
        return build_crd_openapi_schema(self.definition, builder)

    @property
    def scale_subresource(self) -> CustomResourceSubresourceScale | None:
        parts = self.definition.subresources
        return None if parts is None else parts.scale


def is_crd_served(crd: CustomResourceDefinition) -> bool:
    """Returns whether the CRD is served. Its names must have been accepted at some point, and its storage
    keys must not collide with those of a built-in resource.
    """
    is_accepted = is_condition_true(crd, "NamesAccepted") or is_condition_true(crd, "Established")
    return is_accepted and not collides_with_builtin_resource(crd)


def get_storage_version(crd: CustomResourceDefinition) -> CustomResourceDefinitionVersion:
    return next(version for version in crd.spec.versions if version.storage)


def get_version_schema(version: CustomResourceDefinitionVersion) -> JSONSchemaProps | None:
    return None if version.schema is None else version.schema.open_api_v3_schema


def storage_resource(crd: CustomResourceDefinition) -> ServedCustomResource:
    """Returns the resource for the CRD's storage version, which need not be served."""
    return _build_resource(crd, get_storage_version(crd))


def iter_served_custom_resources(crd: CustomResourceDefinition) -> Iterator[ServedCustomResource]:
    return (_build_resource(crd, version) for version in crd.spec.versions if version.served)


def _get_served_schema(
    crd: CustomResourceDefinition, version: CustomResourceDefinitionVersion
) -> JSONSchemaProps | None:
    """A CRD from the time of v1beta1 may have ``spec.preserveUnknownFields``, which turns all pruning off."""
    schema = get_version_schema(version)
    return (
        _without_pruning(schema or JSONSchemaProps(type="object"))
        if crd.spec.preserve_unknown_fields
        else schema
    )


def _without_pruning(schema: JSONSchemaProps) -> JSONSchemaProps:
    items, values = schema.items, schema.additional_properties
    return replace(
        schema,
        x_kubernetes_preserve_unknown_fields=True,
        properties={name: _without_pruning(each) for name, each in schema.properties.items()},
        items=_without_pruning(items) if isinstance(items, JSONSchemaProps) else items,
        additional_properties=_without_pruning(values) if isinstance(values, JSONSchemaProps) else values,
    )


def _build_resource(
    crd: CustomResourceDefinition, version: CustomResourceDefinitionVersion
) -> ServedCustomResource:
    spec, names = crd.spec, crd.status.accepted_names
    schemas = {f"{spec.group}/{each.name}": _get_served_schema(crd, each) for each in spec.versions}
    objects = CustomObjectHandler(
        f"{spec.group}/{version.name}",
        names.kind,
        schemas[f"{spec.group}/{version.name}"],
        api_versions=schemas,
        schemas=schemas,
        is_converted_by_webhook=spec.conversion is not None and spec.conversion.strategy == "Webhook",
    )
    return ServedCustomResource(
        group=spec.group,
        version=version.name,
        kind=names.kind,
        plural=names.plural,
        singular=names.singular,
        list_kind=names.list_kind,
        namespaced=spec.scope == "Namespaced",
        verbs=_VERBS,
        short_names=names.short_names,
        categories=names.categories,
        subresources=tuple(_build_subresources(spec.group, objects, version)),
        selectable_fields=tuple(
            SelectableField(field.json_path.removeprefix(".")) for field in version.selectable_fields
        ),
        deprecation=_deprecation_warning(crd, version),
        field_error="field label not supported: {label}",
        generation=True,
        needs_version=True,
        storage_group=spec.group,
        storage_version=version.name,
        home_version=get_storage_version(crd).name,
        storage_prefix=f"{spec.group}/{names.plural}",
        type_reference="",
        definition=version,
        revision=f"{crd.metadata.uid}/{crd.metadata.generation}",
        own_objects=objects,
    )


def _deprecation_warning(crd: CustomResourceDefinition, version: CustomResourceDefinitionVersion) -> str:
    """Returns the deprecation warning for a version, or an empty string if it is not deprecated."""
    if not version.deprecated:
        return ""
    if version.deprecation_warning is not None:
        return version.deprecation_warning
    spec = crd.spec
    text = f"{spec.group}/{version.name} {spec.names.kind} is deprecated"
    own = version_priority(version.name)
    better = [
        other.name
        for other in spec.versions
        if other.served and not other.deprecated and version_priority(other.name) < own
    ]
    if not better:
        return text
    return f"{text}; use {spec.group}/{min(better, key=version_priority)} {spec.names.kind}"


def _build_subresources(
    group: str, objects: CustomObjectHandler, version: CustomResourceDefinitionVersion
) -> Iterator[Subresource]:
    if version.subresources is None:
        return
    if version.subresources.status is not None:
        yield CustomResourceStatusSubresource(
            name="status",
            kind=objects.kind,
            group=group,
            version=version.name,
            verbs=_READ_WRITE,
            own_objects=objects,
        )
    if version.subresources.scale is not None:
        yield Subresource(
            name="scale",
            kind="Scale",
            group="autoscaling",
            version="v1",
            verbs=_READ_WRITE,
            module="kube.api.types.autoscaling_v1",
        )
