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
from kube.apiserver.registry.subresources import ScaleRest, identity_of

_UNSET: Final = -(2**31)
"""The sentinel that upstream passes to patches and admission when an object has no replicas field."""


def _paths(ctx: Context) -> CustomResourceSubresourceScale:
    """Returns the scale field paths of the requested CRD version."""
    row = ctx.resource
    assert isinstance(row, CustomResource)
    assert row.scale is not None
    return row.scale


class CustomScaleRest(ScaleRest):
    async def get(self, ctx: Context) -> ObjectResult:
        found = await super().get(ctx)
        if found.object.spec.replicas == _UNSET:
            path = quote(_paths(ctx).spec_replicas_path)
            raise internal_error(f"the spec replicas field {path} does not exist")
        return found

    def read(self, ctx: Context, obj: Any) -> Scale:
        paths, body = _paths(ctx), body_of(obj)
        return Scale(
            metadata=identity_of(obj.metadata),
            spec=ScaleSpec(replicas=scale_value(body, paths.spec_replicas_path, _UNSET)),
            status=ScaleStatus(
                replicas=scale_value(body, paths.status_replicas_path, 0),
                selector=scale_value(body, paths.label_selector_path, ""),
            ),
        )

    def with_replicas(self, ctx: Context, obj: Any, replicas: int) -> Any:
        return with_body(obj, _with_value(body_of(obj), _steps(ctx), replicas))

    def validate(self, ctx: Context, scale: Scale) -> None:
        """Only checks that replicas is set. The updated object is validated against its own schema."""
        if scale.spec.replicas == _UNSET:
            path = quote(_paths(ctx).spec_replicas_path)
            raise bad_request(f"the spec replicas field {path} cannot be empty")

    def replicas_path(self, ctx: Context) -> Path:
        return tuple(f"f:{step}" for step in _steps(ctx))


def _steps(ctx: Context) -> list[str]:
    """Returns the components of the CRD's specReplicasPath."""
    return _paths(ctx).spec_replicas_path.removeprefix(".").split(".")


def _with_value(tree: Any, steps: list[str], value: int) -> Any:
    if not steps:
        return value
    fields = tree if isinstance(tree, dict) else {}
    return {**fields, steps[0]: _with_value(fields.get(steps[0]), steps[1:], value)}
