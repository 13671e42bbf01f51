"""The core of an API server over a store with one member, for the tests of this folder."""

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any

import pytest
from msgspec.structs import replace

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.resources import Resource, ResourceTable, build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Namespace, ServiceAccount
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import DeleteOptions, ObjectMeta
from kube.apiserver.admission.chain import AdmissionChain
from kube.apiserver.admission.plugins.chain import default_chain
from kube.apiserver.authorization.interface import ALLOW_ALL
from kube.apiserver.backend.verbs import VerbDispatcher
from kube.apiserver.local import LocalTransport
from kube.apiserver.registry.context import RequestTelemetry
from kube.apiserver.registry.rest import Registry, StatusResult
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.registry.table import install_all_resources as install_all
from kube.apiserver.registry.table import install_resource
from kube.apiserver.storage.factory import StorageFactory
from kube.apiserver.storage.interface import ListResult, StoredEvent
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.client.interface import ApiRequest, RequestOptions
from kube.store.local import LocalStore, StoreConfig
from tests.both_lists import move_to_init_containers
from tests.clock import FakeClock
from tests.counts import restoring_counts
from tests.decoys import copy_to_other_namespace
from tests.leftovers import assert_store_released, leaving_nothing
from tests.round_trips import export_and_read

ADMIN = UserInfo(username="admin", groups=("system:masters",))


@dataclass
class Sink:
    """Collects the events of a watch, and refuses them after ``room`` batches."""

    room: int = 1_000_000
    batches: list[list[StoredEvent]] = field(default_factory=list)
    ends: list[ApiError | None] = field(default_factory=list)

    def deliver(self, events: Any) -> bool:
        if len(self.batches) >= self.room:
            return False
        self.batches.append(list(events))
        return True

    def closed(self, error: ApiError | None) -> None:
        self.ends.append(error)

    @property
    def events(self) -> list[StoredEvent]:
        return [event for batch in self.batches for event in batch]

    @property
    def seen(self) -> list[tuple[str, str]]:
        """Types and names."""
        return [(event.type, event.entry.object.metadata.name) for event in self.events]


@pytest.fixture
async def store(request: pytest.FixtureRequest) -> AsyncIterator[LocalStore]:
    """One member, with the host's clock."""
    clock = SystemClock()
    async with leaving_nothing(), ActorSystem(clock=clock, rng=SeededRandom(7)) as system:
        store = LocalStore(StoreConfig(), clock, SeededRandom(8))
        await start_store_member_actors(system, store)
        yield store
        assert_store_released(store, leaves_leases="leaves_leases" in request.keywords)
        await store.aclose()


@pytest.fixture
async def tasks() -> AsyncIterator[TaskOwner]:
    async with TaskOwner("test") as owner:
        yield owner


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
async def factory(store: LocalStore, clock: FakeClock) -> AsyncIterator[StorageFactory]:
    factory = StorageFactory(store, clock)
    yield factory
    await factory.aclose()


@pytest.fixture
def table() -> ResourceTable:
    return build_builtin_resource_table()


MakeStrategy = Callable[[Resource], RegistryStrategy]


class Server:
    """Resources are installed when they are asked for, by default with the generic strategy."""

    def __init__(
        self, factory: StorageFactory, table: ResourceTable, clock: FakeClock, admission: AdmissionChain
    ) -> None:
        self.factory = factory
        self.table = table
        self.clock = clock
        self.registry = Registry(table)
        self.verbs = VerbDispatcher(self.registry, ALLOW_ALL, admission, clock=clock, chance=SeededRandom(3))
        self.client = LocalTransport(self.verbs, ADMIN)

    def row(self, plural: str, group: str = "", version: str = "v1") -> Resource:
        found = self.table.get(group, version, plural)
        assert found is not None
        return found

    def install(
        self,
        plural: str,
        group: str = "",
        make: MakeStrategy = RegistryStrategy,
        version: str = "v1",
        **changes: Any,
    ) -> RegistryStore:
        """``changes`` are other values for the fields of the resource's row."""
        row = replace(self.row(plural, group, version), **changes)
        return install_resource(self.registry, row, self.factory.storage, make(row))


@pytest.fixture
def admission() -> AdmissionChain:
    return AdmissionChain()


@pytest.fixture
async def server(
    factory: StorageFactory, table: ResourceTable, clock: FakeClock, admission: AdmissionChain
) -> AsyncIterator[Server]:
    server = Server(factory, table, clock, admission)
    async with aclosing(server.verbs), restoring_counts(), aclosing(server.client):
        yield server
        for watch in list(server.verbs.open_watches.values()):  # a test may open one without the client
            watch.handle.finish()


@pytest.fixture
def sink() -> Sink:
    return Sink()


@pytest.fixture
def make_sink() -> type[Sink]:
    return Sink


class Api(Server):
    """All resources, with their own strategies and the default admission plugins.

    Each written object gets a decoy. A pod that is forbidden must stay so if its containers become init containers.
    """

    def __init__(self, factory: StorageFactory, table: ResourceTable, clock: Any, guard: Any = None) -> None:
        super().__init__(factory, table, clock, AdmissionChain())
        self.client_verbs = self.verbs
        reviews = {(row.group, row.plural): object() for row in table if not row.stored}
        components = {"scheduler": lambda: "it is gone", "etcd-0": lambda: ""}
        self.stores = install_all(
            self.registry, factory.storage, reviews=reviews, components=components, guard=guard
        )
        chain = default_chain(self.stores, ALLOW_ALL, clock=clock, chance=SeededRandom(4))
        self.verbs = VerbDispatcher(self.registry, ALLOW_ALL, chain, clock=clock, chance=SeededRandom(3))
        self.warnings: list[str] = []
        self.annotations: dict[str, tuple[str, str]] | None = None
        """Receives the audit annotations, if a test sets it."""
        self.has_decoys = True
        self.created: dict[tuple[str, str, str], Any] = {}

    async def call(
        self, verb: Any, kind: type, name: str = "", body: Any = None, namespace: str = "default", **more: Any
    ) -> Any:
        """The object or the Status of the answer. ``more``: ``subresource``, ``user``, and fields of the options."""
        subresource, user = more.pop("subresource", ""), more.pop("user", ADMIN)
        zero: Any = kind()
        row = self.table.by_api_version(zero.api_version, zero.kind)
        assert row is not None
        request = ApiRequest(
            verb=verb,
            resource=row,
            namespace=namespace if row.namespaced else "",
            name=name,
            subresource=subresource,
            body=body,
            options=RequestOptions(**more),
        )
        self.warnings = []
        try:
            audit = None if self.annotations is None else RequestTelemetry(annotations=self.annotations)
            result: Any = await self.verbs.call(request, user, self.warnings, observation=audit)
        except ApiError as error:
            if verb == "create" and error.code == 403 and self.has_decoys:
                await self._check_refusal_of_init_containers(request, user)
            raise
        if isinstance(result, ListResult):
            return [entry.object for entry in result.entries]
        if isinstance(result, StatusResult):
            return result.status
        if self.has_decoys:
            await copy_to_other_namespace(self.stores, request, result.object)
        # A namespace's later labels can decide whether its objects are accepted.
        is_recorded = verb == "create" or (verb == "update" and kind is Namespace)
        if is_recorded and row.stored and not subresource and not request.options.dry_run:
            self.created[row.kind, request.namespace, result.object.metadata.name] = result.object
        return result.object

    async def _check_refusal_of_init_containers(self, request: ApiRequest, user: UserInfo) -> None:
        if moved := move_to_init_containers(request.body):
            dry_run = replace(request, body=moved, options=replace(request.options, dry_run=True))
            with pytest.raises(ApiError, check=lambda error: error.code == 403):
                await self.verbs.call(dry_run, user, [])

    async def aclose(self) -> None:
        await self.client.aclose()
        await self.client_verbs.aclose()
        await self.verbs.aclose()

    async def create(self, obj: Any, **more: Any) -> Any:
        return await self.call("create", type(obj), body=obj, **more)

    async def get(self, kind: type, name: str, **more: Any) -> Any:
        return await self.call("get", kind, name, **more)

    async def update(self, obj: Any, **more: Any) -> Any:
        return await self.call("update", type(obj), obj.metadata.name, obj, **more)

    async def delete(self, kind: type, name: str, **options: Any) -> Any:
        return await self.call("delete", kind, name, delete=DeleteOptions(**options))


@pytest.fixture
def guard() -> None:
    """Users may grant any rights, unless a test has an EscalationGuard here."""


@pytest.fixture
async def bare_api(
    request: pytest.FixtureRequest,
    guard: Any,
    factory: StorageFactory,
    table: ResourceTable,
    clock: FakeClock,
) -> AsyncIterator[Api]:
    """The server as it starts: without a namespace. In the end, an export of what was created must load elsewhere."""
    api = Api(factory, table, clock, guard)
    api.has_decoys = "no_decoys" not in request.keywords
    yield api
    await api.aclose()
    created = list(api.created.values())
    # Many tests create only the objects of the fixture ``api``.
    if not all(isinstance(each, Namespace | ServiceAccount) for each in created):
        await _load_into_another_server(created, table, clock)


async def _load_into_another_server(created: list[Any], table: ResourceTable, clock: FakeClock) -> None:
    """Without admission, because its verdict depends on the order of the test's steps."""
    async with ActorSystem(clock=SystemClock(), rng=SeededRandom(9)) as system:
        store = LocalStore(StoreConfig(), system.clock, SeededRandom(10))
        await start_store_member_actors(system, store)
        async with (
            aclosing(store),
            aclosing(StorageFactory(store, clock)) as factory,
            aclosing(Api(factory, table, clock)) as other,
        ):
            # Other seeds than the first server's, so that the objects get other UIDs.
            await other.verbs.aclose()
            other.verbs = VerbDispatcher(
                other.registry, ALLOW_ALL, AdmissionChain(), clock=clock, chance=SeededRandom(11)
            )
            for each in export_and_read(created, table):
                is_needed = isinstance(each, Namespace)
                await other.create(each, namespace=each.metadata.namespace, dry_run=not is_needed)


@pytest.fixture
async def api(bare_api: Api) -> Api:
    """The server with the namespace default and its service account."""
    await bare_api.create(Namespace(metadata=ObjectMeta(name="default")))
    await bare_api.create(ServiceAccount(metadata=ObjectMeta(name="default", namespace="default")))
    return bare_api
