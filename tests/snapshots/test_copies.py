"""A copy continues where its original was."""

import asyncio

import pytest

from kube import Cluster, NotFoundError, Snapshot, SnapshotError
from kube.simulation import LoopClock, run
from kube.store.local import LocalStore
from tests.clock import FakeClock

EPOCH = 1_800_000_000
SHOP = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: carts.shop.dev}
spec:
  group: shop.dev
  scope: Namespaced
  names: {kind: Cart, plural: carts}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
---
{apiVersion: shop.dev/v1, kind: Cart, metadata: {name: mine}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: swordfish}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 4
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      initContainers: [{name: first, image: busybox}, {name: beside, image: envoy, restartPolicy: Always}]
      containers: [{name: web, image: nginx, readinessProbe: {httpGet: {port: 80}, initialDelaySeconds: 5}}]
---
apiVersion: v1
kind: Pod
metadata: {name: done}
spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: [echo, hello]}]}
---
apiVersion: v1
kind: Pod
metadata: {name: slow, annotations: {sim.kube-actors.dev/run-time: 3m}}
spec: {restartPolicy: Never, containers: [{name: main, image: busybox}]}
"""
KINDS = ("pod", "deployment", "replicaset", "service", "endpointslice", "configmap", "secret", "cart")


def encryption(secret):
    keys = [{"name": "one", "secret": secret}]
    return {
        "resources": [{"resources": ["secrets", "*.shop.dev"], "providers": [{"aesgcm": {"keys": keys}}]}]
    }


ENCRYPTION = encryption("MDEyMzQ1Njc4OWFiY2RlZg==")


async def objects(cluster):
    return {kind: list(await cluster.client.list(kind)) for kind in KINDS}


async def prepare(**settings):
    async with Cluster(nodes=2, clock=LoopClock(EPOCH), seed=1, **settings) as cluster:
        await cluster.client.apply(SHOP)
        await asyncio.sleep(60)
        return await cluster.snapshot(), await objects(cluster)


def copy_of(snapshot, **settings):
    return Cluster(snapshot=snapshot, clock=LoopClock(EPOCH + 61), seed=1, **settings)


@pytest.fixture(scope="module")
def shop():
    return run(prepare())


@pytest.mark.long
def test_objects_keep_their_uids_versions_owners_and_status(shop):
    async def main():
        async with copy_of(shop[0], replicas=3) as copy:
            await asyncio.sleep(60)
            assert list(copy.nodes) == ["node-0", "node-1"]
            assert await objects(copy) == shop[1]
            assert await copy.client.logs("done") == "hello\n"

    run(main())


def test_a_copy_starts_although_its_pods_take_long_to_read(shop, monkeypatch):
    read, delays = LocalStore.range, [10]

    async def slow_range(self, key, *arguments, **options):
        if key == b"/registry/pods/" and delays:
            await asyncio.sleep(delays.pop())
        return await read(self, key, *arguments, **options)

    async def main():
        async with copy_of(shop[0]) as copy:
            assert not delays
            assert await copy.client.logs("done") == "hello\n"

    monkeypatch.setattr(LocalStore, "range", slow_range)
    run(main())


def test_copies_are_independent_and_go_on_working(shop):
    async def main():
        async with copy_of(shop[0], nodes=3) as one, copy_of(shop[0]) as other:
            await one.client.delete("cart", "mine")
            await one.client.scale("deployment", "web", 12)
            await one.client.wait_for("deployment", "web", lambda web: web.status.ready_replicas == 12)
            pods = await one.client.list("pod", label_selector="app=web")
            assert len({pod.status.pod_ip for pod in pods}) == 12
            assert {pod.spec.node_name for pod in pods} == {"node-0", "node-1", "node-2"}
            assert await objects(other) == shop[1]
            with pytest.raises(NotFoundError):
                await one.client.get("cart", "mine")

    run(main())


def test_a_running_container_ends_when_it_would_have_ended(shop):
    async def main():
        async with copy_of(shop[0]) as copy:
            pod = await copy.client.wait_for(
                "pod", "slow", lambda pod: pod.status.phase != "Running", timeout=900
            )
            assert pod.status.phase == "Succeeded"
            assert copy.system.clock.now() == pytest.approx(EPOCH + 180, abs=5)

    run(main())


def test_a_copy_leads_at_once_and_has_the_settings_and_dead_nodes_of_its_original():
    async def main():
        settings = {"clock": LoopClock(EPOCH), "leader_election": True, "seed": 1}
        async with Cluster(nodes=2, service_cluster_ip_range="10.0.0.0/24", **settings) as cluster:
            await cluster.kill_node("node-1")
            snapshot = await cluster.snapshot()
        async with Cluster(snapshot=snapshot, **settings) as copy:
            await copy.client.apply(SHOP)
            await copy.client.wait_for("pod", "done", lambda pod: pod.spec.node_name, timeout=2)
            assert (await copy.client.get("service", "web")).spec.cluster_ip.startswith("10.0.0.")
            assert list(copy.nodes) == ["node-0"]
            await copy.repair_node("node-1")
            assert list(copy.nodes) == ["node-0", "node-1"]

    run(main())


async def test_the_kubeconfig_of_the_original_trusts_a_copy():
    async with Cluster(nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0)) as cluster:
        authority, snapshot = cluster.kubeconfig().connection().ca, await cluster.snapshot()
    async with Cluster(snapshot=snapshot, listen=("127.0.0.1", 0)) as copy:
        assert copy.kubeconfig().connection().ca == authority


@pytest.mark.long
def test_encrypted_objects_stay_encrypted_in_a_file(tmp_path):
    async def main():
        snapshot, before = await prepare(encryption=ENCRYPTION)
        snapshot.save(tmp_path / "shop")
        for copy in (copy_of(snapshot), copy_of(tmp_path / "shop", encryption=ENCRYPTION)):
            async with copy:
                assert await objects(copy) == before
        for wrong in (b"", encryption("YW5vdGhlciBrZXkgMTIzNA==")):
            with pytest.raises(
                SnapshotError, match=r"encrypted objects, such as /registry/secrets/default/login"
            ):
                await copy_of(Snapshot.load(tmp_path / "shop"), encryption=wrong).start()

    run(main())


def test_a_copy_may_encrypt_what_its_original_did_not(shop):
    async def main():
        async with copy_of(shop[0], encryption=ENCRYPTION) as copy:
            assert await objects(copy) == shop[1]
            assert (
                (await copy.store.range(b"/registry/secrets/default/login"))
                .kvs[0]
                .value.startswith(b"k8s:enc:")
            )

    run(main())


def test_usage_errors_are_reported(shop, tmp_path):
    with pytest.raises(ValueError, match="in memory: leave out data_dir"):
        Cluster(snapshot=shop[0], data_dir=tmp_path)
    with pytest.raises(TypeError, match=r"the result of await cluster\.snapshot\(\)"):
        Cluster(snapshot=Cluster().snapshot)
    with pytest.raises(ValueError, match=r"behind the snapshot: start it there"):
        Cluster(snapshot=shop[0], clock=FakeClock(EPOCH))


async def test_a_copy_starts_at_the_time_to_which_its_original_had_jumped():
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        then = await cluster.advance("10m")
        snapshot = await cluster.snapshot()
    async with Cluster(snapshot=snapshot) as copy:
        assert await copy.advance(1) > then
