"""The ``scale`` subresource of custom resources. The CRD specifies the paths of the replica fields.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresource/etcd.go.
"""

from collections.abc import Mapping
from typing import Any, Final

from kube.api.apiextensions.custom_object import non_metadata_fields, with_body
from kube.api.apiextensions.scale_fields import read_scale_field
from kube.api.apiextensions.served_resources import ServedCustomResource
from kube.api.types.apiextensions_v1 import CustomResourceDefinition, CustomResourceSubresourceScale
from kube.api.types.autoscaling_v1 import Scale, ScaleSpec, ScaleStatus
from kube.apimachinery.errors import bad_request, internal_error
from kube.apimachinery.gofmt import quote
from kube.apimachinery.managedfields.fieldsets import Path
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.subresources import ScaleRest, build_scale_metadata

_UNSET_REPLICAS: Final = -(2**31)
"""A placeholder for the Scale's replica count if the custom object has no replicas field. Patches and
admission see this value, as they do upstream.
"""


def _get_scale_paths(ctx: RequestContext) -> CustomResourceSubresourceScale:
    """Returns the scale field paths of the requested CRD version."""
    resource = ctx.resource
    assert isinstance(resource, ServedCustomResource)
    assert resource.scale_subresource is not None
    return resource.scale_subresource


class CustomScaleRest(ScaleRest):
    def __init__(self, store: RegistryStore, crd: CustomResourceDefinition) -> None:
        super().__init__(store)
        # A manager may own the replica count in any version, even one that is no longer served.
        self._replicas_paths: dict[str, Path] = {}
        for version in crd.spec.versions:
            if version.subresources and version.subresources.scale:
                path = tuple(f"f:{step}" for step in _split_replicas_path(version.subresources.scale))
                self._replicas_paths[f"{crd.spec.group}/{version.name}"] = path

    async def get(self, ctx: RequestContext) -> ObjectResult:
        found = await super().get(ctx)
        if found.object.spec.replicas == _UNSET_REPLICAS:
            path = quote(_get_scale_paths(ctx).spec_replicas_path)
            raise internal_error(f"the spec replicas field {path} does not exist")
        return found

    def get_scale(self, ctx: RequestContext, obj: Any) -> Scale:
        paths, body = _get_scale_paths(ctx), non_metadata_fields(obj)
        return Scale(
            metadata=build_scale_metadata(obj.metadata),
            spec=ScaleSpec(replicas=read_scale_field(body, paths.spec_replicas_path, _UNSET_REPLICAS)),
            status=ScaleStatus(
                replicas=read_scale_field(body, paths.status_replicas_path, 0),
                selector=read_scale_field(body, paths.label_selector_path, ""),
            ),
        )

    def with_replicas(self, ctx: RequestContext, obj: Any, replicas: int) -> Any:
        return with_body(
            obj,
            _set_nested_value(
                non_metadata_fields(obj), _split_replicas_path(_get_scale_paths(ctx)), replicas
            ),
        )

    def validate(self, ctx: RequestContext, scale: Scale) -> None:
        """Checks only that the Scale has a replica count. The custom resource that it updates is validated
        separately, against the CRD's schema.
        """
        if scale.spec.replicas == _UNSET_REPLICAS:
            path = quote(_get_scale_paths(ctx).spec_replicas_path)
            raise bad_request(f"the spec replicas field {path} cannot be empty")

    def replicas_paths(self, _: RequestContext) -> Mapping[str, Path]:
        return self._replicas_paths


def _split_replicas_path(scale: CustomResourceSubresourceScale) -> list[str]:
    return scale.spec_replicas_path.removeprefix(".").split(".")


def _set_nested_value(tree: Any, steps: list[str], value: int) -> Any:
    if not steps:
        return value
    fields = tree if isinstance(tree, dict) else {}
    return {**fields, steps[0]: _set_nested_value(fields.get(steps[0]), steps[1:], value)}
