"""API errors, with one constructor per reason and upstream's messages.

An ApiError converts to and from a failure Status. Callers distinguish errors by reason, as
`is_not_found(error)` does, and never by message.

Source: k8s.io/apimachinery/pkg/api/errors.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, Literal, Self

from msgspec.structs import replace

from kube.apimachinery.field import FieldError, aggregate_error_messages
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.v1 import Status, StatusCause, StatusDetails
from kube.apimachinery.version import GroupKind, GroupResource
from kube.base.concurrency.cost import charge_loop_work_budget
from kube.base.errors import PicklableError

UNAUTHORIZED: Final = "Unauthorized"
FORBIDDEN: Final = "Forbidden"
NOT_FOUND: Final = "NotFound"
ALREADY_EXISTS: Final = "AlreadyExists"
CONFLICT: Final = "Conflict"
GONE: Final = "Gone"
INVALID: Final = "Invalid"
SERVER_TIMEOUT: Final = "ServerTimeout"
STORE_READ_ERROR: Final = "StorageReadError"
TIMEOUT: Final = "Timeout"
TOO_MANY_REQUESTS: Final = "TooManyRequests"
BAD_REQUEST: Final = "BadRequest"
METHOD_NOT_ALLOWED: Final = "MethodNotAllowed"
NOT_ACCEPTABLE: Final = "NotAcceptable"
REQUEST_ENTITY_TOO_LARGE: Final = "RequestEntityTooLarge"
UNSUPPORTED_MEDIA_TYPE: Final = "UnsupportedMediaType"
INTERNAL_ERROR: Final = "InternalError"
EXPIRED: Final = "Expired"
SERVICE_UNAVAILABLE: Final = "ServiceUnavailable"

CAUSE_UNEXPECTED_RESPONSE: Final = "UnexpectedServerResponse"
CAUSE_RESOURCE_VERSION_TOO_LARGE: Final = "ResourceVersionTooLarge"
CAUSE_NAMESPACE_TERMINATING: Final = "NamespaceTerminating"

_HTTP_CODE_BY_REASON: Final = frozendict(
    {
        UNAUTHORIZED: 401,
        FORBIDDEN: 403,
        NOT_FOUND: 404,
        CONFLICT: 409,
        GONE: 410,
        INVALID: 422,
        TIMEOUT: 504,
        TOO_MANY_REQUESTS: 429,
        BAD_REQUEST: 400,
        METHOD_NOT_ALLOWED: 405,
        NOT_ACCEPTABLE: 406,
        REQUEST_ENTITY_TOO_LARGE: 413,
        UNSUPPORTED_MEDIA_TYPE: 415,
        INTERNAL_ERROR: 500,
        SERVICE_UNAVAILABLE: 503,
    }
)
_KNOWN_REASONS: Final = frozenset(
    (*_HTTP_CODE_BY_REASON, ALREADY_EXISTS, EXPIRED, SERVER_TIMEOUT, STORE_READ_ERROR)
)
_COST_PER_ERROR: Final = 50
"""The estimated CPU time to format one field error, in the units of `kube.base.concurrency.cost`."""

OBJECT_MODIFIED: Final = (
    "the object has been modified; please apply your changes to the latest version and try again"
)


class ApiError(PicklableError):
    """A failed API request.

    As with OSError, the constructor returns a subclass for the reasons that have one.
    """

    def __new__(cls, code: Any = 0, reason: Any = "", *_: Any, **__: Any) -> Self:
        if cls is not ApiError:
            return super().__new__(cls)
        chosen: type[Self] = _ERROR_SUBCLASSES.get(reason if reason in _KNOWN_REASONS else code, cls)
        return super().__new__(chosen)

    def __init__(self, code: int, reason: str, message: str, details: StatusDetails | None = None) -> None:
        super().__init__(message)
        self.code = code
        """The HTTP status code."""
        self.reason = reason
        """The reason in the Status, such as `NotFound`, or an empty string."""
        self.message = message
        """The human-readable error message."""
        self.details = details
        """The affected object and the causes, if the server reported them."""

    @property
    def causes(self) -> tuple[StatusCause, ...]:
        """The causes in the details, such as the invalid fields."""
        return self.details.causes if self.details is not None else ()

    @property
    def retry_after_seconds(self) -> int:
        """The number of seconds that the client should wait before retrying, or 0."""
        return self.details.retry_after_seconds if self.details is not None else 0

    def has_cause(self, reason: str) -> bool:
        """Whether one of the causes has this reason, such as ``FieldValueRequired``."""
        return any(cause.reason == reason for cause in self.causes)

    def with_causes(self, *causes: StatusCause) -> ApiError:
        """Return a copy with more causes."""
        details = replace(self.details or StatusDetails(), causes=(*self.causes, *causes))
        return ApiError(self.code, self.reason, self.message, details)

    def to_status(self) -> Status:
        """Return the Status that the API server sends for this error."""
        return Status(
            status="Failure", message=self.message, reason=self.reason, details=self.details, code=self.code
        )


ErrorSource = Literal["conversion-webhook", "escalation", "immutable-field", "webhook-call", "webhook-denial"]


def with_error_source(error: ApiError, source: ErrorSource) -> ApiError:
    """Records for callers in this process which check has refused a request. A Status has no field for that."""
    vars(error)["_source"] = source
    return error


def get_error_source(error: ApiError) -> ErrorSource | None:
    return vars(error).get("_source")


class NotFoundError(ApiError):
    """404: there is no such object."""


class AlreadyExistsError(ApiError):
    """409: an object with this name already exists."""


class ConflictError(ApiError):
    """409: the object has changed since it was read, or an applied field is owned by another field manager."""


class InvalidError(ApiError):
    """422: the object is not valid. `causes` names the fields."""


class ForbiddenError(ApiError):
    """403: the user is not authorized, or an admission plugin rejected the request."""


_ERROR_SUBCLASSES: Final[dict[str | int, Any]] = {
    ALREADY_EXISTS: AlreadyExistsError,
    **dict.fromkeys((NOT_FOUND, 404), NotFoundError),
    **dict.fromkeys((CONFLICT, 409), ConflictError),
    **dict.fromkeys((INVALID, 422), InvalidError),
    **dict.fromkeys((FORBIDDEN, 403), ForbiddenError),
}
"""Maps a reason, or the HTTP status if the reason is unknown, to the ApiError subclass."""


def from_status(status: Status) -> ApiError:
    return ApiError(status.code, status.reason, status.message, status.details)


Resource = GroupResource | str
"""A GroupResource, or a string of the form `plural` or `plural.group`."""


def _to_group_resource(resource: Resource) -> GroupResource:
    return GroupResource.parse(resource) if isinstance(resource, str) else resource


def _build_named_object_error(
    code: int, reason: str, resource: GroupResource, name: str, message: str, *, retry: int = 0
) -> ApiError:
    details = StatusDetails(
        group=resource.group, kind=resource.resource, name=name, retry_after_seconds=retry
    )
    return ApiError(code, reason, message, details)


def not_found(resource: Resource, name: str) -> ApiError:
    resource = _to_group_resource(resource)
    return _build_named_object_error(404, NOT_FOUND, resource, name, f"{resource} {quote(name)} not found")


def already_exists(resource: Resource, name: str) -> ApiError:
    resource = _to_group_resource(resource)
    return _build_named_object_error(
        409, ALREADY_EXISTS, resource, name, f"{resource} {quote(name)} already exists"
    )


def generate_name_conflict(resource: Resource, name: str, retry_after_seconds: int) -> ApiError:
    """Returns the error for when no unused name was found for metadata.generateName."""
    resource = _to_group_resource(resource)
    message = f"{resource} {quote(name)} already exists, the server was not able to generate a unique name for the object"
    return _build_named_object_error(409, ALREADY_EXISTS, resource, name, message, retry=retry_after_seconds)


def unauthorized(message: str = "") -> ApiError:
    return ApiError(401, UNAUTHORIZED, message or "not authorized")


def forbidden(resource: Resource, name: str, why: object) -> ApiError:
    resource = _to_group_resource(resource)
    if not resource.resource and not resource.group:
        message = f"forbidden: {why}"
    elif name:
        message = f"{resource} {quote(name)} is forbidden: {why}"
    else:
        message = f"{resource} is forbidden: {why}"
    return _build_named_object_error(403, FORBIDDEN, resource, name, message)


def method_not_supported(resource: Resource, verb: str) -> ApiError:
    resource = _to_group_resource(resource)
    message = f"{verb} is not supported on resources of kind {quote(str(resource))}"
    return _build_named_object_error(405, METHOD_NOT_ALLOWED, resource, "", message)


def conflict(resource: Resource, name: str, why: object = OBJECT_MODIFIED) -> ApiError:
    resource = _to_group_resource(resource)
    message = f"Operation cannot be fulfilled on {resource} {quote(name)}: {why}"
    return _build_named_object_error(409, CONFLICT, resource, name, message)


def gone(message: str) -> ApiError:
    return ApiError(410, GONE, message)


def expired(message: str) -> ApiError:
    """Returns the error for a request for data that the store has already compacted."""
    return ApiError(410, EXPIRED, message)


def too_old_resource_version(asked: int | str, oldest: int | str) -> ApiError:
    return expired(f"too old resource version: {asked} ({oldest})")


def invalid(kind: GroupKind | str, name: str, errors: Sequence[FieldError]) -> ApiError:
    """Returns the error for an invalid object. `kind` may be a string of the form `Kind` or `Kind.group`."""
    charge_loop_work_budget(_COST_PER_ERROR * len(errors))
    kind = GroupKind.parse(kind) if isinstance(kind, str) else kind
    message = f"{kind} {quote(name)} is invalid"
    causes = tuple(
        StatusCause(reason=error.type.value, message=error.body, field=error.field) for error in errors
    )
    if causes:
        message = (
            f"{message}: {aggregate_error_messages(f'{cause.field}: {cause.message}' for cause in causes)}"
        )
    return ApiError(
        422, INVALID, message, StatusDetails(group=kind.group, kind=kind.kind, name=name, causes=causes)
    )


def bad_request(message: str) -> ApiError:
    return ApiError(400, BAD_REQUEST, message)


def too_many_requests(message: str, retry_after_seconds: int) -> ApiError:
    return ApiError(429, TOO_MANY_REQUESTS, message, StatusDetails(retry_after_seconds=retry_after_seconds))


def service_unavailable(message: str) -> ApiError:
    return ApiError(503, SERVICE_UNAVAILABLE, message)


def server_timeout(resource: Resource, operation: str, retry_after_seconds: int) -> ApiError:
    """Returns the error for a temporary server problem, after which the client should retry."""
    resource = _to_group_resource(resource)
    message = (
        f"The {operation} operation against {resource} could not be completed at this time, please try again."
    )
    return _build_named_object_error(
        500, SERVER_TIMEOUT, resource, operation, message, retry=retry_after_seconds
    )


def internal_error(why: object) -> ApiError:
    details = StatusDetails(causes=(StatusCause(message=str(why)),))
    return ApiError(500, INTERNAL_ERROR, f"Internal error occurred: {why}", details)


def timeout_error(message: str, retry_after_seconds: int = 0) -> ApiError:
    """Returns the error for a request that timed out but may still complete."""
    details = StatusDetails(retry_after_seconds=retry_after_seconds)
    return ApiError(504, TIMEOUT, f"Timeout: {message}", details)


def resource_version_too_large_error(asked: int, current: int, retry_after_seconds: int) -> ApiError:
    """Returns the error for a resource version that the store has not reached yet."""
    cause = StatusCause(reason=CAUSE_RESOURCE_VERSION_TOO_LARGE, message="Too large resource version")
    details = StatusDetails(retry_after_seconds=retry_after_seconds, causes=(cause,))
    message = f"Timeout: Too large resource version: {asked}, current: {current}"
    return ApiError(504, TIMEOUT, message, details)


def request_entity_too_large(message: str) -> ApiError:
    return ApiError(413, REQUEST_ENTITY_TOO_LARGE, f"Request entity too large: {message}")


def unsupported_media_type(accepted: Iterable[str]) -> ApiError:
    """Returns the error for a request body in an unsupported media type."""
    message = "the body of the request was in an unknown format - accepted media types include: " + ", ".join(
        accepted
    )
    return ApiError(415, UNSUPPORTED_MEDIA_TYPE, message)


def not_acceptable(accepted: Iterable[str]) -> ApiError:
    """Returns the error for an Accept header that matches no available media type."""
    message = f"only the following media types are accepted: {', '.join(accepted)}"
    return ApiError(406, NOT_ACCEPTABLE, message)


_GENERIC_ERRORS_BY_CODE: Final = frozendict(
    {
        400: (BAD_REQUEST, "the server rejected our request for an unknown reason"),
        401: (UNAUTHORIZED, "the server has asked for the client to provide credentials"),
        404: (NOT_FOUND, "the server could not find the requested resource"),
        405: (METHOD_NOT_ALLOWED, "the server does not allow this method on the requested resource"),
        409: (CONFLICT, "the server reported a conflict"),
        422: (INVALID, "the server rejected our request due to an error in our request"),
        429: (
            TOO_MANY_REQUESTS,
            "the server has received too many requests and has asked us to try again later",
        ),
        503: (SERVICE_UNAVAILABLE, "the server is currently unable to handle the request"),
        504: (
            TIMEOUT,
            "the server was unable to return a response in the time allotted, but may still be processing the request",
        ),
    }
)
_CODES_WITH_SERVER_MESSAGE: Final = frozendict(
    {403: FORBIDDEN, 406: NOT_ACCEPTABLE, 415: UNSUPPORTED_MEDIA_TYPE}
)


def generic_server_response(
    code: int,
    verb: str,
    resource: Resource = "",
    name: str = "",
    *,
    server_message: str = "",
    retry_after_seconds: int = 0,
    unexpected: bool = False,
) -> ApiError:
    """Returns the error for an HTTP response that has no Status. `verb` is the HTTP method. If `unexpected`
    is true, the response body is included as a cause.
    """
    resource = _to_group_resource(resource)
    reason, message = _default_reason_and_message(code, verb, server_message)
    if resource.resource or resource.group:
        what = f"{resource} {name}" if name else str(resource)
        message = f"{message} ({verb.lower()} {what})"
    causes = (StatusCause(reason=CAUSE_UNEXPECTED_RESPONSE, message=server_message),) if unexpected else ()
    details = StatusDetails(
        group=resource.group,
        kind=resource.resource,
        name=name,
        causes=causes,
        retry_after_seconds=retry_after_seconds,
    )
    return ApiError(code, reason, message, details)


def reason_for_code(code: int) -> str:
    """Returns the usual reason for an HTTP status, or an empty string."""
    return {number: reason for reason, number in _HTTP_CODE_BY_REASON.items()}.get(code, "")


def method_not_allowed() -> ApiError:
    """Returns the 405 error for an HTTP method that has no handler."""
    return generic_server_response(405, "")


def _default_reason_and_message(code: int, verb: str, server_message: str) -> tuple[str, str]:
    if code == 409 and verb == "POST":
        return ALREADY_EXISTS, _GENERIC_ERRORS_BY_CODE[409][1]
    if code == 406 and server_message in ("", "unknown"):
        return (
            NOT_ACCEPTABLE,
            "the server was unable to respond with a content type that the client supports",
        )
    if code in _CODES_WITH_SERVER_MESSAGE:
        return _CODES_WITH_SERVER_MESSAGE[code], server_message
    if code in _GENERIC_ERRORS_BY_CODE:
        return _GENERIC_ERRORS_BY_CODE[code]
    if code >= 500:
        return (
            INTERNAL_ERROR,
            f"an error on the server ({quote(server_message)}) has prevented the request from succeeding",
        )
    return "", f"the server responded with the status code {code} but did not return more information"


def _has_reason(error: BaseException | None, reason: str) -> bool:
    """Returns whether the error has the given reason. An error with an unrecognized reason is matched by its
    HTTP status instead.
    """
    if not isinstance(error, ApiError):
        return False
    return error.reason == reason or (
        error.reason not in _KNOWN_REASONS and error.code == _HTTP_CODE_BY_REASON[reason]
    )


def is_not_found(error: BaseException | None) -> bool:
    return _has_reason(error, NOT_FOUND)


def is_already_exists(error: BaseException | None) -> bool:
    return isinstance(error, ApiError) and error.reason == ALREADY_EXISTS


def is_conflict(error: BaseException | None) -> bool:
    return _has_reason(error, CONFLICT)


def is_invalid(error: BaseException | None) -> bool:
    return _has_reason(error, INVALID)


def is_uid_mismatch(error: BaseException | None) -> bool:
    """Whether a patch with ``metadata.uid`` was rejected because the object was recreated under its name."""
    return (
        isinstance(error, ApiError)
        and is_invalid(error)
        and any(cause.field == "metadata.uid" for cause in error.causes)
    )


def is_gone(error: BaseException | None) -> bool:
    return _has_reason(error, GONE)


def is_expired(error: BaseException | None) -> bool:
    return isinstance(error, ApiError) and error.reason == EXPIRED


def is_resource_version_too_old(error: BaseException | None) -> bool:
    """Returns whether the resource version has expired, so that the client must list again."""
    return is_gone(error) or is_expired(error)


def is_forbidden(error: BaseException | None) -> bool:
    return _has_reason(error, FORBIDDEN)


def is_method_not_supported(error: BaseException | None) -> bool:
    return _has_reason(error, METHOD_NOT_ALLOWED)


def is_timeout(error: BaseException | None) -> bool:
    return _has_reason(error, TIMEOUT)


def is_internal_error(error: BaseException | None) -> bool:
    return _has_reason(error, INTERNAL_ERROR)


def is_service_unavailable(error: BaseException | None) -> bool:
    return _has_reason(error, SERVICE_UNAVAILABLE)


def is_too_many_requests(error: BaseException | None) -> bool:
    return isinstance(error, ApiError) and (error.reason == TOO_MANY_REQUESTS or error.code == 429)


class ignoring_errors:  # noqa: N801  # lowercase, like contextlib.suppress
    """Suppresses errors that match any of the predicates: ``with ignoring_errors(is_not_found, is_conflict):
    ...``
    """

    def __init__(self, *tests: Callable[[BaseException], bool]) -> None:
        self._tests = tests

    def __enter__(self) -> None:
        pass

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> bool:
        return error is not None and any(test(error) for test in self._tests)
