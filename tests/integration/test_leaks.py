"""Caches are limited in bytes, and their content ends with its definition or its cluster."""

import asyncio
import gc
import logging
import os
import re
import sys
import threading
from collections import deque
from contextlib import suppress
from pathlib import Path
from types import ModuleType

import msgspec
import pytest

import kube
from benchmarks.cluster.soak import Load, definition, new_cluster, session_of
from kube import Cluster
from kube.api.apiextensions.custom_object import CustomObject
from kube.api.apiextensions.served_resources import ServedCustomResource
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.accessor import owner_reference
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apimachinery.serializer import decode, encode
from kube.client.custom_kinds import CustomResourceTracker
from kube.controllers.garbagecollector.graph import GraphNode
from kube.simulation import LoopClock, run
from kube.testing import KubeServer
from tests.e2e.objects import deployment
from tests.integration.test_custom_resources import until_gone


def parts_of(obj):
    if isinstance(obj, logging.Logger) or str(type(obj).__module__).startswith(
        "_pytest"
    ):  # they keep the log
        return ()
    if isinstance(obj, ModuleType) and not obj.__name__.startswith("kube"):
        return ()
    if isinstance(obj, dict):  # the collector skips keys that are texts
        return (
            ()
            if not str(dict.get(obj, "__name__", "kube")).startswith("kube")
            else (*obj, *gc.get_referents(obj))
        )
    if isinstance(obj, msgspec.Struct) and not gc.is_tracked(obj):
        return msgspec.structs.astuple(obj)
    return gc.get_referents(obj)


def holders(text, roots):
    """The ways in which the roots refer to a text, as a part of a string or of bytes."""
    data = text.encode()
    return chains(
        roots, lambda obj: isinstance(obj, str | bytes) and (text if isinstance(obj, str) else data) in obj
    )


def chains(roots, is_wanted):
    """The chains of classes and functions from the roots to the wanted objects."""
    parents = {id(root): (root, None) for root in roots}
    queue, found = deque(roots), set()
    while queue:
        obj = queue.popleft()
        if is_wanted(obj):
            found.add(chain_to(obj, parents))
        else:
            for part in parts_of(obj):
                if id(part) not in parents:
                    parents[id(part)] = part, obj
                    queue.append(part)
    return sorted(found)


def chain_to(obj, parents):
    names = []
    while obj is not None:
        parent = parents[id(obj)][1]
        name = getattr(obj, "__qualname__", None) if callable(obj) else None
        if isinstance(obj, ModuleType):
            name = obj.__name__
        if type(obj) not in (tuple, list, dict):
            names.append(name or type(obj).__name__)
        obj = parent
    return " > ".join(reversed(names))


@pytest.mark.long
async def test_no_module_keeps_data_of_a_cluster_that_has_ended(monkeypatch):
    # The pytest plugin keeps the programs' last lines on purpose, until the test has been reported.
    monkeypatch.setattr("kube.cri.programs.output.RECORDERS", [])
    name = f"leak{id(object())}"
    async with new_cluster() as cluster, session_of(cluster) as session:
        await Load(session, name, patches=2).run()
        assert holders(name, [cluster])
    del cluster, session
    gc.collect()
    assert holders(name, [module for key, module in sys.modules.items() if key.startswith("kube.")]) == []


def test_no_cache_counts_only_entries():
    """``kube.base.cache`` counts bytes too."""
    files = Path(kube.__file__).parent.rglob("*.py")
    found = [
        path
        for path in files
        if re.search(r"^from functools import .*lru_cache", path.read_text(encoding="utf-8"), re.MULTILINE)
    ]
    assert found == []


def remains_of(group):
    """The rows of a group's kinds, and the garbage collector's nodes for its objects."""
    gc.collect()
    return [
        each
        for each in gc.get_objects()
        if (type(each) is ServedCustomResource and each.group == group)
        or (type(each) is GraphNode and each.identity.api_version == f"{group}/v1")
    ]


@pytest.mark.long
async def test_a_running_cluster_keeps_nothing_of_a_deleted_crd():
    group = f"leak{id(object())}.example.com"
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        made = await client.create(decode(CustomResourceDefinition, encode(definition("field", group))))
        made = await client.wait_for(CustomResourceDefinition, made.metadata.name, "Established")
        kinds = CustomResourceTracker(client.resources)
        kinds.apply_crd_change(None, made)
        owner = await client.create(
            CustomObject(kind="Thing", api_version=f"{group}/v1", metadata=ObjectMeta(name="owner"))
        )
        await client.create(
            ConfigMap(metadata=ObjectMeta(name="owned", owner_references=(owner_reference(owner),)))
        )
        async with asyncio.timeout(120):
            while not any(type(each) is GraphNode and not each.virtual for each in remains_of(group)):  # noqa: ASYNC110
                await asyncio.sleep(0.05)
        await client.delete(CustomResourceDefinition, made.metadata.name)
        kinds.apply_crd_change(made, None)
        await until_gone(client, ConfigMap, "owned")
        with suppress(TimeoutError):
            async with asyncio.timeout(120):
                while remains_of(group):  # noqa: ASYNC110  # nothing reports it
                    await asyncio.sleep(0.05)
        left = {id(each) for each in remains_of(group)}
        assert not left, chains([cluster], lambda obj: id(obj) in left)


def test_clusters_share_no_uid_or_time_of_their_default_objects():
    async def read_default_role(start):
        async with Cluster(nodes=0, clock=LoopClock(start)) as cluster:
            return (await cluster.client.get("clusterrole", "cluster-admin")).metadata

    first, second = (run(read_default_role(start)) for start in (1_800_000_000, 1_900_000_000))
    assert first.uid != second.uid
    assert [each.managed_fields[0].time[:4] for each in (first, second)] == ["2027", "2030"]


@pytest.mark.long
@pytest.mark.skipif(sys.platform == "win32", reason="it lists /dev/fd")
def test_clusters_in_a_row_leave_no_objects_threads_or_files_behind():
    """For a longer run, set the environment variable CLUSTERS."""

    def use_clusters(count):
        for _ in range(count):
            with KubeServer() as server:
                server.client.create(deployment("web", 3))
                server.client.wait_for("deployment", "web", lambda found: found.status.ready_replicas == 3)
        del server
        gc.collect()
        return len(gc.get_objects()), threading.active_count(), len([*Path("/dev/fd").iterdir()])

    count = int(os.environ.get("CLUSTERS", "10"))
    before, after = use_clusters(3), use_clusters(count)
    assert after[0] - before[0] < 300, "a cluster has tens of thousands of objects"
    assert after[1] <= before[1]
    assert after[2] <= before[2]
