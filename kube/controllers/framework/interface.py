"""The controller interface. A controller watches kinds, maps changes to keys, and reconciles each key. It
reads caches through listers, gets the time from its environment, decides in pure functions, and writes
through the client it is given. ``kube.actors.controller_manager`` runs it with a work queue.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Generic, Protocol, TypeVar, overload

from msgspec import Struct, field

from kube.apimachinery.errors import ignoring, is_not_found
from kube.base.callbacks import require_sync
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from kube.client.cache.lister import Lister
from kube.client.cache.store import IndexFunction
from kube.client.events import EventRecorder
from kube.client.keys import HasMetadata
from kube.client.typed import TypedClient
from kube.client.workqueue import InvalidObjectError, Result

__all__ = [
    "NOT_CACHED",
    "Controller",
    "Environment",
    "Gather",
    "InvalidObjectError",
    "Keys",
    "Result",
    "Watch",
    "delete",
    "describe_stale_keys",
    "own_key",
]

T = TypeVar("T", bound=HasMetadata)
R = TypeVar("R")

NOT_CACHED: Final = Result(5.0)
"""Requeues a key whose object exists on the server but not yet in the cache. Waiting for an event is not
enough, because a relist misses objects that were created and deleted in between.
"""

Keys = Callable[[T | None, T | None], Iterable[str]]
"""Maps a change (old, new) to the keys to reconcile. It must be fast, because it runs for every change."""

Now = Callable[[], float]
"""Returns seconds since the epoch (``Environment.now``) or monotonic seconds (``Environment.monotonic``)."""


class Gather(Protocol):
    """Runs calls concurrently, spread over several event loop iterations if necessary. Returns each call's
    result or exception, in order.
    """

    async def __call__(self, calls: Sequence[Callable[[], Awaitable[R]]], /) -> list[R | Exception]: ...


class Watch(Struct, Generic[T], frozen=True):
    """Declares an informer that a controller needs. Omit ``keys`` if only the lister is used. ``indexes`` are
    added to the shared cache, so their names should start with the controller's name.
    """

    kind: type[T] | tuple[str, str, str]
    keys: Keys[T] | None = None
    indexes: Mapping[str, IndexFunction[T]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        require_sync("the function keys of a Watch", self.keys)
        for function in self.indexes.values():
            require_sync("an index function", function)


class Listers(Protocol):
    @overload
    def lister(self, kind: type[T]) -> Lister[T]: ...
    @overload
    def lister(self, kind: tuple[str, str, str]) -> Lister[Any]: ...


class Environment(Struct, frozen=True, kw_only=True):
    """The dependencies of a controller. ``client`` uses the controller's own identity. ``enqueue_after(key,
    seconds)`` adds a key to the controller's queue. Long-running work awaits ``rest()`` between steps, which
    yields to other tasks once the controllers' time slice is used up. ``unhurried`` runs a long blocking
    function in a thread.
    """

    client: TypedClient
    listers: Listers
    recorder: EventRecorder
    now: Now
    monotonic: Now
    chance: SeededRandom
    gather: Gather
    enqueue_after: Callable[[str, float], None]
    rest: Callable[[], Awaitable[None]]
    metrics: Metrics
    unhurried: Callable[[Callable[[], Any]], Awaitable[Any]]


class Controller(Protocol):
    """A controller never reconciles the same key concurrently. If ``reconcile`` raises, the key is requeued
    with backoff. A new instance is created after every restart. A stateful controller may define
    ``differences() -> Iterable[str]``, which lists how its state differs from that of a new instance. A
    controller that watches all kinds defines ``watch_of(row) -> Watch | None``, which is called for each new
    custom resource. If it stores the resource, it also defines ``forget_kind(row)``, which is called when the
    kind stops being served. A controller that manages state outside the API defines ``first_keys()``, which
    returns the keys to reconcile at startup.
    """

    name: str
    """The Kubernetes name, such as ``replicaset``, which is used for the queue, in logs and in ``--controllers``."""
    workers: int

    def watches(self) -> Sequence[Watch[Any]]: ...

    async def reconcile(self, key: str) -> Result: ...


async def delete(client: TypedClient, obj: HasMetadata, **options: Any) -> None:
    """Deletes an object with the options of ``TypedClient.delete``, ignoring NotFound errors."""
    metadata = obj.metadata
    with ignoring(is_not_found):
        await client.delete(type(obj), metadata.name, namespace=metadata.namespace, **options)


def describe_stale_keys(keys: Iterable[str], lister: Lister[Any]) -> list[str]:
    """Returns a message for each key whose object has been deleted, for use in ``differences``."""
    return [f"{key} was deleted but is still tracked" for key in keys if lister.get_by_key(key) is None]


def own_key(old: HasMetadata | None, new: HasMetadata | None) -> tuple[str, ...]:
    """A ``Watch.keys`` function that returns the key of the changed object itself."""
    obj = old if new is None else new
    assert obj is not None
    namespace = obj.metadata.namespace
    return (f"{namespace}/{obj.metadata.name}" if namespace else obj.metadata.name,)


def own_key_if(test: Callable[[Any], object]) -> Callable[[Any, Any], tuple[str, ...]]:
    """Returns a variant of ``own_key`` that only enqueues objects for which ``test`` is true."""
    return lambda old, new: own_key(old, new) if test(old if new is None else new) else ()
