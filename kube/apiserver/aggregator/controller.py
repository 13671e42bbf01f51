"""Watches APIServices, creates those for local API groups, and discovers the resources of extension servers."""

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from functools import cached_property, partial
from typing import Final

from msgspec.structs import replace

from kube.api.releases.features import LATEST, EnabledFeatureGates
from kube.api.types.apiregistration_v1 import APIService
from kube.apimachinery.errors import ApiError, is_already_exists, is_conflict, is_not_found
from kube.apimachinery.meta.v1 import APIResourceList
from kube.apiserver.aggregator.api_services import AUTOMANAGED, local_api_services
from kube.apiserver.aggregator.rest import ExtensionServerRestHandler
from kube.apiserver.pki import KeyPair
from kube.apiserver.registry.api_services import with_available_condition
from kube.apiserver.registry.rest import Registry, ResourceHandlers
from kube.apiserver.storage.interface import Storage, StoredEvent, WatchOptions
from kube.apiserver.storage.resume import restart_watch
from kube.apiserver.webhook.services import ObjectLookup
from kube.base.backoff import Backoff
from kube.base.clock import Clock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.logging import get_logger
from kube.base.unpatched import asyncio
from kube.client.typed import TypedClient
lazy from kube.api import remote_resources
lazy from kube.apiserver.aggregator import availability, documents, extension_server
lazy from kube.apiserver.aggregator.extension_server import ExtensionServer, GroupVersion
lazy from kube.apiserver.webhook.client import WebhookClient

CHECK_SECONDS: Final = 10.0
"""The interval between checks of an extension server that is available."""
SUBSTITUTE_PRIORITY: Final = 100
"""The discovery priority of an API group, such as metrics.k8s.io, that is served by a built-in replacement
for its extension server. metrics-server uses the same value.
"""
_BACKOFF: Final = Backoff(initial=0.05, cap=2.0)


class Aggregator:
    """The API aggregator. `services` is the storage for APIServices, and `definitions` is the storage for
    CRDs.
    """

    def __init__(
        self,
        services: Storage,
        definitions: Storage,
        *,
        registry: Registry,
        client: TypedClient,
        add: Callable[[APIService], Awaitable[object]],
        outgoing: Callable[[], WebhookClient],
        identity: Callable[[], KeyPair],
        lookups: tuple[ObjectLookup, ObjectLookup],
        clock: Clock,
        features: EnabledFeatureGates = LATEST,
    ) -> None:
        """Takes these dependencies:
        - `add` stores a valid APIService.
        - `lookups` finds Services and EndpointSlices.
        - `outgoing` and `identity` return the HTTP client and client certificate for extension servers.
        """
        self._services = services
        self._unwatched = [services, definitions]
        self._registry = registry
        self._table = registry.table
        self._client = client
        self._add = add
        self._outgoing = outgoing
        self._identity = identity
        self._sends_uid = "RemoteRequestHeaderUID" in features
        self._lookups = lookups
        self._clock = clock
        self._changed = asyncio.Event()
        self._servers: dict[GroupVersion, ExtensionServer] = {}
        self._checks: dict[GroupVersion, asyncio.Task[None]] = {}
        self._tasks = TaskOwner("aggregator")
        self._log = get_logger(__name__)
        self._substitutes: dict[GroupVersion, list[ResourceHandlers]] = {}
        self._substituted: set[GroupVersion] = set()

    def add_substitutes(self, substitutes: Iterable[ResourceHandlers]) -> None:
        """Serves a built-in extension API until a real server registers its group. Call it before `start`."""
        for each in substitutes:
            self._substitutes.setdefault(each.resource.group_version, []).append(each)
        self._serve_builtin_fallback_apis(())

    async def start(self) -> None:
        """Returns once the APIServices for local groups are stored. May be retried if it raises ApiError."""
        while self._unwatched:
            await self._watch_api_services(self._unwatched[0])
            del self._unwatched[0]
        await self._sync_api_services(is_start=True)
        self._tasks.start(self._run_api_service_sync_loop(), name="api services")

    async def aclose(self) -> None:
        await self._tasks.aclose()

    @cached_property
    def documents(self) -> documents.ExtensionServerOpenAPIProvider:
        return documents.ExtensionServerOpenAPIProvider(self._servers)

    def get_extension_server(self, group: str, version: str) -> ExtensionServer | None:
        """Returns the extension server for a group version, or None if it is served locally."""
        return self._servers.get((group, version))

    async def _watch_api_services(self, storage: Storage) -> None:
        """Starts a watch that triggers an APIService sync whenever an object in `storage` changes. Raises ApiError."""
        again = partial(
            restart_watch, "apiservices", partial(self._watch_api_services, storage), self._tasks, self._clock
        )
        await storage.watch(WatchOptions(), _ChangeCallbackWatchSink(self._changed.set, again))

    async def _run_api_service_sync_loop(self) -> None:
        attempt = 0
        while True:
            await self._changed.wait()
            self._changed.clear()
            try:
                await self._sync_api_services()
                attempt = 0
            except ApiError as error:
                self._log.warning("failed to write APIServices", error=error.message)
                await self._clock.sleep(_BACKOFF.delay(attempt))
                attempt += 1
                self._changed.set()

    async def _sync_api_services(self, *, is_start: bool = False) -> None:
        """Creates and deletes APIServices to match the served API groups. APIServices for built-in groups are
        created only at startup.

        Raises ApiError.
        """
        stored: dict[str, APIService] = {
            entry.object.metadata.name: entry.object for entry in self._services.peek_all()
        }
        remote = {
            (service.spec.group, service.spec.version): service
            for service in stored.values()
            if service.spec.service is not None and service.metadata.labels.get(AUTOMANAGED) != "true"
        }
        self._sync_extension_servers(remote)
        # Create no APIService for built-in substitutes such as metrics.k8s.io. The real extension server must
        # be able to install its own.
        others = remote.keys() | self._substitutes.keys()
        wanted = {service.metadata.name: service for service in local_api_services(self._table, others)}
        new = (
            service
            for name, service in wanted.items()
            if name not in stored and (is_start or service.metadata.labels[AUTOMANAGED] == "true")
        )
        await asyncio.gather(
            *(self._write_unless_already_done(partial(self._add, service)) for service in new)
        )
        for name, service in stored.items():
            if service.metadata.labels.get(AUTOMANAGED) != "true":
                continue
            if name not in wanted:
                await self._write_unless_already_done(partial(self._client.delete, APIService, name))
            elif service.spec.service is not None:  # a CRD's APIService stays local while it has this label
                local = replace(service, spec=wanted[name].spec)
                await self._write_unless_already_done(partial(self._client.update, local))

    @staticmethod
    async def _write_unless_already_done(call: Callable[[], Awaitable[object]]) -> None:
        """Performs a write, tolerating that another API server has already done it. Raises ApiError."""
        try:
            await call()
        except ApiError as error:
            if not (is_already_exists(error) or is_not_found(error)):
                raise

    # -- extension servers

    def _sync_extension_servers(self, remote: Mapping[GroupVersion, APIService]) -> None:
        for group_version in self._servers.keys() - remote.keys():
            self._checks.pop(group_version).cancel()
            del self._servers[group_version]
            self._table.unregister_group_version(*group_version)
            self._update_discovery(group_version, None)
        groups = {group for group, _ in remote}
        self._stop_builtin_fallback_apis(groups)
        self._serve_builtin_fallback_apis(groups)
        for group_version, service in remote.items():
            known = self._servers.get(group_version)
            if known is not None and known.service.spec == service.spec:
                known.service = service
                continue
            if known is not None:
                self._checks[group_version].cancel()
            spec = service.spec
            self._table.register_group_version(
                *group_version,
                group_priority=spec.group_priority_minimum,
                version_priority=spec.version_priority,
            )
            server = self._servers[group_version] = extension_server.ExtensionServer(
                service, self._outgoing(), self._identity(), sends_uid=self._sends_uid
            )
            self._checks[group_version] = self._tasks.start(
                self._monitor_availability(server), name=f"check {service.metadata.name}"
            )

    def _serve_builtin_fallback_apis(self, remote_groups: Collection[str]) -> None:
        for group_version, substitutes in self._substitutes.items():
            if group_version[0] not in remote_groups and group_version not in self._substituted:
                self._substituted.add(group_version)
                for each in substitutes:
                    self._registry.install(each)
                    self._table.add(each.resource, group_priority=SUBSTITUTE_PRIORITY)

    def _stop_builtin_fallback_apis(self, remote_groups: Collection[str]) -> None:
        """Stops serving the built-in implementation of an API group once an extension server is registered
        for it. All versions are removed, because clients might otherwise pick a leftover built-in version.
        """
        for group_version, substitutes in self._substitutes.items():
            if group_version[0] in remote_groups and group_version in self._substituted:
                self._substituted.remove(group_version)
                for each in substitutes:
                    self._table.remove(*each.resource.gvr)
                    self._registry.install(
                        ResourceHandlers(
                            resource=each.resource, rest=ExtensionServerRestHandler(self.get_extension_server)
                        )
                    )

    async def _monitor_availability(self, server: ExtensionServer) -> None:
        """Keeps the Available condition up to date for as long as the APIService exists."""
        attempt = 0
        while True:
            server.set_client_certificate(self._identity())
            outcome, found = await availability.check_availability(
                server.service, *self._lookups, server.fetch_discovery_document
            )
            if found is not None:
                self._update_discovery(server.group_version, found)
                await self.documents.refresh(server)
            service = with_available_condition(server.service, outcome, self._clock.now())
            if service is not server.service:
                try:
                    server.service = await self._client.update_status(service)
                except ApiError as error:
                    if not (is_conflict(error) or is_not_found(error)):
                        self._log.warning(
                            "condition not written", service=service.metadata.name, error=error.message
                        )
            attempt = 0 if found is not None else attempt + 1
            await self._clock.sleep(_BACKOFF.delay(attempt) if attempt else CHECK_SECONDS)

    def _update_discovery(self, group_version: GroupVersion, found: APIResourceList | None) -> None:
        """Makes discovery list exactly the resources in `found` for this group version, or no resources if
        `found` is None.
        """
        table = self._table
        resources = (
            {}
            if found is None
            else {
                resource.plural: resource
                for resource in remote_resources.resources_from_discovery(*group_version, found)
            }
        )
        table.set_remote_resources(*group_version, resources)
        for resource in table.resources_in_group_version(*group_version):
            if (
                isinstance(resource, remote_resources.RemoteResource)
                and resources.get(resource.plural) != resource
            ):
                table.remove(*resource.gvr)
        for resource in resources.values():
            self._registry.install(
                ResourceHandlers(
                    resource=resource, rest=ExtensionServerRestHandler(self.get_extension_server)
                )
            )
            if resource.gvr not in table:
                table.add(resource)


class _ChangeCallbackWatchSink:
    """A watch sink that calls back on every change and ignores the events' contents."""

    def __init__(self, changed: Callable[[], None], ended: Callable[[], None]) -> None:
        self._changed = changed
        self._ended = ended

    def deliver(self, _: Sequence[StoredEvent]) -> bool:
        self._changed()
        return True

    def closed(self, _: ApiError | None) -> None:
        self._ended()
