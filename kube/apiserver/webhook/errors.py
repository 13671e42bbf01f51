"""Errors of requests to external servers. They use the wording of Go's HTTP client, which upstream's messages
include.
"""

from collections.abc import Mapping
from typing import Final

from kube.apimachinery.errors import ApiError, from_status, generic_server_response
from kube.apimachinery.meta.v1 import Status
from kube.apimachinery.serializer import DecodeError, decode, peek_type_meta

DEADLINE_EXCEEDED_MESSAGE: Final = "context deadline exceeded"

_MAX_ERROR_BODY_BYTES: Final = 2048


class OutgoingRequestError(Exception):
    """An external server did not return a usable response. The message gives the reason."""


class InvalidTLSConfigError(OutgoingRequestError):
    """The certificates of the target are unusable, so the request was not sent."""


def error_from_response(status: int, method: str, headers: Mapping[str, str], body: bytes) -> ApiError:
    """Builds the error that client-go returns for a response status outside 200 to 206."""
    try:
        if peek_type_meta(body).kind == "Status":
            return from_status(decode(Status, body))
    except DecodeError:
        pass  # Most servers respond with plain text.
    is_text = headers.get("Content-Type", "").startswith("text/")
    said = body[:_MAX_ERROR_BODY_BYTES].decode("utf-8", "replace").strip() if is_text else "unknown"
    return generic_server_response(status, method, server_message=said, unexpected=True)
