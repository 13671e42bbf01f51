"""Objects, an API and a store for testing the parts of a cluster separately."""

import json
from contextlib import AsyncExitStack, asynccontextmanager
from functools import wraps

from kube import Cluster
from kube.actors.embedded_store import create_store
from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.api.types.core_v1 import Node, Pod
from kube.apimachinery import serializer
from kube.base.clock import LoopClock
from kube.client.typed import TypedClient
from kube.simulation.loop import run
from kube.store.administration import Alarm, AlarmType
from kube.store.config import StoreConfig
from tests.client.memory_api import MemoryApi
from tests.leftovers import assert_store_released, leaving_nothing

EPOCH = 1_700_000_000.0
NO_SPACE = Alarm(1, AlarmType.NOSPACE)


def on_virtual_time(test):
    @wraps(test)
    def run_test(**arguments):
        run(leaving_nothing()(test)(**arguments))

    return run_test


@asynccontextmanager
async def open_virtual_store(*, leaves_leases=False):
    """Pass ``leaves_leases`` if the test leaves a lease to expire, as a killed control plane does."""
    async with AsyncExitStack() as parts, ActorSystem(clock=LoopClock(EPOCH)) as system:
        store = await create_store(system, StoreConfig(replicas=1), None, system.rng, parts)
        await start_store_member_actors(system, store)
        yield store
        assert_store_released(store, leaves_leases=leaves_leases)


def build(kind, name, meta=None, **fields):
    return serializer.decode(
        kind, json.dumps({"metadata": {"name": name, **(meta or {})}, **fields}).encode()
    )


def build_namespaced(kind, name, meta=None, **fields):
    return build(kind, name, {"namespace": "default", **(meta or {})}, **fields)


def owned_by(kind, name="w", uid="w", *, controller=True):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": uid, "controller": controller}
    return {"ownerReferences": [owner]}


def build_node(name, annotations=None, *, runtime="containerd://1"):
    status = {
        "conditions": [{"type": "Ready", "status": "True"}],
        "nodeInfo": {"kubeletVersion": "v1", "containerRuntimeVersion": runtime},
    }
    return build(Node, name, {"annotations": annotations or {}}, status=status)


def build_running_pod(name, node, meta=None, *, container_id="simulated://1", spec=None, **status):
    status = {
        "phase": "Running",
        "conditions": [{"type": "Ready", "status": "True"}],
        "containerStatuses": [{"name": "c", "containerID": container_id, "state": {"running": {}}}],
        **status,
    }
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}], **(spec or {})}
    return build_namespaced(Pod, name, meta, spec=spec, status=status)


def create_api(*objects):
    api = MemoryApi()
    for each in objects:
        api.put(each)
    return api, TypedClient(api.transport(), resources=api.resources)


def list_writes(api):
    """Returns the write requests since the last call, such as ``delete a`` or ``update a/status``."""
    requests, api.requests = api.requests, []
    return {
        f"{each.verb} {each.name}/{each.subresource}".rstrip("/")
        for each in requests
        if each.verb not in ("get", "list", "watch")
    }


def create_cluster(**settings):
    """Returns a cluster on virtual time, by default with only what its nodes need to become Ready."""
    return Cluster(
        **{
            "clock": LoopClock(EPOCH),
            "controllers": ["nodeipam"],
            "scheduler": False,
            "replicas": 1,
            "seed": 1,
        }
        | settings
    )
