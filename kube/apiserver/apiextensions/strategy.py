# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""Prepares and validates custom resources before they are stored.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresource (strategy.go, status_strategy.go).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.correlation import OldNewValuePair
from kube.api.apiextensions.custom_object import (
    CustomObject,
    non_metadata_fields,
    to_json_without_managed_fields,
    with_body,
)
from kube.api.apiextensions.embedded import find_embedded_resource_errors
from kube.api.apiextensions.list_types import validate_list_uniqueness
from kube.api.apiextensions.objects import CustomObjectHandler
from kube.api.apiextensions.scale_fields import find_scale_field_errors
from kube.api.apiextensions.schema import StructuralSchema
from kube.api.apiextensions.served_resources import ServedCustomResource
from kube.api.apiextensions.validation import SchemaErrors, validate
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery.errors import forbidden
from kube.apimachinery.field import FieldError, FieldErrorType, Path
from kube.apimachinery.gofmt import quote
from kube.apimachinery.json.text import JsonTree
from kube.apimachinery.names import check_label_key, name_is_dns_subdomain
from kube.apimachinery.serializer import is_json_equal
from kube.apiserver.registry.context import RequestContext, Undo
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy, with_generation
lazy from kube.api.apiextensions.rule_evaluation import RuleValidator

_ERROR_TYPES_BLOCKING_CEL: Final = frozenset(
    (
        FieldErrorType.NOT_SUPPORTED,
        FieldErrorType.REQUIRED,
        FieldErrorType.TOO_LONG,
        FieldErrorType.TOO_MANY,
        FieldErrorType.TYPE_INVALID,
    )
)
_CEL_RULES_SKIPPED_ERROR: Final = FieldError(
    FieldErrorType.INVALID,
    "<nil>",
    None,
    "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation",
)
_STANDARD_FINALIZERS: Final = ("kubernetes", "orphan", "foregroundDeletion")


def _with_status_from(obj: CustomObject, other: CustomObject | None) -> CustomObject:
    """Returns ``obj`` with the status of ``other``, or without a status if ``other`` has no status."""
    body, source = non_metadata_fields(obj), {} if other is None else non_metadata_fields(other)
    if "status" in source:
        body["status"] = source["status"]
    elif "status" not in body:
        return obj
    else:
        del body["status"]
    return with_body(obj, body)


def _validate_uniqueness_ratcheting(
    new: JsonTree, old: JsonTree, schema: StructuralSchema
) -> list[FieldError]:
    """Returns errors for duplicates in lists that must be unique. Duplicates are tolerated if the old object
    already had some (validation ratcheting).
    """
    found = list(validate_list_uniqueness(new, schema))
    return [] if found and any(validate_list_uniqueness(old, schema)) else found


class CustomResourceStrategy(RegistryStrategy):
    is_terminating = False
    """Whether the CRD is being deleted, in which case new objects are rejected."""

    async def begin_create_or_update(self, ctx: RequestContext, new: Any, old: Any, undo: Undo) -> Any:
        if old is None and self.is_terminating:
            why = "create not allowed while custom resource definition is terminating"
            raise forbidden(self.resource.group_resource, new.metadata.name, why)
        return new

    def prepare_for_create(self, ctx: RequestContext, obj: Any) -> Any:
        return with_generation(_with_status_from(obj, None) if self._status_is_reset else obj, 1)

    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        if self._status_is_reset:
            new = _with_status_from(new, old)
        if not is_json_equal(non_metadata_fields(new), non_metadata_fields(old)):
            return with_generation(new, old.metadata.generation + 1)
        return new

    @property
    def objects(self) -> CustomObjectHandler:
        """The schema and codec for custom resources in this strategy's API version."""
        objects = self.resource.objects
        assert isinstance(objects, CustomObjectHandler)
        return objects

    @cached_property
    def rule_validator(self) -> RuleValidator | None:
        """The validator for the CRD's CEL rules, or None if there are no rules."""
        source = self.objects.source
        return None if source is None else RuleValidator.from_schema(source)

    def validate(self, ctx: RequestContext, obj: Any) -> list[FieldError]:
        schema, tree = self.objects.schema, to_json_without_managed_fields(obj)
        field, errors = Field(), SchemaErrors()
        validate_object_meta(
            obj.metadata, self.resource.namespaced, name_is_dns_subdomain, field, any_finalizer=True
        )
        validate(tree, schema, "", errors)
        found = [
            *field.errors,
            *errors.values(),
            *self.validate_scale_fields(tree),
            *self.validate_embedded_resources(tree),
            *validate_list_uniqueness(tree, schema),
        ]
        return found + self.evaluate_cel_rules(ctx, tree, None, found)

    def validate_update(self, ctx: RequestContext, new: Any, old: Any) -> list[FieldError]:
        schema, tree, before = (
            self.objects.schema,
            to_json_without_managed_fields(new),
            to_json_without_managed_fields(old),
        )
        field, errors = Field(), SchemaErrors()
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
        validate(tree, schema, "", errors, OldNewValuePair(tree, before, schema))
        repeated = _validate_uniqueness_ratcheting(tree, before, schema)
        found = [
            *field.errors,
            *errors.values(),
            *self.validate_scale_fields(tree),
            *self.validate_embedded_resources(tree),
            *repeated,
        ]
        return found + self.evaluate_cel_rules(ctx, tree, before, found)

    def validate_scale_fields(
        self, tree: Mapping[str, JsonTree], *, with_spec: bool = True
    ) -> Iterable[FieldError]:
        resource = self.resource
        assert isinstance(resource, ServedCustomResource)
        return (
            ()
            if resource.scale_subresource is None
            else find_scale_field_errors(tree, resource.scale_subresource, with_spec=with_spec)
        )

    def validate_embedded_resources(self, tree: JsonTree) -> Iterable[FieldError]:
        return (
            find_embedded_resource_errors(tree, self.objects.schema)
            if self.objects.has_embedded_resources
            else ()
        )

    def evaluate_cel_rules(
        self, ctx: RequestContext, new: JsonTree, old: JsonTree | None, errors: Iterable[FieldError]
    ) -> list[FieldError]:
        """Evaluates the CEL rules. They are skipped if ``errors`` already contains a blocking error."""
        if self.rule_validator is None:
            return []
        if any(error.type in _ERROR_TYPES_BLOCKING_CEL for error in errors):
            return [_CEL_RULES_SKIPPED_ERROR]
        field = Field(features=ctx.features)
        self.rule_validator.validate(new, old, field)
        ctx.warn(*field.warnings)  # a CEL rule violated by an unchanged field gives only a warning
        return field.errors

    def warnings_on_create(self, ctx: RequestContext, obj: Any) -> Sequence[str]:
        return list(_finalizer_warnings(obj.metadata.finalizers))

    def warnings_on_update(self, ctx: RequestContext, new: Any, old: Any) -> Sequence[str]:
        return list(_finalizer_warnings(set(new.metadata.finalizers) - set(old.metadata.finalizers)))


class CustomStatusStrategy(StatusStrategy):
    def prepare_for_update(self, ctx: RequestContext, new: Any, old: Any) -> Any:
        """Keeps everything from the old object except status and managedFields."""
        metadata = replace(old.metadata, managed_fields=new.metadata.managed_fields)
        return replace(_with_status_from(old, new), metadata=metadata)

    def validate_update(self, ctx: RequestContext, new: Any, old: Any) -> list[FieldError]:
        parent = self.parent
        assert isinstance(parent, CustomResourceStrategy)
        schema, tree, before = (
            parent.objects.schema,
            to_json_without_managed_fields(new),
            to_json_without_managed_fields(old),
        )
        field, errors = Field(), SchemaErrors("status")
        validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
        part = schema.child("status")
        if part is not None and "status" in tree:
            correlation = OldNewValuePair(tree["status"], before.get("status"), part)
            validate(tree["status"], part, "", errors, correlation)
        found = [
            *field.errors,
            *errors.values(),
            *parent.validate_scale_fields(tree, with_spec=False),
            *_validate_uniqueness_ratcheting(tree, before, schema),
        ]
        return found + parent.evaluate_cel_rules(ctx, tree, before, found)


def _finalizer_warnings(finalizers: Iterable[str]) -> Iterator[str]:
    for name in sorted(finalizers):
        at = f"{Path('metadata').child('finalizers')}: {quote(name)}"
        yield from (f"{at}: {complaint}" for complaint in check_label_key(name))
        if "/" not in name and name not in _STANDARD_FINALIZERS:
            path = " including a path (/)" if "." in name else ""
            yield f"{at}: prefer a domain-qualified finalizer name{path} to avoid accidental conflicts with other finalizer writers"
