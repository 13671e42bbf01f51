"""Kubeconfig exec plugins, which are external programs that print credentials.

Implements the client.authentication.k8s.io/v1 API. The error messages match client-go's
``plugin/pkg/client/auth/exec``.
"""

import os
import shutil
import sys
from collections.abc import Mapping
from datetime import datetime
from typing import Final

import msgspec

from kube.apimachinery.yaml import yaml_to_json
from kube.base.clock import Clock
from kube.base.process.child import communicate_or_kill, create_subprocess
from kube.base.unpatched import asyncio
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig.connection import Connection, ExecConfig

API_VERSIONS: Final = (
    "client.authentication.k8s.io/v1",
    "client.authentication.k8s.io/v1beta1",
)


class ExecError(KubeconfigError):
    """The plugin returned no credential."""


class Credential(msgspec.Struct, frozen=True, rename="camel"):
    token: str = ""
    client_certificate_data: str = ""
    client_key_data: str = ""
    expiration_timestamp: datetime | None = None


class _ExecCredentialOutput(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str = ""
    kind: str = ""
    status: Credential | None = None


class ExecPlugin:
    """Runs an exec plugin whenever there is no valid credential. Concurrent callers share a single run."""

    def __init__(self, connection: Connection, config: ExecConfig, clock: Clock) -> None:
        if config.api_version not in API_VERSIONS:
            raise ExecError(f'exec plugin: invalid apiVersion "{config.api_version}"')
        self._connection = connection
        self._config = config
        self._clock = clock
        self._credential: Credential | None = None
        self._lock = asyncio.Lock()

    async def get_credential(self) -> Credential:
        """Returns the cached credential, running the plugin if it is missing or expired. Raises ExecError."""
        async with self._lock:
            current = self._credential
            if current is None or self._is_expired(current):
                current = self._credential = await self._run_credential_command()
            return current

    def invalidate(self, refused: Credential) -> None:
        """Discards a credential that the server rejected, so that the next request runs the plugin again."""
        if self._credential is refused:
            self._credential = None

    def _is_expired(self, credential: Credential) -> bool:
        expires = credential.expiration_timestamp
        return expires is not None and expires.timestamp() <= self._clock.now()

    async def _run_credential_command(self) -> Credential:
        config = self._config
        environment = dict(os.environ)
        environment.update((variable.name, variable.value) for variable in config.env or ())
        interactive = config.interactive_mode != "Never" and _has_terminal()
        if config.interactive_mode == "Always" and not interactive:
            raise ExecError("exec plugin cannot support interactive mode: standard input is not a terminal")
        environment["KUBERNETES_EXEC_INFO"] = msgspec.json.encode(
            self._build_exec_info(interactive=interactive)
        ).decode()
        try:
            process = await create_subprocess(
                # Search this process's PATH, not the plugin's own. On Windows, that also finds gcloud.cmd.
                shutil.which(config.command) or config.command,
                *(config.args or ()),
                env=environment,
                stdin=None if interactive else asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
            )
        except OSError as error:
            hint = f"\n\n{config.install_hint}" if config.install_hint else ""
            what = "not found" if isinstance(error, FileNotFoundError) else f"failed: {error.strerror}"
            raise ExecError(f"exec: executable {config.command} {what}{hint}") from error
        output, _ = await communicate_or_kill(process)
        if process.returncode:
            raise ExecError(f"exec: executable {config.command} failed with exit code {process.returncode}")
        return self._decode_credential(output)

    def _build_exec_info(self, *, interactive: bool) -> Mapping[str, object]:
        """Returns the content of the plugin's ``KUBERNETES_EXEC_INFO`` environment variable."""
        spec: dict[str, object] = {"interactive": interactive}
        if self._config.provide_cluster_info:
            connection = self._connection
            options = {
                "tls-server-name": connection.tls_server_name,
                "insecure-skip-tls-verify": connection.insecure,
                "certificate-authority-data": connection.ca,
                "proxy-url": connection.proxy_url,
                "disable-compression": connection.disable_compression,
            }
            spec["cluster"] = {
                "server": connection.server,
                **{name: value for name, value in options.items() if value},
                "config": connection.exec_cluster_config,
            }
        return {"apiVersion": self._config.api_version, "kind": "ExecCredential", "spec": spec}

    def _decode_credential(self, output: bytes) -> Credential:
        try:
            response = msgspec.convert(_parse_output(output), _ExecCredentialOutput)
        except (msgspec.MsgspecError, ValueError) as error:
            raise ExecError(f"decoding stdout: {error}") from None
        if response.api_version != self._config.api_version:
            raise ExecError(
                f"exec plugin is configured to use API version {self._config.api_version},"
                f" plugin returned version {response.api_version}"
            )
        status = response.status
        if status is None:
            raise ExecError("exec plugin didn't return a status field")
        if bool(status.client_certificate_data) != bool(status.client_key_data):
            raise ExecError("exec plugin returned only certificate or key, not both")
        if not status.token and not status.client_certificate_data:
            raise ExecError("exec plugin didn't return a token or cert/key pair")
        return status


def _parse_output(output: bytes) -> object:
    """Parses the plugin's output as JSON or YAML. As in client-go, null fields are treated as absent."""
    try:
        tree = msgspec.json.decode(output)
    except msgspec.DecodeError:
        tree = msgspec.json.decode(yaml_to_json(output))
    if tree is None:
        raise ValueError("the plugin printed no ExecCredential")
    return _without_nulls(tree)


def _without_nulls(tree: object) -> object:
    if isinstance(tree, dict):
        return {name: _without_nulls(value) for name, value in tree.items() if value is not None}
    return tree


def _has_terminal() -> bool:
    return sys.stdin is not None and not sys.stdin.closed and sys.stdin.isatty()
