"""A request as admission rules and webhooks see it (k8s.io/apiserver/pkg/admission, Attributes)."""

from typing import Any, Final

from msgspec import Raw, Struct
from msgspec.structs import replace

from kube.api.resources import Resource, Subresource
from kube.api.types.admission_v1 import AdmissionRequest
from kube.apimachinery.meta import v1 as meta_v1
from kube.apimachinery.meta.struct import NULL_RAW
from kube.apimachinery.serializer import encode
from kube.apiserver.admission.context import AdmissionContext, Operation

_NAMESPACES: Final = ("", "namespaces")
_META_API_VERSION: Final = "meta.k8s.io/v1"
_DRY_RUN_ALL: Final = ("All",)

GVK = tuple[str, str, str]


class AdmissionAttributes(Struct, frozen=True):
    operation: Operation
    resource: Resource
    """The resource, in the version that was requested."""
    subresource: str
    namespace: str
    """The namespace of the object. For a Namespace, this is its own name."""
    name: str
    """The object's name, which is empty if the server will generate it."""

    @property
    def kind(self) -> GVK:
        return request_gvk(self.resource, self.subresource)


def build_attributes(ctx: AdmissionContext) -> AdmissionAttributes:
    resource = ctx.resource
    name = ctx.name
    if not name and ctx.operation == "CREATE":
        name = ctx.object.metadata.name
    is_namespace = (resource.group, resource.plural) == _NAMESPACES
    return AdmissionAttributes(
        operation=ctx.operation,
        resource=resource,
        subresource=ctx.subresource,
        namespace=name if is_namespace else ctx.namespace,
        name=name,
    )


def request_body_resource(resource: Resource, subresource: str) -> Resource | Subresource:
    """Returns the resource or subresource that defines the kind of the request body."""
    api_resource = resource.subresource(subresource) if subresource else None
    return resource if api_resource is None or api_resource.kind == resource.kind else api_resource


def request_gvk(resource: Resource, subresource: str) -> GVK:
    body = request_body_resource(resource, subresource)
    return body.group, body.version, body.kind


def build_admission_request(
    ctx: AdmissionContext, attributes: AdmissionAttributes, resource: Resource
) -> AdmissionRequest:
    """Builds the AdmissionRequest for webhooks and CEL, without `object` and `oldObject`. `resource` is the
    resource, in the API version that matched the admission rules.
    """
    return AdmissionRequest(
        kind=_to_meta_gvk(request_gvk(resource, attributes.subresource)),
        resource=_to_meta_gvr(resource),
        sub_resource=attributes.subresource,
        request_kind=_to_meta_gvk(attributes.kind),
        request_resource=_to_meta_gvr(attributes.resource),
        request_sub_resource=attributes.subresource,
        name=attributes.name,
        namespace=attributes.namespace,
        operation=attributes.operation,
        user_info=ctx.user,
        dry_run=ctx.dry_run,
        options=to_raw_json(build_request_options(ctx)),
    )


def _to_meta_gvk(gvk: GVK) -> meta_v1.GroupVersionKind:
    group, version, kind = gvk
    return meta_v1.GroupVersionKind(group=group, version=version, kind=kind)


def _to_meta_gvr(resource: Resource) -> meta_v1.GroupVersionResource:
    return meta_v1.GroupVersionResource(
        group=resource.group, version=resource.version, resource=resource.plural
    )


def to_raw_json(obj: Any) -> Raw:
    """Encodes an object, or None, as raw JSON."""
    return NULL_RAW if obj is None else Raw(encode(obj))


def build_request_options(ctx: AdmissionContext) -> Any:
    """Returns the request's options as upstream passes them to admission. A patch gets UpdateOptions."""
    asked = ctx.options
    if ctx.operation == "CONNECT":
        return None
    if ctx.operation == "DELETE":
        return replace(
            asked.delete or meta_v1.DeleteOptions(),
            kind="DeleteOptions",
            api_version=_META_API_VERSION,
            dry_run=_DRY_RUN_ALL if ctx.dry_run else (),
            ignore_store_read_error_with_cluster_breaking_potential=None,
        )
    options, kind = (
        (meta_v1.CreateOptions, "CreateOptions")
        if ctx.operation == "CREATE"
        else (meta_v1.UpdateOptions, "UpdateOptions")
    )
    return options(
        kind=kind,
        api_version=_META_API_VERSION,
        dry_run=_DRY_RUN_ALL if ctx.dry_run else (),
        field_manager=asked.field_manager,
        field_validation=asked.field_validation,
    )
