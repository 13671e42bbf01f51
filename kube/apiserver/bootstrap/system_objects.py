"""Creates the objects that every cluster has when the API server starts, and recreates them if they are deleted."""

from collections.abc import Awaitable, Callable
from contextlib import aclosing
from typing import Final

from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.request_header import RequestHeader
from kube.apiserver.bootstrap.kubernetes_service import ApiServerAddress
from kube.apiserver.bootstrap.master_leases import MasterLeases
from kube.apiserver.bootstrap.objects import DefaultObjectBootstrapper
from kube.apiserver.http.address import PLACEHOLDER_IP
from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.store.errors import StoreError

REPAIR_INTERVAL_SECONDS: Final = 10.0
"""The interval between checks of the system objects, in seconds (upstream's
DefaultEndpointReconcilerInterval).
"""
PLACEHOLDER_SERVER_ADDRESS: Final = ApiServerAddress(port=6443, ip=PLACEHOLDER_IP)
"""A placeholder, because the Endpoints need an address even if no API server is listening."""
_RETRY: Final = Backoff(initial=0.05, cap=2.0)


class SystemObjectReconciler:
    def __init__(
        self,
        bootstrap: DefaultObjectBootstrapper,
        clock: Clock,
        *,
        service_ip: str,
        address: ApiServerAddress,
        leases: MasterLeases | None,
        authorities: tuple[str, RequestHeader],
    ) -> None:
        """``leases`` is None unless the cluster has several API servers.

        ``authorities`` holds the client CA bundle in PEM format and the authenticating proxy settings.
        """
        self._bootstrap = bootstrap
        self._clock = clock
        self._service_ip = service_ip
        self._address = address
        self._leases = leases
        self._authorities = authorities
        self._alive: tuple[ApiServerAddress, ...] = ()
        self._lock = asyncio.Lock()
        self._errors: dict[object, str] = {}
        self._log = get_logger(__name__)

    async def ensure_authentication_config(self) -> None:
        """Writes the `extension-apiserver-authentication` ConfigMap. Raises ApiError."""
        await self._bootstrap.ensure_authentication_config(*self._authorities)

    async def ensure_service(self) -> None:
        """Writes the `kubernetes` Service. Raises ApiError."""
        await self._bootstrap.ensure_kubernetes_service(self._service_ip, self._address.port)

    async def set_advertised_address(self, address: ApiServerAddress) -> None:
        """Changes the address that this server publishes for the `kubernetes` Service. The Service and its
        endpoints keep the old address until they are next written. Raises StoreError.
        """
        self._address = address
        if self._leases is not None:
            await self._leases.change_address(address)

    async def ensure_endpoints(self) -> None:
        """Writes the endpoints of the `kubernetes` Service. Raises ApiError or StoreError."""
        async with self._lock:
            alive = (
                (self._address,)
                if self._leases is None
                else await self._leases.ensure_lease_and_list_api_servers()
            )
            await self._bootstrap.ensure_kubernetes_endpoints(
                alive or (PLACEHOLDER_SERVER_ADDRESS,), tidy=alive != self._alive
            )
            self._alive = alive

    async def run_repair_loop(self) -> None:
        """Runs until cancelled. Once per period, restores the system objects if any of them has changed."""
        began = self._clock.monotonic()
        repairs = (
            self._bootstrap.ensure_namespaces,
            self.ensure_authentication_config,
            self._recreate_missing_service,
            self.ensure_endpoints,
        )
        await self._clock.sleep(REPAIR_INTERVAL_SECONDS)
        while True:
            async with self._bootstrap.watch_system_objects() as changed:
                while True:
                    for repair in repairs:
                        await self._run_and_log_errors(repair)
                    if not self._errors:
                        await changed.wait()
                    await self._clock.sleep(
                        REPAIR_INTERVAL_SECONDS - (self._clock.monotonic() - began) % REPAIR_INTERVAL_SECONDS
                    )
                    if changed.has_ended:
                        break
                    changed.clear()

    async def _recreate_missing_service(self) -> None:
        await self._bootstrap.ensure_kubernetes_service(self._service_ip, self._address.port, update=False)

    async def watch_api_servers(self, leases: MasterLeases) -> None:
        """Update the Service's endpoints when API servers start or stop."""
        attempt = 0
        while True:
            try:
                async with aclosing(leases.watch_changes()) as changes:
                    async for _ in changes:
                        attempt = 0
                        await self._run_and_log_errors(self.ensure_endpoints)
            except StoreError as error:
                self._log.debug("API servers cannot be watched", error=str(error))
            await self._clock.sleep(_RETRY.delay(attempt))
            attempt += 1

    async def _run_and_log_errors(self, work: Callable[[], Awaitable[None]]) -> None:
        """Runs `work` and logs its error, unless the previous run failed with the same error. The calling
        loop retries the work later.
        """
        try:
            await work()
            self._errors.pop(work, None)
        except (ApiError, StoreError) as error:
            if self._errors.get(work) != str(error):
                self._errors[work] = str(error)
                self._log.warning("system object could not be written", error=str(error))
