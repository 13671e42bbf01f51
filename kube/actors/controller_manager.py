"""The controller manager: one actor for each controller, and one informer for each resource that controllers watch."""

import math
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Struct

from kube.actors.controller import AddAfter, ControllerActor, SourceSynced
from kube.actors.controller import Message as ControllerMessage
from kube.actors.host_controller import GuardedController
from kube.actors.informer import ActorInformer, InformerFactory
from kube.actors.runtime.actor import Actor
from kube.actors.runtime.ask import Reply, Request
from kube.actors.runtime.errors import ActorStoppedError
from kube.actors.runtime.ref import Ref
from kube.api.resources import Resource, ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.errors import ApiError
from kube.base.arguments import require_lists
from kube.base.callbacks import is_host_code, require_non_async_function
from kube.base.concurrency.backpressure import Backlog
from kube.base.concurrency.checkpoints import checkpoint
from kube.base.concurrency.host_tasks import call_in_host_task
from kube.base.concurrency.offload import offload
from kube.base.durations import Span, to_seconds
from kube.base.logging import USER, get_logger
from kube.base.unpatched import asyncio
from kube.client.cache.consistency import CacheConsistentReconciler, ConsistencyStore, WriteRecordingTransport
from kube.client.cache.lister import Lister
from kube.client.cache.mutation_detector import MutationDetector
from kube.client.custom_kinds import CustomResourceTracker
from kube.client.event_broadcaster import EventBroadcaster
from kube.client.interface import Transport
from kube.client.typed import TypedClient
from kube.client.workqueue import RateLimiter
from kube.controllers.activation import ACTIVATION
from kube.controllers.cache_metrics import register_cache_gauges
from kube.controllers.framework.interface import Environment, ManagedController, Watch
from kube.controllers.framework.metrics import make_stale_sync_counter
from kube.controllers.framework.missed import WatchHandlerRetrier
from kube.controllers.initializers import NewController, is_built_in
from kube.controllers.names import EVENT_SOURCES, QUEUES, SERVICE_ACCOUNTS, select_enabled_controllers


class WaitSynced(Request[None]):
    """A request that is answered once all informer caches have synced."""


class ActivateController(Struct, frozen=True):
    """Tells the manager to start the named controller, because an object that it handles now exists."""

    name: str


class CheckControllerStateRequest(Request[dict[str, list[str]]]):
    """Asks the manager how each controller's in-memory state differs from what a restart would rebuild. Use
    it only in tests, on an idle cluster.
    """


RATE_LIMITERS: Final[Mapping[str, Callable[[], RateLimiter]]] = frozendict(
    {
        "namespace": partial(RateLimiter, max_delay=60.0),
        "job": partial(RateLimiter, 1.0, 60.0, burst=math.inf),
        "endpointslice": partial(RateLimiter, base_delay=1.0),
    }
)
"""The rate limiters of controllers whose back-off differs from the default."""


CONCURRENT_CALLS: Final = 128
"""The maximum number of concurrent API calls in one ``gather``. The limit keeps one large batch from delaying
the requests of other reconciles.
"""


async def gather_api_calls[R](calls: Sequence[Callable[[], Awaitable[R]]]) -> list[R | Exception]:
    """Implements ``Environment.gather`` on the event loop. The calls start in the given order. If the caller
    is cancelled, so are all calls.

    API errors and connection errors are returned as results. Any other exception is a bug in the caller, and
    is raised after all calls have finished.
    """
    if len(calls) == 1:
        try:
            return [await calls[0]()]
        except (ApiError, OSError) as error:
            return [error]
    results: list[Any] = [None] * len(calls)
    pending = deque(enumerate(calls))

    async def run_pending_calls() -> None:
        while pending:
            number, call = pending.popleft()
            await checkpoint(queue="controllers")
            try:
                results[number] = await call()
            except Exception as error:  # noqa: BLE001  # it is returned or raised below
                results[number] = error

    workers = [run_pending_calls() for _ in range(min(len(calls), CONCURRENT_CALLS))]
    for result in (*await asyncio.gather(*workers, return_exceptions=True), *results):
        if isinstance(result, BaseException) and not isinstance(result, (ApiError, OSError)):
            raise result
    return results


async def _gather_host_calls[R](calls: Sequence[Callable[[], Awaitable[R]]]) -> list[R | Exception]:
    return await gather_api_calls([partial(call_in_host_task, call) for call in calls])


class ControllerManager(Actor[WaitSynced | ActivateController]):
    """Starts the given controllers in order, sharing one transport. Controllers listed in ``ACTIVATION``
    start on demand.
    """

    stop_timeout: Final = 1.0  # type: ignore[misc]  # overrides a ClassVar with a constant

    def __init__(
        self,
        transport: Transport,
        initializers: Mapping[str, NewController],
        *,
        controllers: Sequence[str] = ("*",),
        resources: ResourceTable | None = None,
        detector: MutationDetector | None = None,
        activated: set[str] | None = None,
        watch_crds: bool = True,
    ) -> None:
        """``resources`` lists the served resources, by default the built-in ones. If ``watch_crds`` is false,
        ``resources`` must also list the custom resources.

        After a restart, pass the same ``activated`` set again.
        """
        self._watch_crds = watch_crds
        self._activated = set() if activated is None else activated
        """The on-demand controllers that have been started."""
        self._transport = transport
        self._resources = resources
        for name, initializer in initializers.items():
            require_non_async_function(f"the initializer of {name}", initializer)
        self._initializers = initializers
        require_lists("ControllerManager", controllers=controllers)
        self._names = select_enabled_controllers(initializers, controllers)
        self._detector = detector
        self._broadcaster: EventBroadcaster | None = None
        self._running: dict[str, tuple[ManagedController, ConsistencyStore]] = {}
        self._on_kind_added: dict[str, Callable[[Resource], None]] = {}
        """For each controller that watches all kinds, the callback to run when a new kind is served."""
        self._on_kind_removed: dict[str, Callable[[Resource], None]] = {}
        """For each controller that watches all kinds, the callback to run when a kind is removed."""

    def on_start(self) -> Awaitable[None] | None:
        context = self.context
        tasks = context.tasks
        self._writer = WriteRecordingTransport(self._transport, lambda: tasks.closed)
        self._client = TypedClient(self._writer, resources=self._resources)
        self.informers = InformerFactory(
            context, self._transport, self._client.resources, detector=self._detector
        )
        self._broadcaster = EventBroadcaster(
            TypedClient(self._transport),
            context.clock,
            context.rng,
            metrics=context.metrics,
        )
        self.context.metrics.register_callback(
            "running_managed_controllers",
            "1 for each running controller.",
            lambda: [((name, "kube-controller-manager"), 1) for name in self._running],
            labels=("name", "manager"),
        )
        self._kinds = CustomResourceTracker(self._client.resources)
        if not self._watch_crds or all(map(is_built_in, self._names)):
            self._start_controllers()
            return None
        return self._load_crds_and_start_controllers()

    async def _load_crds_and_start_controllers(self) -> None:
        """Loads the CRDs first, because user-defined controllers need listers for custom resources as soon as
        they start.
        """
        try:
            for crd in await TypedClient(self._transport).list(CustomResourceDefinition):
                self._kinds.apply_crd_change(None, crd)
        except ApiError as error:  # continue, because controllers of built-in kinds don't need the CRDs
            get_logger(USER).warning("custom resources can't be watched without their CRDs", error=str(error))
        self._start_controllers()

    def _start_controllers(self) -> None:
        # A controller that ran before a restart starts at once, to clean up after objects deleted meanwhile.
        later = [name for name in self._names if name in ACTIVATION and name not in self._activated]
        for name in self._names:
            if name not in later:
                self._start_controller(name)
        self._start_controllers_on_demand(later)
        if self._watch_crds:
            self.informers.informer(CustomResourceDefinition).add_handler(
                "custom kinds", self._on_crd_changed
            )

    def _on_crd_changed(
        self, old: CustomResourceDefinition | None, new: CustomResourceDefinition | None
    ) -> tuple[()]:
        gone, come = self._kinds.apply_crd_change(old, new)
        if gone is not None:
            self.informers.stop(gone, is_deleted=new is None)
            for forget in self._on_kind_removed.values():
                forget(gone)
        if come is not None:
            for follow in self._on_kind_added.values():
                follow(come)
        return ()

    @property
    def has_synced(self) -> bool:
        """Whether the controllers have started, and all their informers have received their initial lists."""
        return bool(self._running) and self.informers.has_synced

    async def on_stop(self) -> None:
        if self._broadcaster is not None:
            await self._broadcaster.aclose()

    def receive(
        self, message: WaitSynced | ActivateController | CheckControllerStateRequest
    ) -> Reply[None] | dict[str, list[str]] | None:
        if isinstance(message, ActivateController):
            self._activated.add(message.name)
            self._start_controller(message.name)
            return None
        if isinstance(message, CheckControllerStateRequest):
            found = {name: self._find_inconsistencies(*running) for name, running in self._running.items()}
            return {name: differences for name, differences in found.items() if differences}
        return self.context.answer_later(self.informers.wait_synced(), name="wait synced")

    @staticmethod
    def _find_inconsistencies(controller: ManagedController, store: ConsistencyStore) -> list[str]:
        compare = getattr(controller, "differences", tuple)
        return [*compare(), *(f"{key} waits for a cache" for key in store.keys_awaiting_cache_sync())]

    def _start_controllers_on_demand(self, names: Iterable[str]) -> None:
        """Arranges for each named controller to start when the first object that it handles appears."""
        me = self.context.self_ref
        waiting: dict[ActorInformer[Any], dict[str, Callable[[Any], bool]]] = {}
        for name in names:
            for resource, is_work in ACTIVATION[name].items():
                if resource in self._client.resources:  # some API versions are disabled by default
                    waiting.setdefault(self.informers.informer(resource), {})[name] = is_work

        def activate_needed_controllers(
            tests: Mapping[str, Callable[[Any], bool]], _old: Any, new: Any
        ) -> Sequence[Any]:
            if new is None:
                return ()
            found = [name for name, is_work in tests.items() if is_work(new)]
            for name in found:
                remove_activation_triggers(name)
            return [(me, ActivateController(name)) for name in found]

        def remove_activation_triggers(name: str) -> None:
            for informer, tests in waiting.items():
                if tests.pop(name, None) is not None and not tests:
                    informer.remove_handler("activation")

        for informer, tests in waiting.items():
            informer.add_handler("activation", partial(activate_needed_controllers, tests))

    def _start_controller(self, name: str) -> None:
        initializer, broadcaster = self._initializers[name], self._broadcaster
        assert broadcaster is not None
        recorder = broadcaster.recorder(EVENT_SOURCES.get(name, f"{name}-controller"))
        ref: Ref[ControllerMessage]

        def enqueue_after(key: str, seconds: Span) -> None:
            delay = to_seconds(seconds, "the delay")
            try:
                ref.tell(AddAfter(key, delay) if delay > 0 else key)
            except ActorStoppedError:
                return

        environment = Environment(
            client=TypedClient(
                self._writer,
                resources=self._client.resources,
                service_account=SERVICE_ACCOUNTS.get(name, f"{name}-controller") if is_built_in(name) else "",
            ),
            listers=self.informers,
            recorder=recorder,
            now=self.context.clock.now,
            monotonic=self.context.clock.monotonic,
            rng=self.context.rng.fork(name),
            gather=gather_api_calls if is_built_in(name) else _gather_host_calls,
            enqueue_after=enqueue_after,
            rest=partial(checkpoint, queue="controllers"),
            metrics=self.context.metrics,
            offload=offload,
        )

        caches: dict[str, Lister[Any]] = {}
        store = ConsistencyStore(
            self._transport,
            caches,
            lambda key: enqueue_after(key, 0),
            make_stale_sync_counter(self.context.metrics, name, self._client.resources),
        )

        def create_actor() -> ControllerActor:
            controller = initializer(environment)
            if is_host_code(controller):
                controller = GuardedController(controller)
            self._running[name] = controller, store
            changes = WatchHandlerRetrier(controller, self.informers, enqueue_after)
            # Requeue the keys that were waiting for the cache when the actor restarted. If such a key's
            # object was deleted, no informer would requeue it.
            first = (
                *store.keys_awaiting_cache_sync(),
                *getattr(controller, "startup_reconcile_keys", tuple)(),
            )
            backlog = Backlog(stage="controllers")
            return ControllerActor(
                controller.name,
                CacheConsistentReconciler(store, changes),
                subscribe=lambda own: self._subscribe_controller_watches(
                    controller.name, changes, own, caches, first, backlog=backlog
                ),
                queue=QUEUES.get(name, getattr(controller, "queue_name", name)),
                workers=controller.workers,
                rate_limiter=RATE_LIMITERS.get(name),
                is_built_in=is_built_in(name),
                backlog=backlog,
            )

        ref = self.context.spawn(create_actor, name=name)
        register_cache_gauges(self.context.metrics, name, self.informers)

    def _subscribe_controller_watches(
        self,
        name: str,
        changes: WatchHandlerRetrier,
        ref: Ref[ControllerMessage],
        caches: dict[str, Lister[Any]],
        first: Iterable[str],
        *,
        backlog: Backlog,
    ) -> list[str]:
        for key in first:
            ref.tell(key)
        if caches:  # the controller is restarting, so remove its old informer handlers
            self.informers.remove_handlers(f"{name}/")

        def add_watch_handler(number: int, watch: Watch[Any]) -> str:
            informer = self.informers.informer(watch.kind, watch.namespace, watch.label_selector)
            if not (watch.namespace or watch.label_selector):  # a partial cache never shows some writes
                caches[informer.selection.resource.storage_prefix] = informer.lister
            for index, function in watch.indexes.items():
                informer.add_index(index, function)
            source = f"{name}/{number}"
            synced = SourceSynced(source)
            if watch.keys is None:
                informer.add_handler(source, None, on_synced=((ref, synced),))
            else:
                missed = partial(changes.record_failed_change, number)
                informer.add_key_subscriber(
                    source, watch.keys, ref, missed=missed, on_synced=synced, causes=backlog.causes
                )
            return source

        def watch_resource(resource: Resource) -> None:
            if (number := changes.add_watch_for_new_kind(resource)) is not None:
                add_watch_handler(number, changes.watches[number])

        def unwatch_resource(resource: Resource) -> None:
            changes.remove_watch(resource)
            caches.pop(resource.storage_prefix, None)

        sources = [add_watch_handler(number, watch) for number, watch in changes.watches.items()]
        if changes.watches_all_kinds:
            self._on_kind_added[name] = watch_resource
            self._on_kind_removed[name] = unwatch_resource
            known = {watch.kind for watch in changes.watches.values()}
            for resource in self._kinds.served_resources():
                if resource.gvr not in known:  # the CRD was created after the controller
                    watch_resource(resource)
        return sources
