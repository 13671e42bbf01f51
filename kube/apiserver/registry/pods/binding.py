"""``pods/binding`` and the older ``bindings``, by which the scheduler assigns a pod to its node.

Source of the semantics: pkg/registry/core/pod/storage/storage.go (BindingREST); KEP-3521 (scheduling gates),
KEP-5278 (a binding clears the nominated node).
"""

from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.helpers.pods import POD_SCHEDULED, with_condition
from kube.api.types.core_v1 import Binding, Pod, PodCondition, PodStatus
from kube.api.validation.pod import validate_binding
from kube.api.validation_base.field import Field
from kube.apimachinery.errors import ApiError, bad_request, conflict
from kube.apimachinery.field import aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.accessor import with_field
from kube.apimachinery.meta.v1 import ObjectMeta, Preconditions, Status
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import CreateOnlyRestHandler, StatusResult
from kube.apiserver.registry.store import RegistryStore
from kube.base.cache import memoize_recent_calls

_SCHEDULED_CONDITION: Final = PodCondition(type=POD_SCHEDULED, status="True")
_BINDING_RESOURCE: Final = "pods/binding"
_BINDING_SUCCESS_RESULT: Final = StatusResult(Status(status="Success", code=201), created=True)


class BindingRest(CreateOnlyRestHandler):
    """Serves pod bindings. A Binding has the same name as its pod."""

    def __init__(self, pods: RegistryStore) -> None:
        self._pods = pods

    async def validate_body(self, ctx: RequestContext, binding: Binding) -> Binding:
        """Validates the Binding. As upstream, an invalid Binding raises ApiError 500."""
        if ctx.name not in ("", binding.metadata.name):
            raise bad_request("name in URL does not match name in Binding object")
        field = Field(features=ctx.features)
        validate_binding(binding, field)
        if field.errors:
            raise ApiError(500, "", aggregate_error_messages(field.errors))
        return binding

    async def create(self, ctx: RequestContext, binding: Binding) -> StatusResult:
        """Assigns the pod to its node. Raises ApiError (409) if it is already assigned, has scheduling gates
        or is being deleted.
        """
        clears = "ClearingNominatedNodeNameAfterBinding" in ctx.features
        bound, preconditions = (
            partial(_bind_pod, binding, ctx.now, clears),
            _preconditions_from_metadata(binding.metadata),
        )
        await self._pods.update_bypassing_admission(
            ctx, ctx.namespace, binding.metadata.name, bound, preconditions
        )
        return _BINDING_SUCCESS_RESULT


def _preconditions_from_metadata(meta: ObjectMeta) -> Preconditions | None:
    if not meta.uid and not meta.resource_version:
        return None
    return Preconditions(uid=meta.uid or None, resource_version=meta.resource_version or None)


def _bind_pod(binding: Binding, now: float, clears_nomination: bool, pod: Pod) -> Pod:
    meta, spec = pod.metadata, pod.spec
    if meta.deletion_timestamp is not None:
        why = f"pod {meta.name} is being deleted, cannot be assigned to a host"
        raise conflict(_BINDING_RESOURCE, meta.name, why)
    if spec.node_name:
        why = f"pod {meta.name} is already assigned to node {quote(spec.node_name)}"
        raise conflict(_BINDING_RESOURCE, meta.name, why)
    if spec.scheduling_gates:
        raise conflict(_BINDING_RESOURCE, meta.name, f"pod {meta.name} has non-empty .spec.schedulingGates")
    more = binding.metadata
    if more.annotations or more.labels:
        meta = replace(
            meta,
            annotations={**meta.annotations, **more.annotations},
            labels={**meta.labels, **more.labels},
        )
    status = _with_scheduled_condition(pod.status, time_from_unix_seconds(now))
    if not clears_nomination:
        status = replace(status, nominated_node_name=pod.status.nominated_node_name)
    bound = with_field(spec, "node_name", binding.target.name)
    return replace(pod, metadata=meta, spec=bound, status=status)


@memoize_recent_calls
def _with_scheduled_condition(status: PodStatus, now: Time) -> PodStatus:
    """Returns the status of a bound pod. Memoized, so that pods bound in the same second share one object."""
    status = with_condition(status, _SCHEDULED_CONDITION, now)
    return replace(status, nominated_node_name="") if status.nominated_node_name else status
