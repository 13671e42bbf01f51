"""A controller's cached reads, and its writes of status and finalizers."""

import asyncio
from contextlib import AsyncExitStack, suppress

import pytest

from kube import Cluster, Controller, Operator, Webhook
from kube.simulation import LoopClock
from tests.integration.interruptions.sweep import at_each_iteration
from tests.sdk.sites import Site, site, stored
from tests.sdk.test_deployed_controller import BARE, do_nothing, secret

pytestmark = pytest.mark.long
MINE, OTHER = "example.com/mine", "example.com/other"


def new_cluster(*manifests):
    return Cluster(clock=LoopClock(1_800_000_000), seed=1, manifests=list(manifests), **BARE)


@pytest.mark.parametrize("change", ["unlabel", "delete", "create"])
@at_each_iteration
async def test_a_cached_list_shows_the_own_write_whenever_the_watch_catches_up(interrupt, change):
    async def reconcile(_, own):
        clients.put_nowait(own)

    async def write_and_list(own):
        if change == "create":
            await own.create(secret("b", labels={"app": "a"}))
        elif change == "delete":
            await own.delete("secret/a")
        else:
            await own.patch("secret/a", {"metadata": {"labels": None}})
        for _ in range(3):
            assert len(await own.cached.list("secrets", label_selector="app")) == (
                2 if change == "create" else 0
            )
            await asyncio.sleep(0)

    clients = asyncio.Queue()
    async with new_cluster(secret("a", labels={"app": "a"})) as cluster:
        faults = cluster.faults
        async with Controller("secrets", reconcile).running(cluster.client):
            own = await clients.get()
            await asyncio.sleep(1)
            await interrupt(
                write_and_list(own), faults.delay_watches(resource="secrets", optional=True).remove
            )


@at_each_iteration
async def test_status_and_finalizer_writes_keep_those_of_another_writer(interrupt):
    async def reconcile(obj, own):
        await own.set_condition(obj, "Started", True)
        await own.set_condition(obj, "Ready", True, fields={"replicas": 2})

    async def compete():
        await client.set_condition(made, "Other", True)
        await client.apply(stored() | {"metadata": {"name": "shop", "finalizers": [OTHER]}})

    controller = Controller(Site, reconcile, finalizers={MINE: do_nothing})
    async with new_cluster(Site) as cluster, controller.running(client := cluster.client):
        await asyncio.sleep(1)
        made = await client.create(site())
        await interrupt(client.wait_for(made, "Ready"), compete)
        found = await client.get(made)
    assert set(found.metadata.finalizers) == {MINE, OTHER}
    assert {each.type for each in found.status.conditions} == {"Started", "Ready", "Other"}
    assert found.status.replicas == 2


@at_each_iteration
async def test_adding_a_finalizer_keeps_one_that_is_added_meanwhile(interrupt):
    controller = Controller("secrets", do_nothing, finalizers={MINE: do_nothing})
    async with new_cluster(secret("a")) as cluster, controller.running(client := cluster.client):
        await interrupt(
            client.wait_for("secret/a", lambda it: MINE in it.metadata.finalizers),
            lambda: client.apply(secret("a", finalizers=[OTHER])),
        )
        assert set((await client.get("secret/a")).metadata.finalizers) == {MINE, OTHER}


@pytest.mark.parametrize("lease", ["", "a"])
@at_each_iteration
async def test_a_stop_keeps_the_finalizer_of_an_unfinished_function(interrupt, lease):
    async def clean_up(*_):
        with suppress(asyncio.CancelledError):
            await asyncio.sleep(0.1)
            cleaned.append(True)

    async def delete():
        await client.delete("secret/a")
        await asyncio.sleep(0.2)

    cleaned = []
    controller = Controller("secrets", do_nothing, finalizers={MINE: clean_up})
    async with new_cluster(secret("a")) as cluster, AsyncExitStack() as owner:
        client = cluster.client
        await owner.enter_async_context(controller.running(client, lease=lease))
        await asyncio.sleep(1)
        await interrupt(delete(), owner.aclose)
        assert cleaned or await client.get("secret/a", missing_ok=True)
        async with controller.running(client, lease=lease):
            await client.wait_for_deletion("secret/a")
    assert cleaned


@at_each_iteration
async def test_an_operator_that_is_cancelled_while_it_starts_leaves_no_webhook(interrupt):
    async def start_and_stop():
        async with operator.running(cluster.client, lease="a"):
            pass

    operator = Operator(
        [Controller("secrets", do_nothing)], webhooks=[Webhook("secrets", validate=lambda _: None)]
    )
    async with new_cluster() as cluster:
        await interrupt(start_and_stop())
        await asyncio.sleep(1)
        await cluster.client.create(secret("a"))
