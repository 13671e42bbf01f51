"""The Service listeners without a cluster: a test delivers each change of an object itself."""

import asyncio
import socket
from contextlib import AsyncExitStack, ExitStack, closing, contextmanager
from types import SimpleNamespace

import msgspec

from kube.actors.network.loopback_ports import RealNodeNetworkAccess
from kube.actors.network.programs.faults import LocalNodes
from kube.actors.network.programs.network import LoopbackServiceNetwork
from kube.actors.network.programs.view import KINDS
from kube.actors.object_changes import ObjectChanged
from kube.api.types.core_v1 import Node, Pod, Service
from kube.apiserver.testbench.faults import Rule
from kube.apiserver.testbench.rules import RuleSpec
from kube.base.chance import SeededRandom
from kube.cri.programs.running import ProgramPod
from kube.proxy.server_index import NODES
from tests.clock import FakeClock
from tests.cri.network.objects import namespace
from tests.proxy.objects import endpoint, endpoint_slice

WEB_IP = "10.244.0.2"
ENDPOINTS = endpoint_slice(endpoint(WEB_IP))


def service(*ports, name="web", ip="10.96.0.10", **spec):
    """A port is a dict, or a number that is also the target port."""
    ports = [{"port": each, "targetPort": each} if isinstance(each, int) else each for each in ports or [{}]]
    ports = [{"port": 80, "targetPort": 8080, "protocol": "TCP", **each} for each in ports]
    spec = {"clusterIP": ip, "clusterIPs": [ip], "selector": {"app": name}, "ports": ports, **spec}
    return msgspec.convert({"metadata": {"name": name, "namespace": "default"}, "spec": spec}, Service)


ALIAS = service(name="alias", ip="", type="ExternalName", externalName="db.example.com")


def pod(name, image="program", ports=(), **spec):
    containers = [{"name": "main", "image": image, "ports": [{"containerPort": each} for each in ports]}]
    metadata = {"name": name, "namespace": "default", "uid": name, "labels": {"app": name}}
    return msgspec.convert(
        {"metadata": metadata, "spec": {"nodeName": "here", "containers": containers, **spec}}, Pod
    )


def node(name):
    return msgspec.convert({"metadata": {"name": name}}, Node)


def is_bound(address):
    try:
        socket.create_server(address).close()
    except OSError:
        return True
    return False


async def is_waiting(task):
    """For a task that needs no I/O."""
    for _ in range(20):
        await asyncio.sleep(0)
    return not task.done()


class World(AsyncExitStack):
    def __init__(self):
        super().__init__()
        self.real_nodes = []
        self.api_url = "https://127.0.0.1:6443"
        components = SimpleNamespace(spawn=lambda *_, **__: None)
        system = SimpleNamespace(clock=FakeClock(), rng=SeededRandom(1), components=components)
        nodes = LocalNodes({"here"}, RealNodeNetworkAccess(lambda: self.real_nodes), "program".__eq__)
        self.network = LoopbackServiceNetwork(system, None, nodes, lambda: self.api_url)
        self.push_async_callback(self.network.aclose)
        self._objects = {}
        self._pods = self.enter_context(ExitStack())
        self.put(namespace("default"), node("here"))

    def put(self, *objects):
        for each in objects:
            key = type(each), each.metadata.name
            self.network.apply_change(ObjectChanged(None, type(each), self._objects.get(key), each))
            self._objects[key] = each

    def delete(self, old):
        old = self._objects.pop((type(old), old.metadata.name))
        self.network.apply_change(ObjectChanged(None, type(old), old, None))

    def delete_everything(self):
        self._pods.close()
        self.network.begin_sync()
        self.complete_lists()
        listeners = self.network._listeners
        for key in [key for key in listeners.by_key if key.name == NODES]:
            listeners.close(key)  # a published NodePort stays for the life of the cluster
        self.network._ports.close()  # so does the lock on a block of ports

    def complete_lists(self, kinds=KINDS):
        for kind in kinds:
            self.network.apply_change(ObjectChanged(None, kind, None, None))

    def start_pod(self, name, *ips, **spec):
        started = ProgramPod(name, "default", pod(name, **spec), ips)
        self.network.add_pod(started)
        self._pods.callback(lambda: started.is_removed or self.network.remove_pod(started))
        return started

    async def serve(self, server, port=0):
        """Lets a pod greet each connection with its name."""

        def greet(_, writer):
            with closing(writer):
                writer.write(server.uid.encode())

        listening = self._pods.enter_context(closing(await asyncio.start_server(greet, "127.0.0.1", port)))
        server.target = listening.sockets[0].getsockname()

    def look_up(self, client, name="web", port=80):
        return asyncio.create_task(self.network.resolve_address(client, name, port))

    async def link_host(self, client, name="web"):
        return (await self.network.open_peer_directory(client)).link_host(name)

    @contextmanager
    def fault(self, first, second=None, seconds=None):
        rule = Rule(
            1,
            RuleSpec(action="delay-traffic" if seconds else "partition", seconds=seconds, optional=True),
            id,
        )
        self.network.faults.add(rule, first, second)
        yield rule
        self.network.faults.remove(rule)
