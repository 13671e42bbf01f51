"""The process that runs the proxy and the cleanup. It cleans up when its input ends, so also after its parent was killed.

Each line of its input is a JSON array with the name of a command and its arguments. Each line of its output is a JSON
object with the ``result``, or with an ``error`` and its ``kind``.
"""

import os
import shlex
import signal
import sys
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Final

import msgspec

from kube.apimachinery.errors import ApiError
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import Server
from kube.apiserver.testbench.settling import wait_until_requests_settle
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.outgoing.proxy import ProxyError, proxy_url_from_environment
from kube.base.private_files import private_temporary_directory
from kube.base.unpatched import asyncio
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.reloading import follow_credentials
from kube.existing.guard import CleanupReport, ClusterGuard
from kube.existing.handle import Addresses
from kube.existing.proxy import Proxy
from kube.existing.recorder import Recorder
from kube.existing.upstream import RemoteCluster

LABEL: Final = "kube-actors.dev/disposable"


class Commands:
    """``GuardProcess`` describes them."""

    def __init__(self, stack: AsyncExitStack, path: str, context: str | None) -> None:
        """Raises KubeconfigError."""
        config = kubeconfig.load(Path(path))
        connection = config.checked_connection(context)
        self._proxy_url = connection.proxy_url
        self._path = path
        self._stack = stack
        self._server = connection.server
        self._clock = SystemClock()
        self._cluster = RemoteCluster(connection, follow_credentials(config, context, connection))
        tasks = TaskOwner("writes")
        stack.push_async_callback(self._cluster.aclose)
        stack.push_async_callback(tasks.aclose)
        self._recorder = Recorder(self._cluster, tasks, self._clock)
        self._guard = ClusterGuard(self._cluster, self._recorder, self._clock)
        stack.push_async_callback(self._finish)
        self._folder = stack.enter_context(private_temporary_directory())
        log = stack.enter_context((self._folder / "requests").open("ab", buffering=0))
        self._proxy = Proxy(self._cluster, self._recorder, log)

    async def start(self) -> Addresses:
        ca = CertificateAuthority.create(SeededRandom.system())
        tls = create_server_context(ca.issue_server_cert(self._clock.now()), b"")
        server = Server(self._proxy.handle, tls=tls)
        await server.start()
        self._stack.push_async_callback(server.stop)
        paths = []
        for name, token in (("kubeconfig", self._proxy.token), ("fixture", self._proxy.fixture_token)):
            config = kubeconfig.build_kubeconfig("kube-actors", server.url, ca=ca.certificate, token=token)
            kubeconfig.write(self._folder / name, config)
            paths.append(str(self._folder / name))
        return Addresses(
            self._server, server.url, paths[0], paths[1], str(self._folder / "requests"), os.getpid()
        )

    async def require_direct_route(self) -> None:
        if self._proxy_url or proxy_url_from_environment(self._server, os.environ):
            raise KubeconfigError(
                f"{self._server} is behind a proxy, which is not supported: connect directly, or through a tunnel"
            )

    async def require_label(self) -> None:
        namespace = await self._cluster.request("GET", "/api/v1/namespaces/kube-system") or {}
        if namespace.get("metadata", {}).get("labels", {}).get(LABEL) != "true":
            raise KubeconfigError(
                f"the cluster at {self._server} is not marked as disposable. "
                "If tests may write to it as you, run:\n"
                f"  kubectl --kubeconfig {shlex.quote(self._path)} label --overwrite namespace kube-system {LABEL}=true"
            )

    async def begin(self, labels: dict[str, str]) -> None:
        await self._guard.begin(labels)
        self._recorder.refusals.clear()

    async def end(self, notes_strangers: bool) -> CleanupReport:
        return await self._guard.end(notes_strangers=notes_strangers)

    async def read_delay(self) -> float:
        return self._recorder.delay_seconds

    async def take_refusals(self) -> list[str]:
        reasons, self._recorder.refusals = self._recorder.refusals, []
        return reasons

    async def settle(self, quiet: float, limit: float) -> None:
        await wait_until_requests_settle(self._proxy.listeners, quiet, limit)

    async def _finish(self) -> None:
        for failure in await self._guard.finish():
            with suppress(OSError):  # the terminal may be gone
                sys.stderr.write(f"Left in the cluster at {self._server}: {failure}\n")


async def serve(path: str, context: str | None = None) -> None:
    async with AsyncExitStack() as stack:
        commands = None
        while (line := await asyncio.to_thread(sys.stdin.buffer.readline)).endswith(b"\n"):
            name, *arguments = msgspec.json.decode(line)
            try:
                commands = commands or Commands(stack, path, context)
                answer = {"result": await getattr(commands, name)(*arguments)}
            except (ApiError, KubeconfigError, ProxyError, TimeoutError, ValueError) as error:
                answer = {"error": str(error), "kind": type(error).__name__}
            with suppress(OSError):  # the parent has ended
                sys.stdout.buffer.write(msgspec.json.encode(answer) + b"\n")
                sys.stdout.buffer.flush()
    with suppress(OSError):  # or Python would complain at its exit about an answer that nobody has read
        sys.stdout.close()


if __name__ == "__main__":
    # A CI job sends it to all its processes, and the parent's end follows.
    signal.signal(signal.SIGTERM, lambda *_: None)
    asyncio.run(serve(*sys.argv[1:]))
