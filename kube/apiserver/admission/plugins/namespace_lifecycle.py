"""NamespaceLifecycle: rejects new objects in missing or terminating namespaces, and protects default,
kube-system and kube-public from deletion.

Source of the semantics: k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle.
"""

from typing import Any, Final

from kube.api.types.core_v1 import Namespace
from kube.apimachinery.errors import CAUSE_NAMESPACE_TERMINATING, ApiError, forbidden
from kube.apimachinery.meta.v1 import StatusCause
from kube.apiserver.admission.context import AdmissionContext, Operation
from kube.apiserver.admission.plugins.lookup import CachedObjectReader, Name, Stores, forbidden_error

UNDELETABLE_NAMESPACES: Final = frozenset(("default", "kube-system", "kube-public"))
_LOCAL_ACCESS_REVIEWS: Final = ("authorization.k8s.io", "localsubjectaccessreviews")
"""LocalSubjectAccessReviews are allowed even in a namespace that does not exist."""


class NamespaceLifecycle:
    name = "NamespaceLifecycle"
    operations: frozenset[Operation] = frozenset(("CREATE", "DELETE"))
    resources: frozenset[Name] | None = None

    def __init__(self, stores: Stores) -> None:
        self._namespaces = CachedObjectReader(stores["", "namespaces"])

    def admit(self, ctx: AdmissionContext) -> Any:
        namespace, resource = ctx.namespace, ctx.resource
        found = self._namespaces.get_if_cached("", namespace) if namespace else None
        if found is not None and found.status.phase != "Terminating":  # fast path: the namespace is active
            return ctx.object
        if not namespace:
            if (
                ctx.operation == "DELETE"
                and ctx.name in UNDELETABLE_NAMESPACES
                and (resource.group, resource.plural) == ("", "namespaces")
            ):
                raise forbidden("namespaces", ctx.name, "this namespace may not be deleted")
            return ctx.object
        if ctx.operation == "DELETE" or (resource.group, resource.plural) == _LOCAL_ACCESS_REVIEWS:
            return ctx.object
        return self._admit_after_lookup(ctx) if found is None else _admit_unless_terminating(found, ctx)

    async def _admit_after_lookup(self, ctx: AdmissionContext) -> Any:
        return _admit_unless_terminating(
            await self._namespaces.get_or_raise_not_found("", ctx.namespace), ctx
        )


def _admit_unless_terminating(namespace: Namespace, ctx: AdmissionContext) -> Any:
    if namespace.status.phase == "Terminating":
        raise _namespace_terminating_error(ctx)
    return ctx.object


def _namespace_terminating_error(ctx: AdmissionContext) -> ApiError:
    namespace = ctx.namespace
    why = f"unable to create new content in namespace {namespace} because it is being terminated"
    cause = StatusCause(
        reason=CAUSE_NAMESPACE_TERMINATING,
        message=f"namespace {namespace} is being terminated",
        field="metadata.namespace",
    )
    return forbidden_error(ctx, why).with_causes(cause)
