"""Runs trials in worker processes, each in its own network namespace if the trial needs nothing outside of it."""

import asyncio
import logging
import pickle
import re
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable, Collection
from pathlib import Path
from typing import Final

from kube.base.logging import ROOT
from kube.base.process.child import Process, start_process
from kube.base.process.interpreter import require_python
from kube.base.process.machine_size import get_machine_cpus, get_machine_memory
from kube.shake.core.capacity import CapacityEstimator
from kube.shake.core.records import RecordedRun
from kube.shake.executor import Execution, Observer
from kube.shake.settings import ShakeSetupError

assert sys.platform == "linux", "only Linux has namespaces"

from kube.shake.fork_server import Job, NamespaceError, WorkerReply, encode_message  # noqa: E402  # must follow the platform check
from kube.shake.isolation import Destination, is_reachable_from_host  # noqa: E402  # must follow the platform check

_SERVER_CODE: Final = (
    "import sys; sys.path[:] = sys.argv[3:]; from kube.shake.fork_server import serve; "
    "serve(*map(int, sys.argv[1:3]))"
)


class _NeedsHostNetworkError(Exception):
    pass


class WorkerPool:
    """Call ``start`` first, and ``aclose`` in any case. Remarks for the user are added to ``notes``."""

    def __init__(self, notes: list[str], *, is_isolated: bool) -> None:
        self.capacity = CapacityEstimator(*_measure_machine())
        self.is_isolated = is_isolated
        self._notes = notes
        self._control, self._server_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._server: Process | None = None
        self._modules = {name for name in sys.modules if name.startswith("kube.")}
        """The modules that the fork server has yet to import."""
        self._is_reachable: dict[Destination, asyncio.Future[bool]] = {}
        self._host_network = asyncio.Lock()

    async def start(self) -> None:
        descriptor, level = self._server_end.fileno(), logging.getLogger(ROOT).getEffectiveLevel()
        with self._server_end:
            self._server = await start_process(
                *(require_python(), "-c", _SERVER_CODE, str(descriptor), str(level), *map(str, sys.path)),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                pass_fds=[descriptor],
                start_new_session=True,  # Ctrl-C must reach only the runner, which stops the workers in order
            )

    async def aclose(self) -> None:
        self._control.close()
        if self._server is not None:
            await self._server.wait()

    def stop_isolating(self, reason: str) -> None:
        if self.is_isolated:
            self.is_isolated = False
            self._notes.append(f"The trials share this machine's network and its ports, because {reason}.")

    async def run(
        self,
        work: Callable[[Observer], Awaitable[Execution]],
        observe: Observer,
        cluster_ranges: Collection[str],
        *,
        is_first: bool,
    ) -> Execution:
        """Runs ``work`` in a new process. If it needs the host's network, it is repeated there. So are all later
        trials if this one ``is_first``.
        """
        if not self.is_isolated:
            return await self._run_job(Job(work, None), observe)
        try:
            return await self._run_job(Job(work, cluster_ranges), observe)
        except NamespaceError as error:
            self.stop_isolating(f"Linux does not allow this user a network namespace ({error})")
        except _NeedsHostNetworkError as error:
            if not is_first and self.is_isolated:
                note = (
                    f"Trials that connect to {error} were repeated in this machine's network, one at a time."
                )
                self._notes += [note] * (note not in self._notes)
                async with self._host_network:  # the operator may have a fixed port
                    return await self._run_job(Job(work, None), observe)
            self.stop_isolating(f"the operator or the test connects to {error}")
        return await self._run_job(Job(work, None), observe)

    async def _run_job(self, job: Job, observe: Observer) -> Execution:
        message, (own_end, worker_end) = encode_message(job), socket.socketpair()
        reader, writer = await asyncio.open_unix_connection(sock=own_end)
        try:
            with worker_end:
                names, self._modules = " ".join(["sys", *self._modules]), set()
                socket.send_fds(self._control, [names.encode()], [worker_end.fileno()])
            writer.write(message)
            while True:
                size = int.from_bytes(await reader.readexactly(8))
                reply: WorkerReply = pickle.loads(await reader.readexactly(size))  # noqa: S301  # from a child
                self._modules.update(reply.modules)
                await self._check_destinations(reply.unreached)
                if not isinstance(reply.value, RecordedRun):
                    break
                observe(reply.value)
        except asyncio.IncompleteReadError, ConnectionError:
            raise ShakeSetupError(
                "a worker process has died: if memory is short, give fewer --jobs"
            ) from None
        finally:
            writer.close()  # cancels a job that is still running
        if isinstance(reply.value, Exception):
            raise reply.value
        assert reply.usage is not None
        self.capacity.record(reply.usage, reply.value.idle_seconds)
        return reply.value

    async def _check_destinations(self, destinations: Collection[Destination]) -> None:
        for each in {*destinations} - self._is_reachable.keys():
            self._is_reachable[each] = asyncio.get_running_loop().run_in_executor(
                None, is_reachable_from_host, each
            )
        for each in sorted(destinations):
            if await asyncio.shield(self._is_reachable[each]):
                raise _NeedsHostNetworkError(str(each).removesuffix("."))


def _measure_machine() -> tuple[float, int]:
    """Returns the cores and the bytes of memory that are available, within the limits of this process's cgroups."""
    available = 1024 * int(re.findall(r"MemAvailable: *(\d+)", Path("/proc/meminfo").read_text())[0])
    return get_machine_cpus(), min(available, get_machine_memory())
