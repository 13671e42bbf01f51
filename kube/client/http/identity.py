"""Builds the request headers for a client's credentials. A token file is reloaded periodically."""

import base64
from pathlib import Path
from typing import Final
from urllib.parse import quote

from kube.base import text
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.connection import Connection

TOKEN_FILE_SECONDS: Final = 60.0
"""The interval for reloading the token file, as in client-go."""

Headers = list[tuple[str, str]]


class AuthHeaders:
    def __init__(self, connection: Connection, clock: Clock) -> None:
        self._clock = clock
        self._static_token = connection.token
        self._path = Path(connection.token_file) if connection.token_file else None
        self._token = ""
        self._read_at = -TOKEN_FILE_SECONDS
        self._basic_auth = (
            basic_auth_header(connection.username, connection.password) if connection.username else ""
        )
        self._impersonation = _impersonation_headers(connection)

    def headers(self, plugins_token: str = "") -> Headers:
        """Returns the authentication headers. ``plugins_token`` comes from an exec plugin. Raises
        KubeconfigError if the token file has no token.
        """
        token = plugins_token or self._current_token()
        authorization = f"Bearer {token}" if token else self._basic_auth
        if not authorization:
            return self._impersonation
        return [("Authorization", authorization), *self._impersonation]

    def _current_token(self) -> str:
        now = self._clock.monotonic()
        if self._path is not None and now - self._read_at >= TOKEN_FILE_SECONDS:
            self._token = self._read_token_file(self._path) or self._token
            self._read_at = now
        return self._token or self._static_token

    def _read_token_file(self, path: Path) -> str:
        """Returns the token in the file, or an empty string if the file is unusable but another token is available."""
        try:
            found = text.decode_and_normalize_text(path.read_bytes()).strip()
            why = _validate_token(found)
        except OSError as error:
            found, why = "", error.strerror or str(error)
        except text.EncodingError as error:
            found, why = "", str(error)
        if why and not (self._token or self._static_token):
            raise KubeconfigError(f"unable to read token file {path}: {why}", path)
        if why:
            get_logger(__name__).warning("unable to rotate token", path=str(path), why=why)
        return "" if why else found


def _validate_token(token: str) -> str:
    if not token:
        return "it is empty"
    return "the token has spaces or line breaks in it" if len(token.split()) > 1 else ""


def basic_auth_header(user: str, password: str) -> str:
    """Returns the Authorization header value for HTTP basic authentication."""
    return f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}"


def _impersonation_headers(connection: Connection) -> Headers:
    if not connection.impersonate_user:
        return []
    headers = [("Impersonate-User", connection.impersonate_user)]
    if connection.impersonate_uid:
        headers.append(("Impersonate-Uid", connection.impersonate_uid))
    headers += [("Impersonate-Group", group) for group in connection.impersonate_groups]
    return headers + [
        (f"Impersonate-Extra-{quote(key, safe='')}", value)
        for key, values in connection.impersonate_extra.items()
        for value in values
    ]
