"""The process that runs the proxy and the cleanup. It cleans up when its input ends, so also after pytest was killed.

Each line of its input names a command. Each line of its output is a JSON object, with ``error`` if that has failed.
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
from kube.apiserver.aggregator.api_services import AUTOMANAGED
from kube.apiserver.http.tls import create_server_context
from kube.apiserver.pki import CertificateAuthority
from kube.apiserver.server import Server
from kube.base.chance import SeededRandom
from kube.base.clock import SystemClock
from kube.base.concurrency.tasks import TaskOwner
from kube.base.outgoing.proxy import ProxyError, proxy_url_from_environment
from kube.base.private_files import private_temporary_directory
from kube.base.unpatched import asyncio
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.client.kubeconfig.reloading import follow_credentials
from kube.existing.cleanup import Cleanup
from kube.existing.inventory import Inventory, Item, take_inventory
from kube.existing.journal import Journal
from kube.existing.recorder import Recorder
from kube.existing.upstream import Tree, Upstream

LABEL: Final = "kube-actors.dev/disposable"
_BY_PRODUCTS: Final = ("events", "ipaddresses.networking.k8s.io")


def _is_by_product(item: Item) -> bool:
    """The API server adds and removes a CRD's APIService, a moment after the CRD."""
    labels = item.metadata.get("labels") or {}
    return bool(item.owners) or item.resource in _BY_PRODUCTS or AUTOMANAGED in labels


class ProxyProcess:
    def __init__(self, path: Path, stack: AsyncExitStack) -> None:
        """Raises KubeconfigError."""
        config = kubeconfig.load(path)
        connection = config.checked_connection()
        if connection.proxy_url or proxy_url_from_environment(connection.server, os.environ):
            raise KubeconfigError(
                f"{connection.server} is behind a proxy, which is not supported: connect directly, or through a tunnel"
            )
        credentials = follow_credentials(config, None, connection)
        self._path = path
        self._stack = stack
        self._clock = SystemClock()
        self._upstream = Upstream(connection, credentials)
        self._lister = Upstream(connection, credentials, only_metadata=True)
        tasks = TaskOwner("writes")
        for each in (self._upstream, self._lister, tasks):
            stack.push_async_callback(each.aclose)
        self._recorder = Recorder(self._upstream, tasks, self._take_inventory)
        self._noted: set[str] = set()

    async def start(self) -> Tree:
        await self._require_label()
        ca = CertificateAuthority.create(SeededRandom.system())
        tls = create_server_context(ca.issue_server_cert(self._clock.now()), b"")
        server = Server(self._recorder.handle, tls=tls)
        self._stack.push_async_callback(self._end_all)
        await server.start()
        self._stack.push_async_callback(server.stop)
        path = self._stack.enter_context(private_temporary_directory()) / "kubeconfig"
        config = kubeconfig.build_kubeconfig(
            "kube-actors", server.url, ca=ca.certificate, token=self._upstream.token
        )
        kubeconfig.write(path, config)
        return {"kubeconfig": str(path), "url": server.url, "server": self._upstream.connection.server}

    async def _require_label(self) -> None:
        namespace = await self._upstream.request("GET", "/api/v1/namespaces/kube-system") or {}
        if namespace.get("metadata", {}).get("labels", {}).get(LABEL) != "true":
            raise KubeconfigError(
                f"the cluster at {self._upstream.connection.server} is not marked as disposable. "
                "If tests may write to it as you, run:\n"
                f"  kubectl --kubeconfig {shlex.quote(str(self._path))} label --overwrite namespace kube-system {LABEL}=true"
            )

    async def begin(self) -> Tree:
        await self._require_label()  # a tunnel may lead to another cluster by now
        now = await self._take_inventory()
        for journal in self._recorder.journals:
            journal.select_own(now)  # a test may delete the pods of a session's Deployment
        self._recorder.journals.append(Journal(now))
        return await self.refusals()

    async def refusals(self) -> Tree:
        reasons, self._recorder.refusals = self._recorder.refusals, []
        return {"reasons": reasons}

    async def end(self) -> Tree:
        journals = self._recorder.journals
        journal, oldest = journals[-1], journals[0].before
        cleanup = Cleanup(self._upstream, journal, self._take_inventory, self._clock)
        try:
            now, failures = await cleanup.run(self._recorder.wait_for_writes)
        finally:
            journals.pop()
        differences = [
            (each, "appeared, and was kept because nothing ties it to the test")
            for each in now.items.values()
            if each.uid not in journal.own and not journal.before.may_contain(each)
        ]
        differences += [
            (each, "was deleted, but not through the test's kubeconfig")
            for each in oldest.items.values()
            if not now.may_contain(each)
        ]
        for item, what in differences:
            if not _is_by_product(item) and item.uid not in self._noted:
                self._noted.add(item.uid)
                cleanup.notes.append(f"{item} {what}")
        return {"failures": failures, "notes": cleanup.notes}

    async def _end_all(self) -> None:
        while self._recorder.journals:
            try:
                failures = (await self.end())["failures"]
            except ApiError as error:
                failures = [f"the cleanup has failed: {error}"]
            for failure in failures:
                sys.stderr.write(f"--kube-kubeconfig: {failure}\n")

    async def _take_inventory(self) -> Inventory:
        return await take_inventory(self._upstream, self._lister)


async def serve(path: Path) -> None:
    async with AsyncExitStack() as stack:
        process = None
        while command := (await asyncio.to_thread(sys.stdin.readline)).strip():
            try:
                process = process or ProxyProcess(path, stack)
                answer = await getattr(process, command)()
            except (ApiError, KubeconfigError, ProxyError) as error:
                answer = {"error": str(error)}
            with suppress(OSError):  # pytest has ended
                os.write(1, msgspec.json.encode(answer) + b"\n")


if __name__ == "__main__":
    signal.signal(
        signal.SIGTERM, lambda *_: None
    )  # a CI job sends it to all its processes, and pytest's end follows
    asyncio.run(serve(Path(sys.argv[1])))
