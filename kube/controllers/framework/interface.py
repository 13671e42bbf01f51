"""The interface of a controller: it watches kinds of objects, maps changes to keys, and reconciles one key at
a time. A controller reads caches through listers, takes the time from its environment, decides in pure
functions and writes through the client that it is given. ``kube.actors.controller_manager`` runs it with a
work queue.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Any, Final, Generic, Protocol, TypeVar, overload

from msgspec import Struct, field

from kube.apimachinery.errors import ignoring, is_not_found
from kube.base.callbacks import require_sync
from kube.base.chance import Chance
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
    "left_behind",
    "own_key",
]

T = TypeVar("T", bound=HasMetadata)
R = TypeVar("R")

NOT_CACHED: Final = Result(5.0)
"""The result of waiting for an object that the server has and the cache lacks. No event may ever come for it: a cache
that lists again does not see what was created and deleted meanwhile.
"""

Keys = Callable[[T | None, T | None], Iterable[str]]
"""Maps a change (old, new) to the keys to reconcile. It must be quick, because it runs once for every change."""

Now = Callable[[], float]
"""Seconds since the epoch for ``Environment.now``, and of a monotonic clock for ``Environment.monotonic``."""


class Gather(Protocol):
    """Runs calls concurrently, over as many turns of the event loop as they need. Each result, or error, is in the place of its call."""

    async def __call__(self, calls: Sequence[Callable[[], Awaitable[R]]], /) -> list[R | Exception]: ...


class Watch(Struct, Generic[T], frozen=True):
    """An informer that a controller needs. ``keys`` is left out if only the lister is read. ``indexes`` are
    added to the shared cache, so their names begin with the controller's name.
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
    """Everything that a controller may use. ``client`` has the controller's own identity.
    ``enqueue_after(key, seconds)`` adds a key to the controller's own queue. Long work awaits ``rest()`` between
    its steps, which lets other tasks run when the controllers' time slice is used up. A long check without pauses is given to ``unhurried``, which runs it
    in a thread.
    """

    client: TypedClient
    listers: Listers
    recorder: EventRecorder
    now: Now
    monotonic: Now
    chance: Chance
    gather: Gather
    enqueue_after: Callable[[str, float], None]
    rest: Callable[[], Awaitable[None]]
    metrics: Metrics
    unhurried: Callable[[Callable[[], Any]], Awaitable[Any]]


class Controller(Protocol):
    """``reconcile`` runs at most once at a time for each key. If it raises, the key is requeued with a
    back-off. A new controller is made after every restart. One that keeps state may have a method
    ``differences() -> Iterable[str]``, which lists what a new one would not know for the same objects. One that
    watches all kinds has a method ``watch_of(row) -> Watch | None``, which is called for each new custom resource.
    If it keeps the row, it also has ``forget_kind(row)``, which is called when the kind is no longer served.
    One that manages things outside of the API has a method ``first_keys()``, whose keys are reconciled at its start.
    """

    name: str
    """The name in Kubernetes, such as ``replicaset``, for the queue, the logs and ``--controllers``."""
    workers: int

    def watches(self) -> Sequence[Watch[Any]]: ...

    async def reconcile(self, key: str) -> Result: ...


async def delete(client: TypedClient, obj: HasMetadata, **options: Any) -> None:
    """Delete an object, with the options of ``TypedClient.delete``. It is no error if it is gone already."""
    metadata = obj.metadata
    with ignoring(is_not_found):
        await client.delete(type(obj), metadata.name, namespace=metadata.namespace, **options)


def left_behind(keys: Iterable[str], lister: Lister[Any]) -> list[str]:
    """For ``differences``: one line for each of the keys whose object is gone."""
    return [f"{key} is gone and not forgotten" for key in keys if lister.get_by_key(key) is None]


def own_key(old: HasMetadata | None, new: HasMetadata | None) -> tuple[str, ...]:
    """``Watch.keys`` for the controller's own kind: the key of the object."""
    obj = old if new is None else new
    assert obj is not None
    namespace = obj.metadata.namespace
    return (f"{namespace}/{obj.metadata.name}" if namespace else obj.metadata.name,)


def key_if(test: Callable[[Any], object]) -> Callable[[Any, Any], tuple[str, ...]]:
    """``own_key`` for the objects that pass a test."""
    return lambda old, new: own_key(old, new) if test(old if new is None else new) else ()
