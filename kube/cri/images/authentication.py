"""Registry authentication: responds to basic and bearer token challenges.

Follows the distribution project's token specification. Error messages match containerd's.
"""

import base64
import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from kube.base.outgoing.bodies import read_at_most
from kube.base.outgoing.connections import FAILURES, format_request_error
from kube.cri.images.documents import ImageError
from kube.cri.images.requests import RegistryHTTPClient, get_url_origin, parse_url_verbatim
from kube.cri.interface import AuthConfig

_CHALLENGE_PARAMETER_PATTERN: Final = re.compile(r'(\w+)=(?:"([^"]*)"|([^\s,]*))')
_MAX_TOKEN_RESPONSE_BYTES: Final = 1024 * 1024


class RegistryAccessDeniedError(ImageError):
    """The registry rejected the credentials, or it requires credentials and the request was anonymous."""

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"pull access denied, repository does not exist or may require authorization: {reason}"
        )


class Challenge(msgspec.Struct, frozen=True):
    """A registry's authentication challenge: the scheme (``basic`` or ``bearer``) and its parameters."""

    scheme: str
    parameters: Mapping[str, str]


def parse_challenge(headers: Iterable[str]) -> Challenge | None:
    """Parses the ``WWW-Authenticate`` header with the best supported scheme. Like containerd, it prefers Bearer."""
    offers = [header.strip().partition(" ") for header in headers]
    for wanted in ("bearer", "basic"):
        for scheme, _, rest in offers:
            if scheme.lower() == wanted:
                found = _CHALLENGE_PARAMETER_PATTERN.findall(rest)
                return Challenge(wanted, {name.lower(): quoted or plain for name, quoted, plain in found})
    return None


async def get_authorization_header(
    sender: RegistryHTTPClient, challenge: Challenge, auth: AuthConfig, path: str
) -> str:
    """Returns the ``Authorization`` header that satisfies a challenge for the repository at ``path``. Raises
    ImageError.
    """
    if challenge.scheme == "basic":
        if not auth.username or not auth.password:
            raise RegistryAccessDeniedError("authorization failed: no basic auth credentials")
        return _basic_auth_header(auth)
    if auth.registry_token:
        return f"Bearer {auth.registry_token}"
    kind = "oauth" if auth.password or auth.identity_token else "anonymous"
    try:
        return f"Bearer {await _fetch_token(sender, challenge, auth, path)}"
    except ImageError as error:
        raise ImageError(f"failed to authorize: failed to fetch {kind} token: {error}") from None


async def _fetch_token(sender: RegistryHTTPClient, challenge: Challenge, auth: AuthConfig, path: str) -> str:
    realm = challenge.parameters.get("realm", "")
    if not realm:
        raise ImageError("no realm specified for token auth challenge")
    service = challenge.parameters.get("service", "")
    scopes = challenge.parameters.get("scope", "").split() or [f"repository:{path}:pull"]
    url = parse_url_verbatim(realm)
    if auth.identity_token:
        form = {"grant_type": "refresh_token", "refresh_token": auth.identity_token, "service": service}
        form |= {"client_id": "kube-actors", "scope": " ".join(scopes)}
        response = await sender.send("POST", url, {}, {}, form=form)
    else:
        logins = {get_url_origin(url): _basic_auth_header(auth)} if auth.password else {}
        query = [("service", service)] if service else []
        url = url.extend_query([*query, *(("scope", each) for each in scopes)])
        response = await sender.send("GET", url, {}, logins)
    async with response:
        if response.status >= 300:
            raise await sender.error_from_response(response)
        try:
            content = await read_at_most(response.content, _MAX_TOKEN_RESPONSE_BYTES)
        except FAILURES as error:
            raise ImageError(f"unable to read token response: {format_request_error(error)}") from None
    try:
        reply = msgspec.json.decode(content, type=dict[str, Any])
    except msgspec.DecodeError as error:
        raise ImageError(f"unable to decode token response: {error}") from None
    token = reply.get("access_token") or reply.get("token")
    if not isinstance(token, str) or not token.isprintable():
        raise ImageError("authorization server did not include a token in the response")
    return token


def _basic_auth_header(auth: AuthConfig) -> str:
    return "Basic " + base64.b64encode(f"{auth.username}:{auth.password}".encode()).decode()
