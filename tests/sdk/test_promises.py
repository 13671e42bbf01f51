"""Calls that could appear to succeed while they do something else than they say."""

import asyncio
from datetime import timedelta
from typing import Annotated

import pytest
from msgspec import Meta

from kube import (
    ApiError,
    ClassMismatchError,
    Cluster,
    Controller,
    CustomResource,
    Informer,
    Model,
    WaitFailedError,
    ask_why,
    build_crd,
    to_dict,
)
from kube.actors import Actor, Synced, subscribe
from kube.simulation import run

HOUR = 3600


def build_object(api_version, kind, name, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


@pytest.mark.parametrize("delay", ["2h", 2 * HOUR, timedelta(hours=2)])
def test_a_long_requeue_delay_is_kept(delay):
    calls = []

    async def back_up(obj, client):
        calls.append(asyncio.get_running_loop().time())
        return delay

    async def main():
        async with (
            Cluster(nodes=0, controllers=[], scheduler=False) as cluster,
            Controller("namespaces", back_up, label_selector="kubernetes.io/metadata.name=default").running(
                cluster.client
            ),
        ):
            await asyncio.sleep(3 * HOUR)

    run(main())
    assert [round(each - calls[0]) for each in calls] == [0, 2 * HOUR]


def define_site(limit):
    class Site(CustomResource, group="example.com"):
        size: Annotated[int, Meta(le=limit)]

    return Site


def build_site(name, size):
    return build_object("example.com/v1", "Site", name, size=size)


async def test_an_informer_raises_while_it_lacks_an_object():
    manifests = [define_site(100), build_site("small", 1), build_site("big", 50), build_site("huge", 90)]
    async with (
        Cluster(nodes=0, manifests=manifests) as cluster,
        Informer(cluster.client, define_site(10)) as informer,
    ):
        client, lister = cluster.client, informer.lister
        for _ in range(2):
            with pytest.raises(ClassMismatchError, match="big"):
                await informer.wait_synced()
        assert not informer.has_synced
        assert lister.get("default", "small").size == 1
        for read in (lister.list, lambda: lister.get("default", "big"), lambda: len(lister)):
            with pytest.raises(ClassMismatchError):
                read()

        await client.delete("site/huge")
        corrected = await client.patch("site/big", {"size": 2})
        await informer.wait_reached(corrected.metadata.resource_version)
        await informer.wait_synced()
        assert sorted(each.size for each in lister.list()) == [1, 2]

        later = await client.create(build_site("later", 50))
        await informer.wait_reached(later.metadata.resource_version)
        with pytest.raises(ClassMismatchError, match="later"):
            lister.list()
        assert lister.list(namespace="other") == ()


def test_a_subscription_is_synced_only_when_it_lacks_no_object():
    synced = []

    async def main():
        async with Cluster(nodes=0, manifests=[define_site(100), build_site("big", 50)]) as cluster:

            class Watcher(Actor):
                def on_start(self):
                    subscribe(self.context, cluster.client, define_site(10))

                def receive(self, message):
                    if isinstance(message, Synced):
                        synced.append(message)

            await cluster.system.start(Watcher, name="watcher")
            await asyncio.sleep(10)
            assert not synced
            await cluster.client.delete("site/big")
            await asyncio.sleep(10)
            assert len(synced) == 1

    run(main())


def test_a_wait_ends_when_the_rollout_has_failed_and_succeeds_after_the_correction():
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    template["spec"]["nodeSelector"] = {"no": "node"}
    spec = {"progressDeadlineSeconds": 20, "selector": {"matchLabels": {"a": "b"}}, "template": template}

    async def main():
        async with Cluster(manifests=build_object("apps/v1", "Deployment", "web", spec=spec)) as cluster:
            client = cluster.client
            with pytest.raises(WaitFailedError, match="web has exceeded its progress deadline"):
                await client.wait_for("deployment/web", timeout=100)
            with pytest.raises(WaitFailedError):
                await client.wait_for("deployments", label_selector="", timeout=100)
            with pytest.raises(TimeoutError, match="timed out"):
                await client.wait_for("deployment/web", "Available")
            await client.patch("deployment/web", {"spec": {"template": {"spec": {"nodeSelector": None}}}})
            await client.wait_for("deployment/web")

    run(main())


@pytest.mark.parametrize("goal", ["status.phase=Succeeded", "jsonpath={.status.phase}=Running"])
async def test_a_wait_for_a_field_ends_when_the_pod_has_failed(goal):
    pod = build_object("v1", "Pod", "a", spec={"containers": [{"name": "a", "image": "a"}]})
    async with Cluster(nodes=0, manifests=pod) as cluster:
        await cluster.client.patch("pod/a", {"status": {"phase": "Failed"}}, subresource="status")
        with pytest.raises(WaitFailedError, match="is Failed"):
            await cluster.client.wait_for("pod/a", goal)


async def test_an_empty_manifest_raises_unless_another_has_objects(tmp_path):
    (empty := tmp_path / "empty.yaml").write_text("# nothing\n---\n")
    with pytest.raises(ApiError, match=r"empty\.yaml has no objects"):
        await Cluster(nodes=0, manifests=empty).start()
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        for source in ("", b"", empty, tmp_path, [empty, "\n"]):
            with pytest.raises(ApiError, match="has no objects"):
                await client.apply(source)
        with pytest.raises(ApiError, match="has no objects"):
            await client.create_from_manifest("")
        assert await client.apply([]) == ()
        with pytest.warns(UserWarning, match="contains no objects"):
            assert len(await client.apply([empty, build_object("v1", "ConfigMap", "a")])) == 1


async def test_ask_why_scores_with_the_configuration_of_the_cluster():
    scores = {"enabled": [{"name": "ImageLocality", "weight": 77}]}
    configuration = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": {"score": scores}}],
    }
    pod = build_object("v1", "Pod", "a", spec={"containers": [{"name": "a", "image": "a"}]})
    async with Cluster(nodes=2, scheduler_config=configuration, manifests=pod) as cluster:
        await cluster.client.wait_for("pod/a")
        answer = await ask_why(cluster.client, "a")
    assert answer.pod.decision.explanation.weights["ImageLocality"] == 77


async def test_a_frozendict_field_is_a_map():
    class Page(Model):
        title: str

    def define(map_type):
        class Book(CustomResource, group="example.com"):
            pages: map_type[str, Page]

        return Book

    book = define(frozendict)
    assert to_dict(build_crd(book)) == to_dict(build_crd(define(dict)))
    async with Cluster(nodes=0, manifests=[book]) as cluster:
        await cluster.client.create(build_object("example.com/v1", "Book", "a", pages={"1": {"title": "A"}}))
        stored = await cluster.client.get(book, "a")
        assert type(stored.pages) is frozendict
        changed = book(metadata=stored.metadata, pages=stored.pages | {"2": Page(title="B")})
        assert (await cluster.client.update(changed)).pages == {"1": Page(title="A"), "2": Page(title="B")}
