"""The short form of a controller, and its example in all the places where it runs."""

import asyncio
import signal
import sys
from collections import Counter
from contextlib import AsyncExitStack
from functools import cache
from importlib.util import module_from_spec, spec_from_file_location

import pytest
import yaml

from kube import ApiError, Client, Cluster, ConflictError, Controller
from kube.simulation import LoopClock, run
from tests.e2e.harness import READY, REPOSITORY
from tests.platforms.home import home_variables
from tests.real_apiserver import real_apiserver
from tests.sdk.contract.world import CRD as WITHOUT_STATUS
from tests.sdk.contract.world import manifest

CRD = REPOSITORY / "tests/sdk/website_crd.yaml"
EXAMPLE = REPOSITORY / "examples/controller/websites.py"
EPOCH = 1_800_000_000


@cache
def example(name="controller"):
    if "websites" not in sys.modules:
        spec = spec_from_file_location("websites", EXAMPLE)
        spec.loader.exec_module(sys.modules.setdefault("websites", module_from_spec(spec)))
    return getattr(sys.modules["websites"], name)


def website(name="blog", **spec):
    return manifest("example.com/v1", "Website", name, spec={"image": "nginx", **spec})


def on_virtual_time(test):
    async def main(caplog):
        async with Cluster(clock=LoopClock(EPOCH), seed=1, manifests=CRD) as cluster:
            await test(cluster, cluster.client, caplog)

    return lambda caplog: run(main(caplog))


async def create_scale_delete(client):
    for replicas in (2, 1):
        await client.apply(website(replicas=replicas))
        assert (await client.wait_for("website/blog", "Ready", timeout=60)).status[
            "readyReplicas"
        ] == replicas
        await client.get("configmap/blog.default", namespace="kube-public")
    await client.delete("website/blog")
    await client.wait_for_deletion("website/blog", timeout=60)
    await client.wait_for_deletion("deployment/blog", timeout=60)
    assert await client.get("configmap/blog.default", namespace="kube-public", missing_ok=True) is None


def test_the_example_is_short_and_typed():
    text = EXAMPLE.read_text()
    assert len(text.splitlines()) < 60
    assert "Any" not in text


@pytest.mark.parametrize("over_https", [False, True])
async def test_the_example_runs_embedded(over_https, caplog):
    async with (
        Cluster(listen=("127.0.0.1", 0), manifests=[example("Website")]) as cluster,
        Client.from_kubeconfig(cluster.kubeconfig()) as remote,
        example().running(remote if over_https else cluster.client),
    ):
        await create_scale_delete(cluster.client)
    assert [each for each in caplog.records if each.name == "kube.user"] == []


@on_virtual_time
async def test_the_example_runs_on_virtual_time_and_restores_what_it_owns(cluster, client, caplog):
    async with example().running(client, lease="websites"):
        await create_scale_delete(client)
        await client.apply(website())
        since = (await client.wait_for("website/blog")).status["conditions"][0]["lastTransitionTime"]
        assert since.startswith("2027-01-15T08:0")
        await client.scale("deployment/blog", 5)
        await client.wait_for("deployment/blog", lambda found: found.spec.replicas == 1)
    assert caplog.text == ""


@on_virtual_time
async def test_only_the_holder_of_the_lease_works(cluster, client, caplog):
    calls = []

    def controller(name):
        async def reconcile(*_):
            calls.append(name)
            return "1s"

        return Controller("websites", reconcile)

    await client.apply(website())
    async with AsyncExitStack() as first:
        await first.enter_async_context(controller("first").running(client, lease="a"))
        async with controller("second").running(client, lease="a"):
            await asyncio.sleep(60)
            assert set(calls) == {"first"}
            await first.aclose()
            calls.clear()
            await asyncio.sleep(5)  # less than the Lease lasts
            assert set(calls) == {"second"}


@on_virtual_time
async def test_a_watched_object_requeues_those_that_it_concerns(cluster, client, caplog):
    calls = Counter()

    async def reconcile(site, _):
        calls[site.metadata.name] += 1

    def uses(site, config):
        return site.metadata.name == config.data["site"]

    await client.apply([website("a"), website("b")])
    async with Controller("websites", reconcile, watches={"configmaps": uses}).running(client):
        await asyncio.sleep(1)
        await client.apply(manifest("v1", "ConfigMap", "one", data={"site": "a"}))
        await asyncio.sleep(1)
        assert calls == {"a": 2, "b": 1}
        await client.apply(manifest("v1", "ConfigMap", "without-data"))
        await asyncio.sleep(1)
    assert calls == {"a": 3, "b": 2}
    assert "KeyError: 'site'" in caplog.text


@on_virtual_time
async def test_a_finalizer_stays_until_its_function_is_done_and_others_are_kept(cluster, client, caplog):
    async def clean_up(*_):
        if (elapsed := client.clock.now() - EPOCH) < 10:
            raise RuntimeError("not yet")
        return "1m" if elapsed < 40 else None

    async def reconcile(site, _):
        assert site.metadata.finalizers == ("example.com/other", "example.com/mine")
        assert not site.metadata.deletion_timestamp

    await client.apply(website() | {"metadata": {"name": "blog", "finalizers": ["example.com/other"]}})
    async with Controller("websites", reconcile, finalizers={"example.com/mine": clean_up}).running(client):
        await client.delete(
            await client.wait_for("website/blog", lambda found: found.metadata.finalizers[1:])
        )
        await asyncio.sleep(30)
        assert "example.com/mine" in (await client.get("website/blog")).metadata.finalizers
        await asyncio.sleep(60)
        assert (await client.get("website/blog")).metadata.finalizers == ("example.com/other",)
    assert "AssertionError" not in caplog.text


async def test_a_requeue_follows_a_jump_of_the_clock():
    calls = asyncio.Queue()

    async def reconcile(site, _):
        calls.put_nowait(site)
        return "5m"

    async with (
        Cluster(nodes=0, manifests=[CRD, website()]) as cluster,
        Controller("websites", reconcile).running(cluster.client),
        asyncio.timeout(READY),
    ):
        await calls.get()
        await cluster.advance("6m")
        await calls.get()


@on_virtual_time
async def test_a_condition_keeps_its_time_and_the_other_conditions(cluster, client, caplog):
    [first] = await client.apply(website())
    site = await client.set_condition(first, "Ready", False, reason="Starting")
    since = site.status["conditions"][0]["lastTransitionTime"]
    await asyncio.sleep(10)
    site = await client.set_condition(site, "Stalled", None)
    site = await client.set_condition(site, "Ready", "False", message="still")
    assert await client.set_condition(site, "Stalled", None) is site
    ready, stalled = site.status["conditions"]
    assert (ready["reason"], ready["lastTransitionTime"], stalled["status"]) == ("NotReady", since, "Unknown")
    site = await client.set_condition(site, "Ready", True)
    assert site.status["conditions"][0]["lastTransitionTime"] > since
    with pytest.raises(ConflictError):
        await client.set_condition(first, "Ready", False)


@on_virtual_time
async def test_an_owner_is_refused_if_the_garbage_collector_would_not_follow_it(cluster, client, caplog):
    [site] = await client.apply(website())
    for obj, namespace in (
        (manifest("v1", "Namespace", "a"), None),
        (manifest("v1", "Secret", "a"), "other"),
    ):
        with pytest.raises(ApiError, match="outside of its namespace"):
            await client.apply(obj, namespace=namespace, owner=site)
    with pytest.raises(TypeError, match="owner needs a uid"):
        await client.create(manifest("v1", "Secret", "a"), owner=website())


async def _write_status(site, client):
    await client.set_condition(site, "Ready", True)


async def _read_namesake(site, client):
    await client.get("secret", site.metadata.name)


async def _take_field(site, client):
    await client.apply(manifest("v1", "ConfigMap", "a", data={"key": "mine"}))


async def _return_object(site, _):
    return site


@on_virtual_time
async def test_no_lasting_failure_is_silent(cluster, client, caplog):
    site = manifest("example.com/v1", "Site", "blog")
    await client.apply([WITHOUT_STATUS, site, manifest("v1", "ConfigMap", "a", data={"key": "theirs"})])
    for reconcile, message in {
        _write_status: "add `subresources: {status: {}}` to the CRD sites.example.com",
        _read_namesake: 'secrets \\"blog\\" not found',
        _take_field: "pass force=True",
        _return_object: "the result of _return_object, if not None, must be a positive number",
    }.items():
        async with Controller("sites", reconcile).running(client):
            await asyncio.sleep(1)
        assert message in caplog.text
    for resource in ("leases", "sites"):
        with cluster.faults.fail(resource=resource, status=403), pytest.raises(TimeoutError):
            await asyncio.wait_for(Controller("sites", _write_status).run(client, lease="a"), 60)
        said = [each.message for each in caplog.records if each.name == "kube.user"]
        assert len([each for each in said if each.startswith("cannot") and resource in each.split()[2]]) == 1


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"reconcile": lambda obj, client: None}, "async def reconcile"),
        ({"reconcile": asyncio.Event.wait}, "two arguments"),
        ({"owns": "pods"}, "owns is a list"),
        ({"watches": ["pods"]}, "dicts of functions"),
        ({"finalizers": ["example.com/a"]}, "dicts of functions"),
        ({"watches": {"pods": _write_status}}, "without async"),
    ],
)
def test_a_wrong_argument_is_refused_at_once(arguments, message):
    with pytest.raises(TypeError, match=message):
        Controller("sites", **{"reconcile": _write_status, **arguments})


def _rights():
    """Those of the example's manifests, for a user in the namespace of the kubeconfig."""
    for each in yaml.safe_load_all(EXAMPLE.with_name("deploy.yaml").read_text()):
        if "Role" in each["kind"]:
            if each["metadata"].get("namespace") == "websites":
                each["metadata"]["namespace"] = "default"
            yield each | ({"subjects": [{"kind": "User", "name": "websites"}]} if "subjects" in each else {})


@pytest.mark.long
async def test_two_processes_of_the_example_take_turns_on_a_real_api_server(tmp_path):
    async def start():
        environment = {"KUBECONFIG": str(server.kubeconfig_of("websites")), **home_variables(tmp_path)}
        process = await asyncio.create_subprocess_exec(sys.executable, EXAMPLE, env=environment, stderr=-1)
        parts.push_async_callback(process.communicate)
        parts.callback(lambda: process.returncode is None and process.kill())
        return process

    async def stop(process):
        process.send_signal(signal.SIGTERM)
        assert (await process.communicate(), process.returncode) == ((None, b""), 0)

    plugin = "--enable-admission-plugins=OwnerReferencesPermissionEnforcement"
    with real_apiserver(tmp_path, plugin) as server:
        async with Client.from_kubeconfig(server.kubeconfig) as client, AsyncExitStack() as parts:
            await client.apply([example("Website"), *_rights(), website()])
            first = await start()
            await client.wait_for("website/blog", "condition=Ready=False", timeout=READY)
            leader = (await client.get("lease/websites")).spec.holder_identity
            second = await start()
            await stop(first)
            await client.wait_for(
                "lease/websites",
                lambda found: found.spec.holder_identity not in (None, "", leader),
                timeout=READY,
            )
            # This server has no controllers, so the test reports the rollout.
            counts = dict.fromkeys(("observedGeneration", "replicas", "updatedReplicas", "readyReplicas"), 1)
            await client.patch("deployment/blog", {"status": counts}, subresource="status")
            await client.delete(await client.wait_for("website/blog", "Ready", timeout=READY))
            await client.wait_for_deletion("website/blog", timeout=READY)
            assert await client.get("cm/blog.default", namespace="kube-public", missing_ok=True) is None
            await stop(second)


def _owned_by(owner, api_version=None):
    reference = {"kind": owner.kind, "name": owner.metadata.name, "uid": owner.metadata.uid}
    return {"metadata": {"ownerReferences": [{"apiVersion": api_version or owner.api_version, **reference}]}}


def _counting(calls):
    async def reconcile(obj, _):
        calls[obj.metadata.name] += 1

    return reconcile


@on_virtual_time
async def test_a_child_requeues_its_old_and_its_new_owner_but_no_namesake_of_another_group(
    cluster, client, caplog
):
    calls = Counter()
    await cluster.stop_component("controller-manager")  # its garbage collector would look for the namesake
    a, b, c = await client.apply([website(name) for name in "abc"])
    await client.apply(manifest("v1", "ConfigMap", "child"))
    await client.patch("configmap/child", _owned_by(a), type="merge")
    async with Controller("websites", _counting(calls), owns=["configmaps"]).running(client):
        await asyncio.sleep(1)
        calls.clear()
        for change in (_owned_by(b), _owned_by(c, "other.com/v1")):
            await client.patch("configmap/child", change, type="merge")
            await asyncio.sleep(1)
    assert calls == {"a": 1, "b": 2}


@on_virtual_time
async def test_a_namespaced_child_requeues_an_owner_without_a_namespace(cluster, client, caplog):
    calls = Counter()
    async with Controller("namespaces", _counting(calls), owns=["secrets"]).running(client):
        await asyncio.sleep(1)
        calls.clear()
        await client.apply(manifest("v1", "Secret", "a"), owner=await client.get("namespace/kube-public"))
        await asyncio.sleep(1)
    assert calls == {"kube-public": 1}


@on_virtual_time
async def test_a_changed_object_requeues_those_that_it_no_longer_concerns(cluster, client, caplog):
    calls = Counter()
    watches = {"configmaps": lambda site, config: site.metadata.name == config.data.get("site")}
    await client.apply([*map(website, "abc"), manifest("v1", "ConfigMap", "one", data={"site": "a"})])
    async with Controller("websites", _counting(calls), watches=watches).running(client):
        await asyncio.sleep(1)
        calls.clear()
        await client.patch("configmap/one", {"data": {"site": "b"}})
        await asyncio.sleep(1)
    assert calls == {"a": 1, "b": 1}


@on_virtual_time
async def test_each_finalizer_runs_once_and_in_order(cluster, client, caplog):
    calls = []

    def clean_up(name):
        async def run_finalizer(*_):
            calls.append(name)

        return run_finalizer

    finalizers = {f"example.com/{name}": clean_up(name) for name in "ab"}
    await client.apply(website())
    async with Controller("websites", _counting(Counter()), finalizers=finalizers).running(client):
        await client.delete(await client.wait_for("website/blog", lambda found: found.metadata.finalizers))
        await client.wait_for_deletion("website/blog")
    assert calls == ["a", "b"]


@on_virtual_time
async def test_an_owner_blocks_its_own_deletion_and_keeps_the_other_owners(cluster, client, caplog):
    first, second = await client.apply([website("a"), website("b")])
    child = manifest("v1", "ConfigMap", "child")
    child["metadata"] |= _owned_by(first)["metadata"]
    references = (await client.create(child, owner=second)).metadata.owner_references
    assert [(each.name, each.controller, each.block_owner_deletion) for each in references] == [
        ("a", None, None),
        ("b", True, True),
    ]


@on_virtual_time
async def test_other_status_fields_are_written_even_if_the_condition_is_unchanged(cluster, client, caplog):
    [site] = await client.apply(website())
    for count in (1, 2):
        site = await client.set_condition(site, "Ready", False, fields={"readyReplicas": count})
    assert (await client.get(site)).status["readyReplicas"] == 2
