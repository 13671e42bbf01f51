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
"""The result that requeues a key whose object exists on the server but is not in the cache yet. A watch event
may never arrive, because an informer that relists does not see objects that were created and deleted while it
was disconnected.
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
    """The dependencies of a controller. ``client`` authenticates as the controller. ``enqueue_after(key,
    seconds)`` adds a key to the controller's queue after a delay. Long-running work should await ``rest()``
    between steps, so that other tasks can run once the controllers have used up their time slice.
    ``unhurried`` runs a long blocking function in a thread.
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
    """The interface of a controller. The same key is never reconciled concurrently. If ``reconcile`` raises,
    the key is requeued with backoff. Every restart creates a new instance.

    A controller may also define these methods:

    - ``differences()`` describes how its state differs from that of a new instance.
    - ``watch_of(row)`` returns the Watch for a new custom resource, or None.
    - ``forget_kind(row)`` drops its references to a resource that is no longer served.
    - ``first_keys()`` returns the keys to reconcile at startup, for state outside the API.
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
    """Returns a message for each key whose object is missing from the cache. Controllers use this in
    ``differences`` to report leaked state.
    """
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
