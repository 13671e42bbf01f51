"""Events name the Services and volumes that programs can't share with other processes."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from kube.actors.object_changes import ObjectChanged
from kube.actors.runtime.system import ActorSystem
from kube.api.types.core_v1 import PersistentVolume
from kube.api.types.discovery_v1 import EndpointSlice
from kube.base.clock import LoopClock
from kube.cluster.process_limits import ProcessLimitReporter
from tests.cluster.harness import EPOCH, build, build_namespaced, create_api, on_virtual_time, owned_by
from tests.logs import list_problems


def build_slice(name, node, *, ready=True, controller=True):
    endpoints = [{"nodeName": node, "conditions": {"ready": ready}}]
    return build_namespaced(
        EndpointSlice, name, owned_by("Service", name, controller=controller), endpoints=endpoints
    )


OBJECTS = (
    build_slice("far", "other"),
    build_slice("near", "own"),
    build_slice("external", None),
    build_slice("unready", "other", ready=False),
    build_slice("manual", "other", controller=False),
    build(PersistentVolume, "shared", spec={"claimRef": {"name": "shared"}}),
    build(PersistentVolume, "tied", spec={"claimRef": {"name": "tied"}, "nodeAffinity": {}}),
    build(PersistentVolume, "unclaimed"),
)


@pytest.mark.parametrize(("has_external_store", "expected"), [(True, ["far", "shared"]), (False, ["far"])])
@on_virtual_time
async def test_each_limit_is_reported_once(has_external_store, expected, caplog):
    api, client = create_api()
    names = []
    recorder = SimpleNamespace(event=lambda reference, *_: names.append(reference.name))
    create = partial(
        ProcessLimitReporter,
        client,
        recorder,
        lambda name: name == "own",
        has_external_store=has_external_store,
    )
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        reporter = system.components.spawn(create, name="limits")
        reporter.tell(ObjectChanged(create(), EndpointSlice, None, OBJECTS[0]))  # for an earlier instance
        for change in (api.put, api.put, api.remove):
            for each in OBJECTS:
                change(each)
            await asyncio.sleep(1)
    assert (sorted(names), list_problems(caplog.records)) == (expected, [])
