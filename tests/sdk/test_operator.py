"""Several controllers in one operator, what triggers them, and functions that misbehave."""

import asyncio
from collections import Counter
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import aiohttp
import anyio
import pytest

from kube import Cluster, Controller, Operator, generation_changed, parse_duration, parse_quantity
from kube.testing import shake
from kube.types import Duration, Quantity, Time
from tests.sdk.contract.world import manifest
from tests.sdk.test_controller import CRD, EPOCH, on_virtual_time, website
from tests.sdk.test_deployed_controller import BARE, Calls, do_nothing, secret
from tests.sdk.test_waits import until_hit


@on_virtual_time
async def test_controllers_share_a_lease_and_their_informers(cluster, client, caplog):
    calls = Calls()
    await client.apply([website("a"), secret("b")])
    requests = cluster.requests
    controllers = [
        Controller("websites", calls.reconcile, owns=["secrets"]),
        Controller("secrets", calls.reconcile),
    ]
    async with Operator(controllers).running(client, lease="shop"):
        await asyncio.sleep(1)
    assert calls == {"default/a": 1, "default/b": 1}
    assert sum((each.verb, each.resource) == ("list", "secrets") for each in requests) == 1


@on_virtual_time
async def test_a_controller_does_not_silently_stand_by_for_its_own_process(cluster, client, caplog):
    async with Controller("websites", do_nothing).running(client, lease="a"):
        with pytest.raises(ValueError, match="run them in one Operator"):
            await Controller("secrets", do_nothing).run(client, lease="a")
        async with Controller("websites", Calls().reconcile).running(client, lease="a"):
            assert "holds the Lease a" in caplog.text


@on_virtual_time
async def test_a_referenced_object_is_found_by_index(cluster, client, caplog):
    calls = Calls()
    asked = []

    def find_secret(site):
        asked.append(site.metadata.name)
        return site.spec["image"]

    await client.apply([website("a", image="one"), website("b", image="kube-public/one"), website("c")])
    async with Controller("websites", calls.reconcile, references={"secrets": find_secret}).running(client):
        await asyncio.sleep(1)
        for change, expected in (
            (lambda: client.apply(manifest("v1", "Secret", "one")), "a"),
            (lambda: client.apply(manifest("v1", "Secret", "one"), namespace="kube-public"), "b"),
            (lambda: client.apply([website("a"), website("c", image="one")]), "ac"),
            (lambda: client.delete("secret/one"), "c"),
        ):
            calls.clear()
            await change()
            await asyncio.sleep(1)
            assert calls == {f"default/{name}": 1 for name in expected}
    assert "".join(asked) == "abcac"


@on_virtual_time
async def test_a_filter_drops_updates_but_not_a_deletion_or_a_trigger(cluster, client, caplog):
    calls = Calls()
    finalizers = dict.fromkeys(("example.com/a", "example.com/b"), do_nothing)
    controller = Controller("websites", calls.reconcile, filter=generation_changed, finalizers=finalizers)
    await client.apply(website())
    async with controller.running(client):
        await asyncio.sleep(1)
        for patch, count in (({"metadata": {"labels": {"a": "b"}}}, 1), ({"spec": {"image": "b"}}, 2)):
            await client.patch("website/blog", patch)
            await asyncio.sleep(1)
            assert calls.total() == count
        assert controller.enqueue("blog")
        await asyncio.sleep(1)
        assert calls.total() == 3
        await client.delete("website/blog")
        await client.wait_for_deletion("website/blog")
    assert not controller.enqueue("default/blog")


@on_virtual_time
async def test_cached_reads_send_no_request_unless_they_would_miss_an_own_write(cluster, client, caplog):
    clients = asyncio.Queue()

    async def reconcile(_, own):
        clients.put_nowait(own)

    async def list_names():
        return "".join(each.metadata.name for each in await own.cached.list("secrets"))

    await client.apply([website(), secret("b")])
    async with Controller("websites", reconcile, owns=["secrets"]).running(client):
        own = await clients.get()
        for write, names in (
            (lambda: own.create(secret("a")), "ab"),
            (lambda: own.delete("secret/b"), "a"),
            (lambda: own.delete_collection("secrets"), ""),
        ):
            with cluster.faults.delay_watches(resource="secrets"):
                await write()
                assert await list_names() == names
                assert bool(await own.cached.get("secret/a", missing_ok=True)) == ("a" in names)
            await asyncio.sleep(1)
            with cluster.faults.fail(resource="secrets", status=500, optional=True):
                assert await list_names() == names
                assert await own.cached.get("secret/none", missing_ok=True) is None
        with pytest.raises(LookupError, match="pods are not cached"):
            await own.cached.list("pods")


@on_virtual_time
async def test_a_finalizer_that_reports_its_progress_keeps_its_delay_and_is_removed(cluster, client, caplog):
    times = []

    async def clean_up(site, own):
        times.append(own.clock.now())
        await own.set_condition(site, "Emptied", False)
        await own.set_condition(site, "Emptied", True)
        return "5s" if len(times) < 3 else None

    await client.apply(website())
    async with Controller("websites", do_nothing, finalizers={"example.com/a": clean_up}).running(client):
        await client.delete(await client.wait_for("website/blog", lambda found: found.metadata.finalizers))
        await client.wait_for_deletion("website/blog")
    assert [round(each - times[0]) for each in times] == [0, 5, 10]


@on_virtual_time
async def test_a_failing_reconcile_that_writes_its_status_backs_off(cluster, client, caplog):
    times = []

    async def reconcile(site, own):
        times.append(own.clock.now())
        await own.set_condition(site, "Ready", len(times) > 12, message=str(min(len(times), 13)))
        if len(times) <= 12:
            raise ValueError("not yet")

    await client.apply(website())
    async with Controller("websites", reconcile).running(client):
        await client.wait_for("website/blog", "Ready", timeout="1h")
    assert times[12] - times[11] > 5


@on_virtual_time
async def test_a_deadline_that_has_passed_requeues_soon(cluster, client, caplog):
    results = [None, 0, timedelta(seconds=-1)]

    async def reconcile(*_):
        return results.pop()

    await client.apply(website())
    async with Controller("websites", reconcile).running(client):
        await asyncio.sleep(1)
    assert (results, caplog.text) == ([], "")


@on_virtual_time
async def test_a_call_that_ignores_cancellation_blocks_neither_others_nor_the_stop(cluster, client, caplog):
    calls = Counter()

    async def reconcile(site, _):
        calls[site.metadata.name] += 1
        while site.metadata.name == "a":
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(3600)

    await client.apply([website("a"), website("b")])
    for timeout, seconds, message in ((None, 301, "has not returned"), ("5s", 10, "timeout of 5s")):
        calls.clear()
        async with Controller("websites", reconcile, timeout=timeout).running(client, lease="a"):
            await asyncio.sleep(seconds)
        assert calls == {"a": 2 if timeout else 1, "b": 1}
        assert message in caplog.text
        assert not (await client.get("lease/a")).spec.holder_identity


@on_virtual_time
async def test_a_warning_is_recorded_after_many_normal_events(cluster, client, caplog):
    async def reconcile(site, own):
        for _ in range(30):
            await own.record_event(site, "Synced", "fine")
        await own.record_event(site, "Broken", "gone", type="Warning")

    await client.apply(website())
    async with Controller("websites", reconcile).running(client):
        await asyncio.sleep(10)
    assert {each.reason for each in await client.events("website/blog")} == {"Synced", "Broken"}


async def test_a_cancel_scope_of_anyio_releases_the_lease():
    async with Cluster(**BARE) as cluster:
        with anyio.CancelScope() as scope:
            async with Controller("secrets", do_nothing).running(cluster.client, lease="a"):
                scope.cancel()
                await anyio.sleep_forever()
        assert not (await cluster.client.get("lease/a")).spec.holder_identity


async def test_a_controller_that_can_no_longer_watch_is_not_ready():
    async def wait_for_readyz(text):
        async with asyncio.timeout(60):
            while True:
                async with http.get(f"{url}/readyz") as response:
                    if (await response.text()).startswith(text):
                        return
                await asyncio.sleep(0.02)

    async with (
        Cluster(**BARE) as cluster,
        Controller("secrets", do_nothing).running(cluster.client, listen=("127.0.0.1", 0)) as url,
        aiohttp.ClientSession() as http,
    ):
        await wait_for_readyz("ok")
        # The controller is ready after its list, so its watch may not be open yet. The first rule covers both cases.
        with (
            cluster.faults.break_watches(resource="secrets", times=1),
            cluster.faults.fail(resource="secrets", status=403) as refusal,
        ):
            await until_hit(refusal)
            await wait_for_readyz("the controller can't list or watch")
        await wait_for_readyz("ok")


@pytest.mark.parametrize(
    "arguments",
    [{"watches": {"pods": lambda pod: []}}, {"references": {"pods": "name"}}, {"filter": lambda obj: True}],
)
def test_a_function_with_the_wrong_parameters_is_refused(arguments):
    with pytest.raises(TypeError, match="has to take"):
        Controller("sites", do_nothing, **arguments)


@on_virtual_time
async def test_times_durations_and_quantities_convert_both_ways(cluster, client, caplog):
    assert client.now().replace(second=0, microsecond=0) == datetime.fromtimestamp(EPOCH, UTC)
    assert Time(datetime.fromisoformat("2030-01-01T02:00:00.5+02:00")) == "2030-01-01T00:00:00Z"
    assert Duration(parse_duration("1h30m") / 4) == "22m30s"
    assert list(map(parse_quantity, ("0", "1k", "250m", "7Ei"))) == [0, 1000, Decimal("0.25"), 7 * 2**60]
    assert Quantity(parse_quantity("1") + parse_quantity("500m")) == "1500m"


@pytest.mark.long
def test_shake_passes_an_operator_that_depends_on_time():
    async def reconcile(site, client):
        due = int(datetime.fromisoformat(site.metadata.creation_timestamp).timestamp()) + 60
        if (left := due - client.clock.now()) > 0:
            return left
        if not site.status:
            data = {"at": str(client.clock.now())}
            await client.apply(manifest("v1", "ConfigMap", f"run-{due}", data=data), owner=site)
        await client.set_condition(site, "Ready", True)
        return None

    async def test(client):
        await client.apply(website())
        await client.delete(await client.wait_for("website/blog", timeout="10m"))
        await client.wait_for_deletion("website/blog")

    controller = Controller("websites", reconcile, finalizers={"example.com/a": do_nothing})
    only = ["kill:*ConfigMap*", "hide:test delete*"]
    result = shake(controller.run, test, setup=[CRD], virtual_time=True, timeout="10m", only=only, **BARE)
    assert (result.trials, list(result.not_reached)) == (2, [])
