"""The interface of admission plugins (k8s.io/apiserver/pkg/admission)."""

from collections.abc import Coroutine
from typing import Any, Protocol

from kube.apiserver.admission.context import AdmissionContext, Operation


class Plugin(Protocol):
    """An admission plugin. It is called for the listed ``operations`` on the listed ``resources``, which are
    (group, plural) pairs. None means all resources. Its methods return a coroutine only if they have to wait.

    Two attributes are optional:

    - ``subresources``: the subresources that the plugin handles, with "" for the main resource.
    - ``configured_by``: a ``ResourceEmptinessTracker``. The plugin is skipped while no configuration objects
      exist.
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
