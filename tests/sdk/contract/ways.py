"""The four ways in which a program uses the client. Each gives the client under test and the ``World`` behind it."""

import asyncio
import time
from contextlib import asynccontextmanager, suppress

import kube
from kube.base.wire.certificate_request import parse_certificate_request as parse_request
from kube.testing import KubeServer
from tests.e2e import harness
from tests.real_apiserver import real_apiserver
from tests.sdk.contract.world import NODE, RUNNING, World
from tests.store.servers import kube_store


def _settings(program):
    """The real server has neither controllers nor a scheduler."""
    return {
        "controllers": (),
        "scheduler": False,
        "programs": [kube.ImageRule(image="shout", address=program)],
    }


@asynccontextmanager
async def _world(kubeconfig):
    async with kube.Client.from_kubeconfig(kubeconfig) as admin:
        world = World(admin, kubeconfig)
        await world.prepare()
        yield world


@asynccontextmanager
async def in_process(directory, program):
    async with (
        kube.Cluster(listen=("127.0.0.1", 0), **_settings(program)) as cluster,
        _world(cluster.kubeconfig()) as world,
    ):
        yield cluster.client, world


@asynccontextmanager
async def https(directory, program):
    async with (
        in_process(directory, program) as (_, world),
        kube.Client.from_kubeconfig(world.kubeconfig) as client,
    ):
        yield client, world


@asynccontextmanager
async def blocking(directory, program):
    with KubeServer(**_settings(program)) as server:
        async with _world(server.kubeconfig) as world:
            yield Awaited(server.client), world


@asynccontextmanager
async def real(directory, program):
    """The node is this project's, because Kubernetes' kubelet needs a container runtime. So is the store, because
    streaming lists need a newer etcd than the packaged ones.
    """
    with real_apiserver(directory, store=kube_store(directory)) as server:
        flags = (f"--kubeconfig={server.kubeconfig}", f"--node-name={NODE}", f"--program=shout={program}")
        with harness.kube(directory, "kubelet", "--port=0", "--log-level=error", *flags) as kubelet:
            try:
                async with (
                    _world(server.kubeconfig) as world,
                    kube.Client.from_kubeconfig(server.kubeconfig) as client,
                ):
                    await _issue_certificate(world, server.ca)
                    yield client, world
            finally:
                kubelet.terminate()
                kubelet.communicate()


async def _issue_certificate(world, ca):
    """Do for the kubelet's server what the controller manager would, and wait until the API server reaches it."""
    async with world.admin.watch("certificatesigningrequests") as events:
        request = (await anext(events)).object
    approved = {"conditions": [{"type": "Approved", "status": "True"}]}
    await world.admin.patch(request, {"status": approved}, subresource="approval")
    signed = ca.sign(parse_request(request.spec.request), request.spec.usages, 86_400, time.time())
    await world.admin.patch(request, {"status": {"certificate": signed}}, subresource="status")
    async with asyncio.timeout(harness.READY):
        while True:
            with suppress(kube.ApiError):
                return await world.admin.logs(RUNNING)
            await asyncio.sleep(0.05)


class Awaited:
    """Lets the rows, which are asynchronous, call a blocking client: each call, entry and step runs in a thread."""

    def __init__(self, target):
        self._target = target

    def __getattr__(self, name):
        method = getattr(self._target, name)
        if name in ("watch", "follow_logs", "port_forward", "as_user"):
            return lambda *arguments, **options: Awaited(method(*arguments, **options))
        return lambda *arguments, **options: asyncio.to_thread(method, *arguments, **options)

    async def __aenter__(self):
        entered = await asyncio.to_thread(self._target.__enter__)
        return self if entered is self._target else entered

    async def __aexit__(self, *error):
        await asyncio.to_thread(self._target.__exit__, *error)

    def __aiter__(self):
        return self

    async def __anext__(self):
        if (item := await asyncio.to_thread(next, self._target, None)) is None:
            raise StopAsyncIteration
        return item


WAYS = {each.__name__: each for each in (in_process, blocking, https, real)}
