"""The interface of admission plugins (k8s.io/apiserver/pkg/admission)."""

from collections.abc import Coroutine
from typing import Any, Protocol

from kube.apiserver.admission.context import AdmissionContext, Operation


class Plugin(Protocol):
    """An admission plugin, called for ``operations`` on ``resources`` (group and plural pairs, or None for
    all).

    A plugin can set two optional attributes. ``subresources`` lists the subresources that it handles, with ""
    for the main resource. ``configured_by`` is a ``ResourceEmptinessTracker`` for its configuration objects;
    the plugin is skipped while there are none. A plugin's methods return a coroutine only if they have to
    wait.
    """

    name: str
    operations: frozenset[Operation]
    resources: frozenset[tuple[str, str]] | None


class Mutator(Plugin, Protocol):
    def admit(self, ctx: AdmissionContext) -> Any:
        """Returns the mutated object, or ``ctx.object`` if unchanged. Raises ApiError to reject the request."""
        ...


class ValidatingPlugin(Plugin, Protocol):
    def validate(self, ctx: AdmissionContext) -> Coroutine[Any, Any, None] | None:
        """Raises ApiError to reject the request."""
        ...
