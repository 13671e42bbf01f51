"""The interface of admission plugins (k8s.io/apiserver/pkg/admission)."""

from collections.abc import Coroutine
from typing import Any, Protocol

from kube.apiserver.admission.context import AdmissionContext, Operation


class AdmissionPlugin(Protocol):
    """An admission plugin. Its methods may be sync or async.

    - ``operations``: the operations that it handles.
    - ``resources``: the (group, plural) pairs that it handles, or None for all.
    - ``subresources`` (optional): the subresources that it handles, with "" for the main resource.
    - ``configured_by`` (optional): a ``ResourceEmptinessTracker``, used to skip the plugin while it has no
      configuration objects.
    """

    name: str
    operations: frozenset[Operation]
    resources: frozenset[tuple[str, str]] | None


class Mutator(AdmissionPlugin, Protocol):
    def admit(self, ctx: AdmissionContext) -> Any:
        """Returns the mutated object, or ``ctx.object`` if unchanged. Raises ApiError to reject the request."""
        ...


class ValidatingPlugin(AdmissionPlugin, Protocol):
    def validate(self, ctx: AdmissionContext) -> Coroutine[Any, Any, None] | None:
        """Raises ApiError to reject the request."""
        ...
