"""HTTP connections to a cluster that pass through memory. They work on virtual time, and a test decides in which turn of
the event loop a request arrives.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import patch

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.http.connection import Http1Connection
from kube.apiserver.http.responder import SharedHttpServerState
from kube.base.clock import LoopClock
from kube.base.concurrency.backpressure import BACKPRESSURE
from kube.base.concurrency.tasks import TaskOwner
from kube.cluster.cluster import Cluster

USERS = {
    "operator": UserInfo(username="operator", groups=("permitted",)),
    "other": UserInfo(username="other", groups=("permitted",)),
    "node": UserInfo(username="system:node:far", groups=("permitted", "system:nodes")),
    "admin": UserInfo(username="admin", groups=("system:masters",)),
}
"""By token."""
_BINDING = {
    "apiVersion": "rbac.authorization.k8s.io/v1",
    "kind": "ClusterRoleBinding",
    "metadata": {"name": "permitted"},
    "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
    "subjects": [{"kind": "Group", "name": "permitted"}],
}


class Wire(asyncio.Transport):
    """One connection. ``received`` has what the server has written since the last request."""

    def __init__(self, shared: SharedHttpServerState, token: str) -> None:
        super().__init__()
        self._token = token
        self._status: asyncio.Future[int] | None = None
        self.received: list[bytes] = []
        self.connection = Http1Connection(shared, asyncio.get_running_loop())
        self.connection.connection_made(self)

    def send(
        self,
        method: str,
        path: str,
        body: object = None,
        kind: str = "application/json",
        *,
        gzip: bool = False,
    ) -> asyncio.Future[int]:
        """The result is the status of the answer."""
        data = b"" if body is None else json.dumps(body).encode()
        encoding = "Accept-Encoding: gzip\r\n" if gzip else ""
        head = (
            f"{method} {path} HTTP/1.1\r\nHost: kubernetes\r\nUser-Agent: operator/1\r\nAccept: application/json\r\n"
            f"Authorization: Bearer {self._token}\r\n{encoding}"
            f"Content-Type: {kind}\r\nContent-Length: {len(data)}\r\n\r\n"
        )
        self.received, self._status = [], asyncio.get_running_loop().create_future()
        self.connection.data_received(head.encode() + data)
        return self._status

    def set_write_buffer_limits(self, high=None, low=None):
        pass

    def write(self, data: Any) -> None:
        if not self.received and self._status is not None:
            self._status.set_result(int(data.split()[1]))
        self.received.append(data)

    def is_closing(self) -> bool:
        return False

    def close(self) -> None:
        pass

    pause_reading = resume_reading = close


@asynccontextmanager
async def served() -> AsyncIterator[tuple[Cluster, Callable[[str], Wire]]]:
    """A cluster without nodes and scheduler, and a function that connects the user of a token to it."""
    clock = LoopClock(1_700_000_000.0)
    async with Cluster(
        nodes=0,
        replicas=3,
        scheduler=False,
        controllers=["serviceaccount"],
        tokens=USERS,
        seed=1,
        clock=clock,
    ) as cluster:
        await cluster.client.create(_BINDING)
        instance = cluster.loopback.instance
        assert instance is not None
        await instance._bootstrap.ensure_flow_control()  # as a server does that listens
        await asyncio.sleep(1)
        BACKPRESSURE.set(cluster.system.backpressure)  # as in the server's actor
        tasks = TaskOwner("connections")
        shared = SharedHttpServerState(instance._create_http_server().handler, clock, tasks)
        try:
            # Otherwise the speed of the machine would decide how many watches are written in a turn.
            with patch("kube.apiserver.endpoints.watch.perf_counter", asyncio.get_running_loop().time):
                yield cluster, lambda token: Wire(shared, token)
        finally:
            await tasks.aclose()
