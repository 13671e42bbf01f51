"""Builds blocking wrappers for async methods that run on an event loop in another thread."""

import asyncio
import inspect
import threading
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager
from functools import partial, wraps
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, Self

if TYPE_CHECKING:
    from typing_extensions import TypeVar

    T = TypeVar("T", default=Any)  # defaults to Any, for a Kubernetes kind given as a string
else:
    from typing import TypeVar

    T = TypeVar("T")

P = ParamSpec("P")


class LoopThread:
    """An event loop that runs in its own thread for the duration of a ``with`` block."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None

    @contextmanager
    def run_in_background(self) -> Iterator[None]:
        """Runs the loop. On exit, the remaining tasks are cancelled, so that no caller waits forever."""
        loop, ending = asyncio.new_event_loop(), asyncio.Event()

        def run_loop_until_stopped() -> None:
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                runner.run(ending.wait())

        self._thread = threading.Thread(target=run_loop_until_stopped, name="kube cluster", daemon=True)
        self._thread.start()
        self._loop = loop
        try:
            yield
        finally:
            self._loop = None
            loop.call_soon_threadsafe(ending.set)
            self._thread.join()

    def call(self, function: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
        """Calls a function on the loop and blocks until it returns. An awaitable result is awaited on the loop."""
        __tracebackhide__ = True

        async def run() -> Any:
            __tracebackhide__ = True
            try:
                result = function(*arguments, **keywords)
                return await result if inspect.isawaitable(result) else result, None
            except Exception as error:  # noqa: BLE001 # returned, because a future drops a TimeoutError's notes
                return None, error

        if self._loop is None:
            raise RuntimeError("the cluster is not running: use it inside its with block or its test")
        if threading.current_thread() is self._thread:
            raise RuntimeError(
                "a blocking method was called on the cluster's own thread, where it would wait forever. "
                "A predicate of wait_for runs there: let it look only at its argument"
            )
        future = asyncio.run_coroutine_threadsafe(run(), self._loop)
        try:
            result, error = future.result()
        finally:
            future.cancel()  # stops the call after Ctrl-C or a test timeout
        if error is not None:
            raise error
        return result


class BlockingProxy:
    """A blocking proxy for an object that lives on the loop's thread. It exposes that object's attributes and
    methods.

    Subclasses declare their methods with ``blocking_method``, for type checkers and ``help``.
    """

    def __init__(self, target: Any, thread: LoopThread) -> None:
        self._target = target
        self._thread = thread

    def _call(self, method: str, /, *arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        result = self._thread.call(getattr(self._target, method), *arguments, **keywords)
        if isinstance(result, AsyncIterable):
            return BlockingStream(result, self._thread)
        if isinstance(result, AbstractAsyncContextManager):
            return BlockingContext(result, self._thread)
        return result

    if not TYPE_CHECKING:  # hide __getattr__ so that type checkers report misspelled attributes

        def __getattr__(self, name: str) -> Any:
            value = getattr(self._target, name) if name[0] != "_" else object.__getattribute__(self, name)
            return partial(self._call, name) if inspect.ismethod(value) else value


class BlockingContext(BlockingProxy, Generic[T]):
    """Wraps an async context manager for use in a plain ``with`` statement."""

    def __enter__(self) -> T:
        entered: T = self._call("__aenter__")
        return entered

    def __exit__(self, *error: object) -> None:
        self._call("__aexit__", *error)


class BlockingStream(BlockingProxy, Generic[T]):
    """Wraps a watch or another async iterator for use in a plain ``for`` loop. Exiting a ``with`` block closes it."""

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            item: T = self._call("__anext__")
        except StopAsyncIteration:
            raise StopIteration from None
        return item

    def __enter__(self) -> Self:
        if isinstance(self._target, AbstractAsyncContextManager):
            self._call("__aenter__")
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the stream."""
        self._call("aclose")


def _wrap_as_blocking(method: Callable[..., Any]) -> Callable[..., Any]:
    """Returns a blocking method for a ``BlockingProxy`` subclass, with the signature and docstring of ``method``."""

    @wraps(method)
    def call(self: BlockingProxy, /, *arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        return self._call(method.__name__, *arguments, **keywords)

    return call


# ``blocking_method``, ``blocking_stream`` and ``blocking_context`` differ only in their types. They are not
# overloads of one function, because mypy would then treat ``watch`` as untyped.


def blocking_method(method: Callable[Concatenate[Any, P], Awaitable[T]]) -> Callable[Concatenate[Any, P], T]:
    return _wrap_as_blocking(method)


def blocking_stream(
    method: Callable[Concatenate[Any, P], AsyncIterator[T]],
) -> Callable[Concatenate[Any, P], BlockingStream[T]]:
    return _wrap_as_blocking(method)


def blocking_context(
    method: Callable[Concatenate[Any, P], AbstractAsyncContextManager[T]],
) -> Callable[Concatenate[Any, P], BlockingContext[T]]:
    return _wrap_as_blocking(method)
