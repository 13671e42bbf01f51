"""Patch errors, and the API error that each one maps to.

Source of the responses: k8s.io/apiserver/pkg/endpoints/handlers/patch.go.
"""

from kube.apimachinery import errors
from kube.apimachinery.errors import ApiError
from kube.apimachinery.gofmt import quote


class PatchError(ValueError):
    """The base class of errors in applying a patch. Unless a subclass says otherwise, the response is 500, as
    upstream.
    """

    def to_api_error(self) -> ApiError:
        return ApiError(500, "", str(self))


class PatchFormatError(PatchError):
    """A malformed patch. The response is 400."""

    def to_api_error(self) -> ApiError:
        return errors.bad_request(str(self))


class PatchConflictError(PatchError):
    """A patch that does not apply to the object. As upstream, the response is a generic 422."""

    def to_api_error(self) -> ApiError:
        return errors.generic_server_response(422, "", server_message=str(self))


class PatchTestError(PatchConflictError):
    """Raised if the `test` operation of a JSON patch fails."""


class PatchTooLargeError(PatchError):
    """A patch with too many operations. The response is 413."""

    def to_api_error(self) -> ApiError:
        return errors.request_entity_too_large(str(self))


class UnknownFieldError(PatchError):
    """Raised by PatchSchema implementations for a field that the schema does not have."""

    def __init__(self, struct: str, field: str) -> None:
        super().__init__(f"unable to find api field in struct {struct} for the json field {quote(field)}")
