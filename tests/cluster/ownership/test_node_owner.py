"""A joined node has one owner."""

import asyncio

import pytest

from kube import ConfigurationError
from kube.actors.runtime.errors import UnrecoverableError
from kube.actors.runtime.mailbox import MailboxSpec
from kube.actors.runtime.system import ActorSystem
from kube.api.types.coordination_v1 import Lease
from kube.base.clock import LoopClock
from kube.cluster.ownership import node_owner
from kube.cluster.ownership.node_owner import OWNER
from tests.cluster.harness import (
    EPOCH,
    build,
    build_node,
    build_running_pod,
    create_api,
    list_writes,
    on_virtual_time,
)
from tests.logs import list_problems


@on_virtual_time
async def test_a_node_is_taken_at_once_from_its_own_directory_and_otherwise_only_if_it_is_silent(tmp_path):
    node = build_node("n", {OWNER: node_owner.describe_owner(tmp_path)})
    api, client = create_api(node)
    await asyncio.wait_for(node_owner.take_over(client, node, LoopClock(EPOCH), tmp_path), 1)
    assert list_writes(api) == {"patch n"}
    await node_owner.take_over(client, build_node("n"), LoopClock(EPOCH))
    asyncio.get_running_loop().call_later(10, api.put, build(Lease, "n", {"namespace": "kube-node-lease"}))
    with pytest.raises(ConfigurationError, match="runs in another process"):
        await node_owner.take_over(client, build_node("n", {OWNER: "1@elsewhere:"}), LoopClock(EPOCH))
    assert list_writes(api) == set()


@on_virtual_time
async def test_only_the_owner_reports_that_a_node_has_stopped():
    pods = build_running_pod("running", "n"), build_running_pod("done", "n", phase="Succeeded")
    api, client = create_api(build_node("n", {OWNER: "me"}), *pods)
    await node_owner.release(client, "n", "earlier", LoopClock(EPOCH))
    assert list_writes(api) == set()
    await node_owner.release(client, "n", "me", LoopClock(EPOCH))
    assert list_writes(api) == {"update running/status", "patch n", "update n/status"}


@on_virtual_time
async def test_a_joined_node_sends_no_request_until_another_process_takes_it(caplog):
    api, client = create_api(build_node("n", {OWNER: "me"}))
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        system.components.spawn(lambda: node_owner.OwnerWatcher(client, "n", "me"), name="owner")
        await asyncio.sleep(1)
        assert ([each.verb for each in api.requests], list_problems(caplog.records)) == (
            ["list", "watch"],
            [],
        )
        api.put(build_node("n", {OWNER: "other"}))
        with pytest.raises(UnrecoverableError, match="has taken over"):
            await asyncio.wait_for(system.wait(), 1)


@on_virtual_time
async def test_a_control_plane_stops_only_its_own_nodes_that_get_a_new_owner():
    stopped = []

    async def stop(name):
        stopped.append(name)

    api, client = create_api(build_node("from-snapshot", {OWNER: "other"}))
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        system.components.spawn(
            lambda: node_owner.TakeoverWatcher(client, lambda name: name != "foreign", stop), name="takeovers"
        )
        await asyncio.sleep(1)
        for name in ("from-snapshot", "foreign", "taken", "taken-back"):
            api.put(build_node(name, {OWNER: "other"}))
        api.put(build_node("taken-back"))
        await asyncio.sleep(1)
    assert stopped == ["taken"]


@on_virtual_time
async def test_the_takeover_watcher_handles_more_nodes_than_its_mailbox_holds():
    _, client = create_api(*(build_node(f"node-{number}") for number in range(10)))
    async with ActorSystem(clock=LoopClock(EPOCH)) as system:
        system.components.spawn(
            lambda: node_owner.TakeoverWatcher(client, bool, pytest.fail),
            name="takeovers",
            mailbox=MailboxSpec(capacity=2),
        )
        await asyncio.sleep(1)
        (info,) = system.describe()
    assert (info.restarts, info.handled) == (0, 11)
