"""Converts storage errors to API errors (k8s.io/apiserver/pkg/storage/errors)."""

from typing import Any

from kube.api.resources import FOLDERS, Resource
from kube.apimachinery import errors
from kube.apimachinery.errors import CAUSE_UNEXPECTED_RESPONSE, STORE_READ_ERROR, ApiError
from kube.apimachinery.field import FieldErrorType, Path, invalid
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import StatusCause, StatusDetails
from kube.apimachinery.version import GroupKind
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.storage import errors as storage_errors


def split_api_version(api_version: str) -> tuple[str, str]:
    group, slash, version = api_version.partition("/")
    return (group, version) if slash else ("", group)


def format_wrong_kind_message(api_version: str, kind: str, group: str, wanted: str, *, known: bool) -> str:
    """Returns upstream's message for an object whose ``kind`` cannot be converted to the ``wanted`` kind.
    ``known`` says whether ``kind`` is served at all.
    """
    if not known:
        return (
            f"no kind {quote(kind)} is registered for version {quote(api_version)}"
            ' in scheme "pkg/api/legacyscheme/scheme.go:30"'
        )
    _, version = split_api_version(api_version)
    return f"converting ({version}.{kind}) to ({FOLDERS.get(group, group)}.{wanted}): unknown conversion"


def missing_kind_message(data: bytes) -> str:
    """Returns upstream's message for a custom resource that has no kind."""
    return f"Object 'Kind' is missing in '{data.decode(errors='replace')}'"


def kind_mismatch_error(obj: Any, kind: str, api_version: str) -> ApiError:
    """Returns the 422 error for a custom resource whose kind or apiVersion does not match the URL."""
    group, _ = split_api_version(obj.api_version)
    wanted = (("kind", obj.kind, kind), ("apiVersion", obj.api_version, api_version))
    faults = [invalid(Path(name), got, f"must be {own}") for name, got, own in wanted if got != own]
    return errors.invalid(GroupKind(group, obj.kind), obj.metadata.name, faults)


def storage_error_to_api_error(
    error: storage_errors.StorageError, api_resource: Resource, name: str
) -> ApiError:
    """Converts a storage error to an ApiError that names the requested resource."""
    resource = api_resource.group_resource
    if isinstance(error, storage_errors.StorageKeyNotFoundError):
        return errors.not_found(resource, name)
    if isinstance(error, storage_errors.KeyExistsError):
        return errors.already_exists(resource, name)
    if isinstance(error, storage_errors.CorruptObjectError):
        return errors.internal_error(error)
    return errors.conflict(resource, name, error)


def store_read_error(error: storage_errors.CorruptListError, resource: Resource) -> ApiError:
    """Returns a 500 error that lists the keys of the unreadable objects (KEP-3926)."""
    causes = [
        StatusCause(
            reason=CAUSE_UNEXPECTED_RESPONSE, field=storage_errors.format_key(each.key), message=str(each)
        )
        for each in error.corrupt
    ]
    if error.truncated:
        causes.append(
            StatusCause(
                reason=FieldErrorType.TOO_MANY.value, message="too many errors, the list is truncated"
            )
        )
    return ApiError(
        500,
        STORE_READ_ERROR,
        f"failed to read one or more {resource.group_resource} from the storage",
        StatusDetails(name="list", group=resource.group, kind=resource.plural, causes=tuple(causes)),
    )


def version_required_error(ctx: RequestContext) -> ApiError:
    """Returns the 422 error for an update that lacks a required resourceVersion."""
    path = Path("metadata").child("resourceVersion")
    return errors.invalid(
        ctx.resource.group_resource, ctx.name, [invalid(path, 0, "must be specified for an update")]
    )
