"""Converts store failures to API errors."""

from kube.apimachinery.errors import ApiError, internal_error, server_timeout, too_many_requests
from kube.apiserver.storage.errors import CorruptListError, CorruptObjectError
from kube.client.interface import ApiRequest
from kube.store.errors import NoLeaderError, StoreError, TooManyRequestsError

STORE_FAILURES = (StoreError, CorruptObjectError, CorruptListError)
"""Store failures that are not the client's fault."""


def store_error_to_api_error(error: Exception, request: ApiRequest) -> ApiError:
    """Converts a store failure (see ``STORE_FAILURES``) to an ApiError."""
    if isinstance(error, CorruptObjectError | CorruptListError):
        return internal_error(error)
    # In the next two cases the request had no effect, so tell the client when to retry.
    if isinstance(error, TooManyRequestsError):
        return too_many_requests(str(error), 1)
    if isinstance(error, NoLeaderError):
        return server_timeout(request.resource.group_resource, request.verb, 2)
    return ApiError(500, "", str(error))
