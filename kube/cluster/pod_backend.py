"""Authenticates a coroutine's in-process requests with its pod's token, as the HTTP filters would."""

from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import service_unavailable, unauthorized
from kube.apiserver.authentication.interface import Credentials
from kube.apiserver.loopback import LoopbackBackend
from kube.apiserver.registry.rest import Result
from kube.apiserver.storage.interface import EventSink
from kube.client.interface import ApiRequest, WatchHandle


class PodBackend:
    """Implements Backend. The token decides who the user is, so access ends with the pod or its ServiceAccount."""

    def __init__(
        self, loopback: LoopbackBackend, token_file: Path, has_ended: Callable[[], bool] = bool
    ) -> None:
        self._has_ended = has_ended
        self._loopback = loopback
        self._backend = loopback.build_external_client_backend()
        self._token_file = token_file
        self._token = ""

    async def call(
        self, request: ApiRequest, _user: UserInfo, warnings: list[str], manager: str = ""
    ) -> Result:
        return await self._backend.call(request, await self._authenticate(), warnings, manager)

    async def watch(self, request: ApiRequest, _user: UserInfo, sink: EventSink) -> WatchHandle:
        return await self._backend.watch(request, await self._authenticate(), sink)

    async def connect(self, request: ApiRequest, _user: UserInfo, path: str = "") -> Any:
        return await self._backend.connect(request, await self._authenticate(), path)

    async def _authenticate(self) -> UserInfo:
        if self._has_ended():
            raise unauthorized("Unauthorized: the container has ended")
        instance = self._loopback.instance
        if instance is None:
            raise service_unavailable("the API server is not running")
        # The kubelet renews the token, and removes the file with the pod.
        with suppress(OSError):
            self._token = self._token_file.read_bytes().decode(errors="replace").strip()
        if not self._token:
            raise unauthorized("Unauthorized")
        return await instance.access.authenticator.authenticate(
            Credentials(authorization=f"Bearer {self._token}")
        )
