"""Follows the credentials in a kubeconfig file, so that a long-running client outlives its first certificate."""

import math
from contextlib import suppress
from functools import reduce
from pathlib import Path
from typing import Final

from kube.base.clock import SystemClock
from kube.base.logging import USER, get_logger
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.connection import Connection
from kube.client.kubeconfig.exec_credential import Credential
from kube.client.kubeconfig.kubeconfig import Kubeconfig, load

CHECK_INTERVAL_SECONDS: Final = 1.0


class KubeconfigCredentials:
    """A ``CredentialProvider`` that rereads the files when they change. It keeps to its context, user and server."""

    def __init__(self, config: Kubeconfig, context: str, connection: Connection) -> None:
        self._files = [each.absolute() for each in config.files]
        self._context = context
        self._user = config.contexts[context]["user"]
        self._user_entry = config.users[self._user]
        self._connection = connection
        self._credential = Credential()  # while it is empty, the transport uses its connection's credentials
        self._clock = SystemClock()
        self._checked_at = self._clock.monotonic()
        self._versions = self._stat_files()

    async def get_credential(self) -> Credential:
        if (now := self._clock.monotonic()) - self._checked_at >= CHECK_INTERVAL_SECONDS:
            self._checked_at = now
            if (versions := self._stat_files()) and versions != self._versions:
                self._versions = versions
                self._reload()
        return self._credential

    def invalidate(self, refused: Credential) -> None:
        if refused is self._credential:
            self._checked_at = -math.inf

    def _stat_files(self) -> list[tuple[int, int, int]]:
        referenced = filter(None, map(self._user_entry.get, ("client-certificate", "client-key")))
        versions = []
        for path in (*self._files, *referenced):
            with suppress(OSError):
                status = Path(path).stat()
                versions.append((status.st_ino, status.st_mtime_ns, status.st_size))
        return versions

    def _reload(self) -> None:
        old = self._connection
        try:
            config = reduce(Kubeconfig.merged_with, map(load, self._files))
            new = config.checked_connection(self._context)
            token = "" if new.token_file else new.token
            credential = Credential(token, new.client_certificate.decode(), new.client_key.decode())
        except (KubeconfigError, UnicodeDecodeError) as error:
            if isinstance(error.__cause__, OSError):  # such as a lack of file descriptors: try again
                self._versions = []
            get_logger(USER).warning(
                "the changed kubeconfig can't be used, so the client keeps its credentials", error=str(error)
            )
            return
        if (new.server, config.contexts[self._context].get("user")) == (
            old.server,
            self._user,
        ) and new != old:
            self._user_entry = config.users[self._user]
            self._connection = new
            self._credential = credential


def follow_credentials(
    config: Kubeconfig, context: str | None, connection: Connection
) -> KubeconfigCredentials | None:
    """Returns None unless the connection has a certificate or token from a kubeconfig file."""
    if config.files and (connection.client_certificate or connection.token):
        return KubeconfigCredentials(config, context or config.current_context, connection)
    return None
