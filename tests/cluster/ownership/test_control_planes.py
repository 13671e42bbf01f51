"""The registry of the control planes on one store, and the records of their added nodes."""

import asyncio
from contextlib import aclosing, nullcontext
from unittest.mock import Mock

import pytest

from kube import ConfigurationError, KubeletConfig
from kube.apiserver.coordination.session import TTL, KeepAliveLeaseSession
from kube.base.clock import LoopClock
from kube.base.process.pids import unique_process_id
from kube.cluster.config import default_node_config
from kube.cluster.membership.registration import Registration
from kube.cluster.membership.stored_nodes import StoredNodes
from kube.cluster.ownership.control_planes import (
    CONTROL_PLANES_KEY,
    DIRECTORY_PLACE_PREFIX,
    IN_STORE_PROCESS,
    NODE_KEY_PREFIX,
    ControlPlaneRegistration,
    ControlPlaneRegistry,
    _inherit_nodes,
)
from kube.store.errors import NoSpaceError
from tests.cluster.harness import EPOCH, NO_SPACE, on_virtual_time, open_virtual_store
from tests.platforms import needs


async def list_no_nodes():
    return set()


async def register(store, identity, place="", *, nodes=1, former_place="", session=None, **fields):
    """Without a ``session``, nothing renews the lease, as after a kill."""
    clock = LoopClock(EPOCH)
    own = ControlPlaneRegistration(identity=identity, place=place or identity, **fields)
    registry = ControlPlaneRegistry(
        store, session or KeepAliveLeaseSession(store, clock), clock, own, list_no_nodes
    )
    await registry.register(nodes, former_place)
    return registry


async def put_nodes(store, *names):
    for name in names:
        await store.put(NODE_KEY_PREFIX + name.encode(), b"")


@on_virtual_time
async def test_a_stopped_control_plane_keeps_only_the_nodes_that_exist():
    async with open_virtual_store(leaves_leases=True) as store:
        first, empty = await register(store, "first", nodes=2), await register(store, "empty")
        await first.claim_nodes(["kept", "deleted"])
        await first.mark_node_idle("deleted")
        await put_nodes(store, "node-0", "kept")
        await first.mark_stopped()
        await empty.mark_stopped()
        other = await register(store, "other")
        (peer,) = await other.list_peers()
        assert (peer.list_node_names(), peer.idle) == ({"node-0", "kept"}, ())
        assert other.own.list_node_names() == {"node-1"}


@on_virtual_time
async def test_a_restart_inherits_its_nodes_at_once_and_can_add_more():
    async with open_virtual_store(leaves_leases=True) as store:
        old = await register(store, "old", "here")
        await old.claim_nodes(["added"])
        await put_nodes(store, "added")
        await old.mark_stopped()
        async with asyncio.timeout(1):
            new = await register(store, "new", "here", nodes=2)
        assert (new.own.list_node_names(), new.own.idle) == ({"node-0", "node-1", "added"}, ("added",))
        assert await (await register(store, "other")).list_peers() == [new.own]
        await new.claim_nodes(["added"])
        assert new.own.idle == ()
        revision = await store.current_revision()
        await new.claim_nodes(["added"])
        assert await store.current_revision() == revision


@on_virtual_time
async def test_a_control_plane_that_renews_its_lease_keeps_its_place_and_its_running_nodes():
    async with (
        open_virtual_store(leaves_leases=True) as store,
        aclosing(KeepAliveLeaseSession(store, LoopClock(EPOCH))) as session,
    ):
        await session.start()
        first = await register(store, "first", "here", session=session)
        await put_nodes(store, "node-0")
        async with asyncio.timeout(4 * TTL):
            second = await register(store, "second", "here")
            with pytest.raises(ConfigurationError, match="node-0 runs in another process"):
                await second.claim_nodes(["node-0"])
        await first.mark_node_idle("node-0")
        await second.claim_nodes(["node-0"])
        assert await first.list_foreign_nodes() == {"node-0", "node-1"}


@on_virtual_time
async def test_a_stopped_directory_keeps_a_node_until_that_is_deleted():
    async with open_virtual_store(leaves_leases=True) as store:
        first, second = await register(store, "directory:a"), await register(store, "second")
        await put_nodes(store, "node-0")
        await first.mark_stopped()
        with pytest.raises(ConfigurationError, match="in another data directory"):
            await second.claim_nodes(["node-0"])
        await store.delete(NODE_KEY_PREFIX, prefix=True)
        await second.claim_nodes(["node-0"])


@pytest.mark.parametrize("runs", ["in this process", pytest.param("on this host", marks=needs.proc)])
@on_virtual_time
async def test_a_copy_of_a_directory_is_refused_without_waiting_for_the_lease(runs):
    first, second = ("same", "same") if runs == "in this process" else (unique_process_id(), "other")
    async with open_virtual_store(leaves_leases=True) as store:
        await register(store, "first", "directory:a", process=first)
        with pytest.raises(ConfigurationError, match="a copy of this data directory"):
            await register(store, "second", "directory:a", process=second)


@needs.proc
@pytest.mark.parametrize(
    ("place", "is_same_process", "is_absent"),
    [("here", False, False), ("here", True, True), (IN_STORE_PROCESS, False, True)],
)
@on_virtual_time
async def test_only_a_suspended_process_is_present_without_a_lease(place, is_same_process, is_absent):
    async with open_virtual_store() as store:
        first = await register(store, "first", place, process=unique_process_id())
        second = await register(store, "second", process=first.own.process if is_same_process else "")
        assert not await second.is_alone()
        await asyncio.sleep(2 * TTL)
        assert await second.is_alone() == is_absent


@on_virtual_time
async def test_the_only_user_of_a_store_waits_for_no_lease_and_may_take_any_node():
    async with open_virtual_store(leaves_leases=True) as store:
        await register(store, "old", IN_STORE_PROCESS)
        await register(store, "directory:a")
        await put_nodes(store, "node-1")
        own = ControlPlaneRegistration(identity="new", place=IN_STORE_PROCESS)
        new = ControlPlaneRegistry(store, None, LoopClock(EPOCH), own, list_no_nodes)
        async with asyncio.timeout(1):
            await new.register(1)
            assert await new.is_alone()
            await new.claim_nodes(["node-1"])
        assert new.own.list_node_names() == {"node-0", "node-1"}


@on_virtual_time
async def test_a_replaced_control_plane_that_returns_does_not_hide_its_successor():
    async with open_virtual_store(leaves_leases=True) as store:
        old = await register(store, "old", "here")
        new = await register(store, "new", "here")
        await old.mark_stopped()
        assert (old.own.place.split()[0], old.own.list_node_names()) == ("replaced", set())
        await new.mark_stopped()
        assert (await register(store, "next", "here")).own.predecessors == ("new", "old")


@pytest.mark.parametrize(
    ("former_place", "location", "predecessors"),
    [(IN_STORE_PROCESS, "same", ("directory:a",)), (IN_STORE_PROCESS, "other", ()), ("", "same", ())],
)
@on_virtual_time
async def test_only_a_used_directory_inherits_by_its_location(former_place, location, predecessors):
    async with open_virtual_store(leaves_leases=True) as store:
        await register(store, "directory:a", location="same")
        new = await register(store, "directory:b", former_place=former_place, location=location)
        assert new.own.predecessors == predecessors


@pytest.mark.parametrize("place", ["known", IN_STORE_PROCESS, "unknown"])
@on_virtual_time
async def test_a_full_store_refuses_only_a_new_control_plane(place):
    async with open_virtual_store(leaves_leases=True) as store:
        await register(store, "old", "known")
        await store.raise_alarm(NO_SPACE)
        with pytest.raises(NoSpaceError) if place == "unknown" else nullcontext():
            await register(store, "new", place)


def open_records(store, **fields):
    return StoredNodes(
        store, Registration(**{"identity": "new", "configs": (), "owns_store": False} | fields)
    )


@pytest.mark.parametrize(
    ("fields", "restored"),
    [
        ({}, []),
        ({"owns_store": True}, ["added"]),
        ({"predecessors": ("old",)}, ["added"]),
        ({"node_names": {"added"}}, ["added"]),
        ({"owns_store": True, "configs": [KubeletConfig(node_name="added")]}, []),
    ],
)
@on_virtual_time
async def test_an_added_node_returns_to_its_owner_unless_it_is_deleted_or_configured(fields, restored):
    async with open_virtual_store() as store:
        await put_nodes(store, "added")
        for name in ("added", "deleted"):
            await open_records(store, identity="old").record_added(KubeletConfig(node_name=name))
        assert [each.node_name for each in await open_records(store, **fields).load_added()] == restored


@on_virtual_time
async def test_an_added_node_leaves_its_address_to_a_configured_one():
    async with open_virtual_store() as store:
        await put_nodes(store, "added")
        records = open_records(store, owns_store=True, configs=[default_node_config(0)])
        await records.record_added(KubeletConfig(node_name="added", node_ip=default_node_config(0).node_ip))
        assert [each.node_ip for each in await records.load_added()] == [default_node_config(1).node_ip]


@pytest.mark.parametrize(("names", "keys"), [([], []), (["free"], [CONTROL_PLANES_KEY])])
@on_virtual_time
async def test_an_undisputed_claim_reads_at_most_the_registry(names, keys):
    async with open_virtual_store(leaves_leases=True) as store:
        await register(store, "peer", f"{DIRECTORY_PLACE_PREFIX}1")
        own = Registration(
            identity="own", configs=(), owns_store=False, registry=await register(store, "own")
        )
        store.range = Mock(wraps=store.range)
        await own.claim_nodes([KubeletConfig(node_name=name) for name in names])
        assert [each.args[0] for each in store.range.mock_calls] == keys


def test_after_many_restarts_the_newest_predecessors_are_kept():
    last = None
    for identity in "abcdefg":
        last = _inherit_nodes(ControlPlaneRegistration(identity=identity, place="here"), last, 0, ())
    assert last.predecessors == ("f", "e", "d", "c")
