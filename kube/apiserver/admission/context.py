"""What admission plugins know about a request."""

from typing import Any, Literal

from msgspec import Struct, field
from msgspec.structs import astuple

from kube.apiserver.registry.context import RequestContext, Undo

Operation = Literal["CREATE", "UPDATE", "DELETE", "CONNECT"]


class ReinvocationState(Struct):
    """The state that mutating admission carries from its first pass to a possible reinvocation."""

    is_second: bool = False
    is_wanted: bool = False
    """Whether a plugin has changed the object, so that the mutating plugins must run a second time."""
    states: dict[str, Any] = field(default_factory=dict)
    """Per-plugin state, keyed by plugin name."""


class AdmissionContext(RequestContext, frozen=True):
    """A request and its objects, for one pass through the admission plugins. A mutating plugin returns the
    changed object instead of modifying the context.
    """

    operation: Operation = "CREATE"
    """A patch is an UPDATE, and a deletecollection is one DELETE for each object."""
    object: Any = None
    """The new object, or None for a DELETE. For a subresource, this may be another kind, such as Binding or Scale."""
    old_object: Any = None
    """The stored object, in the same type as ``object``, or None for a CREATE."""
    undo: Undo = field(default_factory=list)
    reinvocation: ReinvocationState = field(default_factory=ReinvocationState)


def new_admission_context(
    ctx: RequestContext, operation: Operation, new: Any, old: Any, undo: Undo
) -> AdmissionContext:
    fields: tuple[Any, ...] = (*astuple(ctx), operation, new, old, undo)
    return AdmissionContext(*fields)
