"""Extracts bearer tokens from the WebSocket subprotocol list, since browsers cannot set an Authorization
header there.

Source of the semantics: k8s.io/apiserver/pkg/authentication/request/websocket.
"""

import binascii
from base64 import b64decode
from typing import Final

from multidict import CIMultiDict

from kube.apiserver.authentication.union import unauthorized_error

PREFIX: Final = "base64url.bearer.authorization.k8s.io."
_HEADER: Final = "Sec-WebSocket-Protocol"


def pop_subprotocol_token(headers: CIMultiDict[str]) -> str:
    """Removes the token from the subprotocol header and returns it as an Authorization header value.

    Returns "" if there is no token. Removing the token keeps it from being proxied to a pod. Raises ApiError
    401 if the token is malformed.
    """
    offered = [each.strip() for value in headers.getall(_HEADER, ()) for each in value.split(",")]
    tokens = [each.removeprefix(PREFIX) for each in offered if each.startswith(PREFIX)]
    if not tokens:
        return ""
    others = [each for each in offered if not each.startswith(PREFIX)]
    if len(tokens) > 1 or not others:  # the client must also offer a real subprotocol
        raise unauthorized_error()
    headers[_HEADER] = ", ".join(others)
    try:
        token = b64decode(tokens[0] + "=" * (-len(tokens[0]) % 4), altchars=b"-_", validate=True).decode()
    except binascii.Error, ValueError:
        raise unauthorized_error() from None
    return f"Bearer {token}"
