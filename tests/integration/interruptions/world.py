"""The running objects on which the rows of the public API work."""

import asyncio
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from itertools import count

from kube import Client, Cluster, open_store
from kube.actors import ActorSystem
from kube.base.concurrency.tasks import finish_despite_cancellation
from kube.types import Tuning
from tests.cri.programs.workloads import build_deployment, build_pod, build_service, greet_and_echo

SLOW_KIND = "limitranges"
"""Opening a watch of this kind takes longer than the timeout of ``read_impatiently``."""
_NUMBERS = count()


def new_name():
    return f"n{next(_NUMBERS)}"


def build_object(kind="Secret"):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": new_name()}}


async def read_impatiently(read):
    """Puts a short timeout around each attempt, as a reader does that has other work in between."""
    while True:
        with suppress(TimeoutError):
            async with asyncio.timeout(0.002):
                return await read()


async def close_repeatedly(close):
    await asyncio.gather(close(), close())
    await close()


@asynccontextmanager
async def finally_calling(close):
    """The interruption may already have hit a close in the block. This one must then complete it."""
    try:
        yield
    finally:
        await finish_despite_cancellation(close(), name="row")


class World:
    """``owners`` maps each owner of the objects to the function that stops it."""

    cluster = client = pod = store = system = None
    has_fairness = True

    def __init__(self):
        self.owners = {}
        self.is_program_running = False

    def build_settings(self):
        return {
            "controllers": ["nodeipam", "endpointslice", "serviceaccount", "root-ca-certificate-publisher"],
            "leader_election": False,
            "listen": ("127.0.0.1", 0),
            "programs": {"web": self._run_program},
            "tuning": Tuning(enable_priority_and_fairness=self.has_fairness),
            "manifests": [
                build_pod(),
                build_pod("simulated", image="other"),
                build_service(),
                build_deployment(0, name="idle"),
            ],
        }

    async def prepare(self):
        self.cluster.faults.delay(0.02, verb="watch", resource=SLOW_KIND, optional=True)
        for name in ("web", "simulated"):
            await self.client.wait_for("pod", name, "Ready", timeout=300)

    async def _run_program(self, pod):
        self.pod, self.is_program_running = pod, True
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(greet_and_echo(pod))
                for number in count():
                    pod.log(str(number))
                    await asyncio.sleep(0.01)
        finally:
            self.is_program_running = False

    @asynccontextmanager
    async def connect(self):
        yield

    def stall(self):
        """Called before the last interruption of a connection."""


class HTTPSWorld(World):
    @asynccontextmanager
    async def connect(self):
        """Gives the block its own client, because idle connections would look like leaks."""
        async with Client.from_kubeconfig(self.cluster.kubeconfig()) as self.client:
            self.owners["client"] = self.client.aclose
            yield


class StallingWorld(HTTPSWorld):
    """Like a distant or busy server, this one does not confirm the end of a TLS session at once."""

    has_fairness = False

    @asynccontextmanager
    async def connect(self):
        with ExitStack() as self._stalled:
            async with super().connect():
                yield

    def stall(self):
        for connection in self.cluster.loopback.instance._http._shared.connections:
            if connection._transport is not None:
                connection._transport.pause_reading()
            self._stalled.callback(connection.abort)


@asynccontextmanager
async def open_world(way):
    world = {"https": HTTPSWorld, "stalling https": StallingWorld}.get(way, World)()
    async with AsyncExitStack() as parts:
        if way in ("store", "etcd"):
            listen = ("127.0.0.1", 0) if way == "etcd" else None
            world.store = await parts.enter_async_context(open_store(replicas=3, etcd_listen=listen))
            world.owners["store"] = parts.aclose
            if listen:
                client = await parts.enter_async_context(AsyncExitStack())
                url = "etcd://{}:{}".format(*world.store.etcd_address)
                world.store = await client.enter_async_context(open_store(url))
                world.owners["store"] = client.aclose
        elif way == "actors":
            world.system = await parts.enter_async_context(ActorSystem())
            world.owners["system"] = world.system.stop
        else:
            settings = world.build_settings()
            cluster = world.cluster = await parts.enter_async_context(Cluster(**settings))
            world.client, world.system = cluster.client, cluster.system
            world.owners = {"cluster": cluster.stop, "client": cluster.client.aclose}
            await world.prepare()
        yield world


class Awaited:
    """Lets a row call a blocking object. Its awaits block the thread, and never suspend."""

    def __init__(self, target):
        self._target = target

    def __getattr__(self, name):
        member = getattr(self._target, "close" if name == "aclose" else name)
        if not callable(member):
            return member
        if name in ("watch", "follow_logs", "port_forward", "running"):
            return lambda *arguments, **options: Awaited(member(*arguments, **options))

        async def call(*arguments, **options):
            return member(*arguments, **options)

        return call

    async def __aenter__(self):
        entered = self._target.__enter__()
        return self if entered is self._target else entered

    async def __aexit__(self, *error):
        self._target.__exit__(*error)

    async def __anext__(self):
        if (item := next(self._target, None)) is None:
            raise StopAsyncIteration
        return item
