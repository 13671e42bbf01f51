"""The ``scale`` subresource of custom resources. The CRD specifies the paths of the replica fields.

Source of the semantics: apiextensions-apiserver's pkg/registry/customresource/etcd.go.
"""

from typing import Any, Final

from kube.api.apiextensions.custom_object import body_of, with_body
from kube.api.apiextensions.rows import CustomResource
from kube.api.apiextensions.scale_fields import scale_value
from kube.api.types.apiextensions_v1 import CustomResourceSubresourceScale
from kube.api.types.autoscaling_v1 import Scale, ScaleSpec, ScaleStatus
from kube.apimachinery.errors import bad_request, internal_error
from kube.apimachinery.gofmt import quote
from kube.apimachinery.managedfields.fieldsets import Path
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.rest import ObjectResult
from kube.apiserver.registry.subresources import ScaleRest, scale_metadata

_UNSET: Final = -(2**31)
"""The replica count that patches and admission see if the object has no replicas field, as upstream."""


def _get_scale_paths(ctx: Context) -> CustomResourceSubresourceScale:
    """Returns the scale field paths of the requested CRD version."""
    row = ctx.resource
    assert isinstance(row, CustomResource)
    assert row.scale is not None
    return row.scale


class CustomScaleRest(ScaleRest):
    async def get(self, ctx: Context) -> ObjectResult:
        found = await super().get(ctx)
        if found.object.spec.replicas == _UNSET:
            path = quote(_get_scale_paths(ctx).spec_replicas_path)
            raise internal_error(f"the spec replicas field {path} does not exist")
        return found

    def get_scale(self, ctx: Context, obj: Any) -> Scale:
        paths, body = _get_scale_paths(ctx), body_of(obj)
        return Scale(
            metadata=scale_metadata(obj.metadata),
            spec=ScaleSpec(replicas=scale_value(body, paths.spec_replicas_path, _UNSET)),
            status=ScaleStatus(
                replicas=scale_value(body, paths.status_replicas_path, 0),
                selector=scale_value(body, paths.label_selector_path, ""),
            ),
        )

    def with_replicas(self, ctx: Context, obj: Any, replicas: int) -> Any:
        return with_body(obj, _set_nested_value(body_of(obj), _split_replicas_path(ctx), replicas))

    def validate(self, ctx: Context, scale: Scale) -> None:
        """Checks only that the Scale sets replicas. The updated custom resource is validated separately,
        against its own schema.
        """
        if scale.spec.replicas == _UNSET:
            path = quote(_get_scale_paths(ctx).spec_replicas_path)
            raise bad_request(f"the spec replicas field {path} cannot be empty")

    def replicas_path(self, ctx: Context) -> Path:
        return tuple(f"f:{step}" for step in _split_replicas_path(ctx))


def _split_replicas_path(ctx: Context) -> list[str]:
    """Returns the components of the CRD's specReplicasPath."""
    return _get_scale_paths(ctx).spec_replicas_path.removeprefix(".").split(".")


def _set_nested_value(tree: Any, steps: list[str], value: int) -> Any:
    if not steps:
        return value
    fields = tree if isinstance(tree, dict) else {}
    return {**fields, steps[0]: _set_nested_value(fields.get(steps[0]), steps[1:], value)}
