"""The ``PodProgram`` class."""

import logging
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from pathlib import Path, PurePath

from kube.client.errors import KubeconfigError
lazy from kube.cri.programs import network
lazy from kube.cri.programs.context import ContainerContext
lazy from kube.cri.programs.processes import launcher
lazy from kube.sdk import client as clients
lazy from kube.sdk.client import Client
lazy from kube.sdk.programs import host_clusters, serving
lazy from kube.sdk.programs import logger as loggers


def connect_over_https(context: ContainerContext) -> Client:
    """Uses the pod's kubeconfig. A real container has none, and gets the in-cluster configuration."""
    return clients.Client.from_kubeconfig(context.environment.get("KUBECONFIG"))


def require_token(context: ContainerContext) -> Path:
    """Returns the file with the token of a pod on a simulated node. Raises KubeconfigError."""
    try:
        return context.path(f"{launcher.ACCOUNT_PATH}/token")
    except KeyError:
        raise KubeconfigError(
            f"the pod {context.name} has no service account token: set automountServiceAccountToken to true"
        ) from None


class PodProgram:
    """The argument of a coroutine function that runs as a container. Code that gets its addresses and paths
    from here runs unchanged in an embedded cluster and, with ``kube program``, in a real container.
    """

    def __init__(
        self,
        context: ContainerContext,
        connect: Callable[[ContainerContext], Client] = connect_over_https,
    ) -> None:
        self.launch = context.launch
        """The callbacks for launching the pod's process. They are not part of the public API and may change."""
        self.name: str = context.name
        """The pod's name."""
        self.namespace: str = context.namespace
        """The pod's namespace."""
        self.container: str = context.container
        """The name of the container that the coroutine stands in for."""
        self.args: Sequence[str] = context.args
        """The container's `args`, without its `command`."""
        self.environment: Mapping[str, str] = context.environment
        """The container's environment variables, plus those needed to reach the API server."""
        self.host: str = context.host
        """The address to listen on."""
        self._context = context
        self._connect = connect

    def port(self, number: int) -> int:
        """Returns the port to listen on for the pod's port ``number``."""
        network.check_port(number)
        return self._context.port(number)

    async def address(self, name: str, port: int) -> tuple[str, int]:
        """Returns the host and the port at which this pod reaches a TCP port of a Service or of another pod.

        ``name`` is any name of cluster DNS, such as ``web``, ``web.shop`` or ``db-0.db``. The address is valid
        for as long as this pod runs. A name outside of the cluster is returned unchanged.
        """
        network.check_address(name, port)
        return await self._context.address(name, port)

    def path(self, path: str | PurePath) -> Path:
        """Returns the host path for a mounted path in the container. Raises KeyError if it is not mounted."""
        return self._context.path(path.as_posix() if isinstance(path, PurePath) else path)

    def log(self, line: str) -> None:
        """Appends a line to the container's log, which ``kubectl logs`` shows."""
        self._context.write_log(str(line), "stdout")

    @cached_property
    def logger(self) -> logging.Logger:
        """A standard logger at the level INFO, which writes only to the container's log."""
        return loggers.create_logger(self.name, self._context.write_log)

    @cached_property
    def client(self) -> Client:
        """A client with the pod's service account and namespace. It is closed when the container exits.
        Raises KubeconfigError if the pod has no service account token.
        """
        client = self._connect(self._context)
        self._context.cleanups.append(client.aclose)
        return client

    async def serve(self, app: object, port: int, *, threads: int = 10) -> None:
        """Serves an aiohttp, ASGI or WSGI application on the pod's ``port``. A WSGI application handles
        up to ``threads`` requests at a time.

        When the container is stopped, this stops listening, and finishes the requests in progress. It installs
        no signal handlers, and writes the application's exceptions to the container's log.
        """
        await serving.serve(
            app,
            (self.host, self.port(port)),
            self.logger,
            self._context.is_killed,
            threads=threads,
            owns_process=self._context.owns_process,
        )


def enter_shared_process(
    context: ContainerContext, connect: Callable[[ContainerContext], Client] = connect_over_https
) -> PodProgram:
    """Prepares the current task for a coroutine that shares its process with the host program."""
    host_clusters.enter_pod(context, connect)
    return PodProgram(context, connect)
