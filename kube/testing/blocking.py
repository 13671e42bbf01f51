"""Builds blocking wrappers for async methods that run on an event loop in another thread."""

import inspect
import os
import sys
import threading
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import CancelledError, Future
from contextlib import AbstractAsyncContextManager, ExitStack, contextmanager
from functools import partial, wraps
from importlib import import_module
from typing import TYPE_CHECKING, Any, Concatenate, Final, Self

from kube.base.unpatched import asyncio, time

_FORKED_MESSAGE: Final = (
    "this process was forked, and the cluster's thread runs only in its parent: connect over HTTPS instead, for "
    "example with kube.Client.from_kubeconfig(server.kubeconfig), or start another KubeServer here"
)
_CONSTANT_ATTRIBUTES: Final = frozenset(
    {"config", "etcd_address", "kubernetes_version", "namespace", "published", "url"}
)
"""The attributes that a forked child can still read."""


class _LoopWithRealTime(asyncio.ProactorEventLoop if sys.platform == "win32" else asyncio.SelectorEventLoop):  # type: ignore[misc]
    """Its timers fire even while a test has frozen or mocked ``time.monotonic``."""

    time = staticmethod(time.monotonic)


def _start_thread(run: Callable[[], None]) -> Callable[[], object]:
    """Returns a function that waits for the thread's end."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey is not None and monkey.is_module_patched("threading"):
        # A Thread is then a greenlet, and asyncio would take our loop for that of the host's own thread.
        pool = import_module("gevent.threadpool").ThreadPool(1)
        pool.spawn(run)
        return lambda: (pool.join(), pool.kill())
    thread = threading.Thread(target=run, name="kube cluster", daemon=True)
    thread.start()
    return thread.join


class LoopThread:
    """An event loop that runs in its own thread for the duration of a ``with`` block."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._pid: int | None = None
        self._lock = threading.RLock()
        """Keeps another thread from submitting a call to a loop that will never run it."""
        self.open_contexts: dict[BlockingContext[Any], bool] = {}

    def exit_open_contexts(self) -> None:
        """A loop that ends would close the generators of nested contexts all at once, which fails."""
        with ExitStack() as stack:
            for context in tuple(self.open_contexts):
                stack.callback(context.__exit__, None, None, None)

    @property
    def is_in_forked_child(self) -> bool:
        """Whether the thread was started by an ancestor of this process. A fork does not copy other threads."""
        return self._pid not in (None, os.getpid())

    def check_process(self) -> None:
        """Raises RuntimeError in a forked child."""
        __tracebackhide__ = True
        if self.is_in_forked_child:
            raise RuntimeError(_FORKED_MESSAGE)

    @contextmanager
    def run_in_background(self) -> Iterator[None]:
        """Runs the loop. On exit, the remaining tasks are cancelled, so that no caller waits forever."""
        started = Future[None]()
        ending = asyncio.Event()
        loop: asyncio.AbstractEventLoop | None = None

        def run_loop_until_stopped() -> None:
            nonlocal loop
            try:
                loop = own = _LoopWithRealTime()
            except OSError as error:
                started.set_exception(error)
                return
            started.set_result(None)
            with asyncio.Runner(loop_factory=lambda: own) as runner:
                runner.run(ending.wait())

        join = _start_thread(run_loop_until_stopped)
        try:
            started.result()
            self._loop, self._pid = loop, os.getpid()
            yield
        finally:
            if not self.is_in_forked_child:
                with self._lock:
                    self._loop = self._pid = None
                # After Ctrl-C, the loop may not exist yet.
                started.add_done_callback(lambda _: loop and loop.call_soon_threadsafe(ending.set))
                join()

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

        self.check_process()
        if self._loop is not None and asyncio._get_running_loop() is self._loop:  # noqa: SLF001  # None outside a loop
            raise RuntimeError(
                "a blocking method was called on the cluster's own thread, where it would wait forever. "
                "A predicate of wait_for runs there: let it look only at its argument"
            )
        with self._lock:
            if self._loop is None:
                raise RuntimeError("the cluster is not running: use it inside its with block or its test")
            future = asyncio.run_coroutine_threadsafe(run(), self._loop)
        try:
            result, error = future.result()
        except CancelledError:
            if self._loop is None:
                raise RuntimeError("the cluster was stopped during this call") from None
            raise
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
        self._thread.check_process()
        result = self._thread.call(getattr(self._target, method), *arguments, **keywords)
        if isinstance(result, AsyncIterable):
            return BlockingStream(result, self._thread)
        if isinstance(result, AbstractAsyncContextManager):
            return BlockingContext(result, self._thread)
        return result

    def _close(self, method: str, /, *arguments: Any) -> None:
        """Calls a method that releases the object. A forked child does nothing, because the object is its parent's."""
        __tracebackhide__ = True
        if not self._thread.is_in_forked_child:
            self._call(method, *arguments)

    if not TYPE_CHECKING:  # hide __getattr__ so that type checkers report misspelled attributes

        def __getattr__(self, name: str) -> Any:
            value = getattr(self._target, name) if name[0] != "_" else object.__getattribute__(self, name)
            if inspect.ismethod(value):
                return partial(self._call, name)
            if name not in _CONSTANT_ATTRIBUTES:
                self._thread.check_process()  # a forked child would read a copy that no longer changes
            return value


class BlockingContext[T = Any](BlockingProxy):
    """Wraps an async context manager for use in a plain ``with`` statement."""

    def __enter__(self) -> T:
        entered: T = self._call("__aenter__")
        self._thread.open_contexts[self] = True
        return entered

    def __exit__(self, *error: object) -> None:
        if self._thread.open_contexts.pop(self, False):
            self._close("__aexit__", *error)


class BlockingStream[T = Any](BlockingProxy):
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
            with ExitStack() as undo:  # Ctrl-C may arrive when the stream has just opened
                undo.callback(self.close)
                self._call("__aenter__")
                undo.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the stream."""
        self._close("aclose")


def _wrap_as_blocking(method: Callable[..., Any]) -> Callable[..., Any]:
    """Returns a blocking method for a ``BlockingProxy`` subclass, with the signature and docstring of ``method``."""

    @wraps(method)
    def call(self: BlockingProxy, /, *arguments: Any, **keywords: Any) -> Any:
        __tracebackhide__ = True
        return self._call(method.__name__, *arguments, **keywords)

    return call


# ``blocking_method``, ``blocking_stream`` and ``blocking_context`` differ only in their types. They are not
# overloads of one function, because mypy would then treat ``watch`` as untyped.


def blocking_method[**P, T = Any](
    method: Callable[Concatenate[Any, P], Awaitable[T]],
) -> Callable[Concatenate[Any, P], T]:
    return _wrap_as_blocking(method)


def blocking_stream[**P, T = Any](
    method: Callable[Concatenate[Any, P], AsyncIterator[T]],
) -> Callable[Concatenate[Any, P], BlockingStream[T]]:
    return _wrap_as_blocking(method)


def blocking_context[**P, T = Any](
    method: Callable[Concatenate[Any, P], AbstractAsyncContextManager[T]],
) -> Callable[Concatenate[Any, P], BlockingContext[T]]:
    return _wrap_as_blocking(method)
