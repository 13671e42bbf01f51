"""The process that forks a worker for each trial, and what such a worker does.

Starting Python and importing a cluster takes more processor time than a whole trial, so it is done only once. The
runner can't fork the workers itself, because it has threads and an event loop, and may be the user's own process.
"""

import asyncio
import ctypes
import gc
import os
import pickle
import signal
import socket
import sys
import traceback
from collections.abc import Awaitable, Callable, Collection
from contextlib import suppress
from importlib import import_module
from typing import Any, Final, NamedTuple

import uvloop
from msgspec.structs import replace

from kube.base import logging
from kube.base.concurrency.tasks import TaskOwner
from kube.base.process.pids import descendants, kill_all
from kube.base.process.usage import read_memory_bytes
from kube.shake.core.capacity import ResourceUsage
from kube.shake.core.records import RecordedRun
from kube.shake.executor import Execution, Observer

assert sys.platform == "linux", "only Linux has namespaces"

from kube.shake.isolation import Destination, IsolatedNetwork  # noqa: E402  # must follow the platform check

_PR_SET_CHILD_SUBREAPER: Final = 36
_GC_THRESHOLD: Final = 50_000
_MEMORY_SAMPLE_SECONDS: Final = 3.0


class Job(NamedTuple):
    work: Callable[[Observer], Awaitable[Execution]]
    cluster_ranges: Collection[str] | None
    """The argument of ``IsolatedNetwork``, or None to stay in the host's network."""


class NamespaceError(Exception):
    """Linux does not allow this process to create a network namespace."""


class WorkerReply(NamedTuple):
    """A worker sends any number of unfinished runs, and then one execution or exception."""

    value: RecordedRun | Execution | Exception
    unreached: Collection[Destination] = ()
    usage: ResourceUsage | None = None
    modules: Collection[str] = ()
    """The modules that the worker had to import."""


def encode_message(message: Job | WorkerReply) -> bytes:
    data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
    return len(data).to_bytes(8) + data


def serve(control_descriptor: int, log_level: int) -> None:
    """Forks a worker for each socket that the runner sends, until the runner closes the connection or dies.

    With each socket come the names of modules to import first.
    """
    logging.configure(level=log_level)
    _become_subreaper()
    with socket.socket(fileno=control_descriptor) as control:
        control.set_inheritable(False)
        while True:
            names, descriptors, _, _ = socket.recv_fds(control, 1 << 20, 1)
            if not descriptors:
                break
            for name in names.decode().split():
                with suppress(ImportError):  # some libraries put aliases into sys.modules
                    import_module(name)
            gc.freeze()  # a collection in a worker would otherwise copy all shared memory
            if os.fork() == 0:
                control.close()
                _run_worker_and_exit(socket.socket(fileno=descriptors[0]))
            os.close(descriptors[0])
            with suppress(ChildProcessError):
                while os.waitpid(-1, os.WNOHANG)[0]:
                    pass
    # A worker that is still running removes its files first. Other children are left from a killed worker.
    for pid in descendants(os.getpid()):
        with suppress(OSError):
            if os.getsid(pid) == os.getpid():
                os.waitpid(pid, 0)
    _kill_descendants()
    os._exit(0)  # there is nothing to flush, and freeing the modules takes long


def _become_subreaper() -> None:
    """Makes this process the parent of its orphaned descendants, so that it can find daemons."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def _kill_descendants() -> None:
    with suppress(ChildProcessError):
        while True:
            kill_all(descendants(os.getpid()))
            os.wait()


def _run_worker_and_exit(connection: socket.socket) -> None:
    try:
        connection.set_inheritable(False)
        _become_subreaper()
        gc.set_threshold(_GC_THRESHOLD)
        with connection.makefile("rb") as stream:
            job = pickle.loads(stream.read(int.from_bytes(stream.read(8))))  # noqa: S301  # from the parent
        connection.sendall(encode_message(_Worker(connection).run(job)))
    except ConnectionError, EOFError, pickle.UnpicklingError, asyncio.CancelledError:
        pass  # the runner has cancelled the job
    except BaseException:  # noqa: BLE001  # the worker must never return into the server's loop
        traceback.print_exc()
    finally:
        os._exit(0)


class _Worker:
    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._network: IsolatedNetwork | None = None
        self._peak_memory = 0

    def run(self, job: Job) -> WorkerReply:
        try:
            if job.cluster_ranges is not None:
                self._network = IsolatedNetwork(job.cluster_ranges)
        except OSError as error:
            return WorkerReply(NamespaceError(error.strerror))
        imported = set(sys.modules)
        try:
            value: Execution | Exception = uvloop.new_event_loop().run_until_complete(
                self._run_until_cancelled(job)
            )
        except Exception as error:  # noqa: BLE001  # the runner raises it
            error.add_note(f"In a worker process:\n{traceback.format_exc()}")
            value = error
        finally:
            _kill_descendants()
        usage = ResourceUsage(cpu_seconds=sum(os.times()[:4]), memory_bytes=self._peak_memory)
        return WorkerReply(value, self._list_unreached(), usage, sys.modules.keys() - imported)

    async def _run_until_cancelled(self, job: Job) -> Execution:
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        assert task is not None

        def cancel_once(*_: Any) -> None:
            loop.remove_reader(watched)
            if not task.cancelling():
                task.cancel()

        # The runner sends nothing more, so the socket becomes readable only when the runner closes it or dies.
        loop.add_reader(watched := os.dup(self._connection.fileno()), cancel_once)
        loop.add_signal_handler(signal.SIGTERM, cancel_once)
        self._connection.setblocking(True)
        if self._network is not None:
            self._network.start_recording()
        async with TaskOwner("worker") as tasks:
            tasks.start(self._sample_memory(), name="memory")
            execution = await job.work(self._send_unfinished_run)
        if isinstance(execution.result, RecordedRun):
            return execution._replace(result=self._add_network_evidence(execution.result))
        return execution

    def _add_network_evidence(self, run: RecordedRun) -> RecordedRun:
        is_unroutable = self._network is not None and self._network.has_unroutable_connections()
        return replace(run, has_unroutable_connections=is_unroutable)

    def _list_unreached(self) -> set[Destination]:
        return set() if self._network is None else self._network.list_unreached()

    def _send_unfinished_run(self, run: RecordedRun) -> None:
        self._connection.sendall(
            encode_message(WorkerReply(self._add_network_evidence(run), self._list_unreached()))
        )

    async def _sample_memory(self) -> None:
        seconds = _MEMORY_SAMPLE_SECONDS / 8
        while True:
            await asyncio.sleep(seconds := min(2 * seconds, _MEMORY_SAMPLE_SECONDS))
            self._list_unreached()  # forgets the operator's own ports while it is still listening
            # The trials share their mapped files, so those don't count.
            used = sum(read_memory_bytes(pid, "RssAnon") for pid in (os.getpid(), *descendants(os.getpid())))
            self._peak_memory = max(self._peak_memory, used)
