"""Converts a request's objects to the API versions that webhooks and policies expect.

Admission operates on the storage version. A webhook sees the version named in its rules, and its changes are
converted back.
"""

from collections.abc import Sequence
from functools import cached_property, partial
from typing import Any

from msgspec import Raw, json

from kube.api.resources import ObjectHandler, Resource
from kube.api.types.admission_v1 import AdmissionRequest
from kube.apimachinery.serializer import IGNORE, STRICT, DecodeError, encode, strict_decoding_message
from kube.apiserver.admission.attributes import (
    AdmissionAttributes,
    build_admission_request,
    request_body_resource,
    to_raw_json,
)
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.authorization.interface import Authorizer
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.store import find_store
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.concurrency.offload import offload
lazy from kube.apiserver.admission.authorization import build_authorizer_cel_variables


class EquivalentConverter:
    """Converts objects between equivalent resources, which are API versions that serve the same stored objects."""

    def __init__(self, registry: Registry, authorizer: Authorizer) -> None:
        self._authorizer = authorizer
        self._registry = registry
        self._equivalents: dict[tuple[str, str, str], tuple[Resource, ...]] = {}
        self._revision = -1

    def equivalent_resources(self, resource: Resource) -> Sequence[Resource]:
        """Returns the other resources that share this resource's storage."""
        if self._revision != self._registry.revision:
            self._equivalents.clear()
            self._revision = self._registry.revision
        found = self._equivalents.get(resource.gvr)
        if found is None:
            found = tuple(
                api_resource
                for api_resource in self._registry.table
                if api_resource.stored
                and api_resource.prefix() == resource.prefix()
                and api_resource.gvr != resource.gvr
            )
            self._equivalents[resource.gvr] = found
        return found

    async def convert_request(
        self, ctx: AdmissionContext, attributes: AdmissionAttributes, resource: Resource
    ) -> VersionedAdmissionRequest:
        """Converts the request to the API version of ``resource``. Raises ApiError if a conversion webhook fails."""
        new, old = ctx.object, ctx.old_object
        if request_body_resource(resource, attributes.subresource) is resource:
            new, old = (
                await self._convert_to_api_version(new, resource),
                await self._convert_to_api_version(old, resource),
            )
        return VersionedAdmissionRequest(ctx, attributes, resource, (new, old), self._authorizer)

    async def _convert_to_api_version(self, obj: Any, resource: Resource) -> Any:
        if obj is None or (obj.api_version == resource.api_version and obj.kind == resource.kind):
            return obj
        if resource.objects.is_converted_by_webhook:
            storage: Any = find_store(self._registry, resource).storage  # a VersionConvertingStorage
            return await storage.converted(obj)
        return resource.objects.convert_to_handler_version(obj)

    async def decode_mutated_object(
        self, versioned: VersionedAdmissionRequest, data: bytes, *, strict: bool = False
    ) -> Any:
        """Decodes an object mutated by a webhook or policy, applies defaults and converts it to the storage
        version.

        Raises DecodeError if the data is invalid. With `strict`, unknown fields are also an error.
        """
        resource = versioned.row
        body = request_body_resource(resource, versioned.attributes.subresource)
        obj = await offload(partial(_decode_with_defaults, body.objects, data, STRICT if strict else IGNORE))
        if body is not resource:
            return obj
        return await self._convert_to_api_version(
            obj, self._registry.find_handlers(versioned.attributes.resource).resource
        )


def _decode_with_defaults(objects: ObjectHandler, data: bytes, mode: str) -> Any:
    """Decodes an object and applies its defaults. Raises DecodeError."""
    charge_loop_work_budget(2 * len(data))
    decoded = objects.decode_strict(data, mode)
    if decoded.problems:
        raise DecodeError(strict_decoding_message(decoded.problems))
    obj, zero = decoded.object, objects.zero
    if (obj.api_version, obj.kind) != (zero.api_version, zero.kind):
        given, wanted = (f"({each.api_version.rpartition('/')[2]}.{each.kind})" for each in (obj, zero))
        raise DecodeError(f"converting {given} to {wanted}: unknown conversion")
    return objects.apply_defaults_after_merge(obj)


class VersionedAdmissionRequest:
    """An admission request converted to one API version. Its encoded forms are computed lazily."""

    def __init__(
        self,
        ctx: AdmissionContext,
        attributes: AdmissionAttributes,
        resource: Resource,
        objects: tuple[Any, Any],
        authorizer: Authorizer,
    ) -> None:
        """`objects` is the pair (new object, old object)."""
        self.attributes = attributes
        self.row = resource
        self.object, self.old_object = objects
        self._authorizer = authorizer
        self._ctx = ctx

    @cached_property
    def admission_request(self) -> AdmissionRequest:
        """The AdmissionRequest without its `object` and `oldObject` fields."""
        return build_admission_request(self._ctx, self.attributes, self.row)

    @cached_property
    def encoded_object(self) -> Raw:
        return to_raw_json(self.object)

    @cached_property
    def encoded_old_object(self) -> Raw:
        return to_raw_json(self.old_object)

    @cached_property
    def cel_variables(self) -> dict[str, Any]:
        """The CEL variables that depend only on the request."""
        # Imported lazily because most webhooks have no CEL expressions.
        return build_authorizer_cel_variables(self._authorizer, self._ctx.user, self.attributes) | {
            "object": json.decode(self.encoded_object),
            "oldObject": json.decode(self.encoded_old_object),
            "request": json.decode(encode(self.admission_request)),
        }
