"""Builds the error response for a server-side apply that conflicts with other managers."""

from collections.abc import Sequence

from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.managedfields.fieldsets import format_path, path_sort_key
from kube.apimachinery.managedfields.updater import Conflict, FieldManagerIdentity
from kube.apimachinery.meta.v1 import StatusCause, StatusDetails
from kube.base.concurrency.cost import sort_in_chunks


def build_apply_conflict_error(conflicts: Sequence[Conflict]) -> ApiError:
    """Returns a 409 error with a cause for each conflicting field."""
    ordered = sort_in_chunks(
        conflicts, lambda each: (_manager_sort_key(each.manager), path_sort_key(each.path))
    )
    causes = tuple(
        StatusCause(
            reason="FieldManagerConflict",
            message=f"conflict with {_format_manager(each.manager)}",
            field=format_path(each.path),
        )
        for each in ordered
    )
    return ApiError(409, "Conflict", _format_conflicts(ordered), StatusDetails(causes=causes))


def _format_conflicts(conflicts: Sequence[Conflict]) -> str:
    if len(conflicts) == 1:
        only = conflicts[0]
        return f"Apply failed with 1 conflict: conflict with {_format_manager(only.manager)}: {format_path(only.path)}"
    lines = [f"Apply failed with {len(conflicts)} conflicts: "]
    last: FieldManagerIdentity | None = None
    for each in conflicts:
        if each.manager != last:
            lines.append(f"conflicts with {_format_manager(each.manager)}:")
            last = each.manager
        lines.append(f"- {format_path(each.path)}")
    return lines[0] + "\n".join(lines[1:])


def _manager_sort_key(manager: FieldManagerIdentity) -> tuple[str, str, str, bool, str]:
    """Returns a key that sorts field managers in upstream's order: by name, operation and API version. If
    those are equal, the manager of a subresource comes before that of the main resource.
    """
    subresource = manager.subresource
    return manager.name, manager.operation, manager.api_version, not subresource, subresource


def _format_manager(manager: FieldManagerIdentity) -> str:
    text = quote(manager.name)
    if manager.subresource:
        text += f" with subresource {quote(manager.subresource)}"
    return f"{text} using {manager.api_version}" if manager.operation == "Update" else text
