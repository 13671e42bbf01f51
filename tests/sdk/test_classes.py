"""A user's class works wherever a built-in type does, in process and over HTTPS."""

import asyncio
import copy
import pickle
from dataclasses import dataclass
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

import kube
from kube import ClassMismatchError, Client, Cluster, Controller, CustomResource, Informer, Model
from kube.actors import ControllerManager, Result, Watch, own_key
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.types.core_v1 import ConfigMap, PodTemplateSpec
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.client.classes.transport import ClassTransport
from kube.client.interface import ApiRequest, ObjectList
from kube.testing import KubeServer, shake
from tests.sdk.sites import OPEN_CRD, Route, Site, SiteSpec, SiteStatus, site, stored


@pytest.fixture(params=["in process", "https"])
async def client(request):
    listen = ("127.0.0.1", 0) if request.param == "https" else None
    async with Cluster(nodes=0, controllers=(), scheduler=False, listen=listen) as cluster:
        if listen is None:
            yield cluster.client
        else:
            async with Client.from_kubeconfig(cluster.kubeconfig()) as remote:
                yield remote


def with_spec(obj, **changes):
    return replace(obj, spec=replace(obj.spec, **changes))


async def test_every_method_takes_and_returns_the_class(client):
    [crd] = await client.apply(Site)
    assert isinstance(crd, CustomResourceDefinition)
    created = await client.create(site(replicas=2))
    assert (type(created), created.spec, created.status) == (Site, site(replicas=2).spec, SiteStatus())
    assert await client.get(Site, "shop") == await client.get(created) == created
    assert await client.get(Site, "none", missing_ok=True) is None
    assert (await client.list(Site)).items == (created,)
    assert (await client.update(with_spec(created, host="a"))).spec.host == "a"
    patched = await client.patch(Site, "shop", {"spec": {"minReplicas": 1}})
    assert patched.spec.min_replicas == 1
    assert (await client.update_status(replace(patched, status=SiteStatus(replicas=2)))).status.replicas == 2
    await client.scale(Site, "shop", 3)
    assert (await client.get_scale(created)).spec.replicas == 3
    current = await client.get_subresource(Site, "shop", "status")
    current = await client.update_subresource(
        "sites", "shop", "status", replace(current, status=SiteStatus())
    )
    ready = await client.set_condition(current, "Ready", True, fields=SiteStatus(replicas=3))
    assert (ready.status.conditions[0].status, ready.status.replicas) == ("True", 3)
    assert await client.set_condition(ready, "Ready", True, fields=SiteStatus(replicas=3)) is ready
    assert await client.wait_for(created) == ready
    assert await client.wait_for(Site, "shop", lambda found: found.spec.replicas == 3) == ready
    assert await client.wait_for(Site, "Ready", label_selector="") == (ready,)
    owned = await client.create(site("owned"), owner=ready)
    assert (type(owned), owned.metadata.owner_references[0].kind) == (Site, "Site")
    [applied], [made] = await client.apply(site("applied")), await client.create_from_manifest(site("made"))
    assert applied.spec == made.spec == SiteSpec(image="nginx")
    assert await client.events(ready) == ()
    await client.delete(ready)
    await client.wait_for_deletion(Site, "shop")
    assert [type(each) for each in await client.delete_collection(Site)] == [Site] * 3


async def test_a_new_client_discovers_the_class_and_its_watches_and_informers_are_typed():
    async with Cluster(nodes=0, manifests=[site(), Site], listen=("127.0.0.1", 0)) as cluster:
        async with Client.from_kubeconfig(cluster.kubeconfig()) as client, client.watch(Site) as events:
            await cluster.client.scale(Site, "shop", 4)
            assert [(await anext(events)).object.spec.replicas for _ in range(2)] == [1, 4]
        async with Client.from_kubeconfig(cluster.kubeconfig()) as client, Informer(client, Site) as sites:
            await sites.wait_synced()
            assert sites.lister.get("default", "shop").spec.replicas == 4


async def test_invalid_values_are_refused_before_they_are_written(client):
    await client.apply(OPEN_CRD)
    for write in (client.create, client.apply):
        with pytest.raises(kube.InvalidError, match=r"spec\.replicas: .*<= 20"):
            await write(site(replicas=21))
    assert len(await client.list("sites")) == 0


async def test_cel_rules_reach_the_server(client):
    await client.apply(Site)
    with pytest.raises(kube.InvalidError, match="too few replicas"):
        await client.create(site(min_replicas=2))


async def test_apply_sets_a_field_to_its_default_even_if_another_manager_has_changed_it(client):
    await client.apply([Site, site()])
    await client.scale(Site, "shop", 5)
    [applied] = await client.apply(site(replicas=1), force=True)
    assert applied.spec.replicas == 1


async def test_a_field_that_the_crd_lacks_is_not_dropped_silently(client):
    class NewerSpec(SiteSpec):
        color: str = "red"

    class Newer(CustomResource, group="example.com", kind="Site"):
        spec: NewerSpec

    await client.apply(Site)
    for write in (client.create, client.apply):
        with pytest.raises(kube.ApiError, match=r"spec\.color"):
            await write(Newer(metadata=ObjectMeta(name="a"), spec=NewerSpec(image="a")))


@pytest.mark.parametrize("read", ["get", "list"])
async def test_an_update_keeps_the_fields_that_the_class_lacks(client, read):
    routes = [{"path": "/a", "weight": 1}, {"path": "/b", "weight": 2}, {"path": "/c", "weight": 3}]
    given = stored(image="a", host="h", tls={"on": True}, routes=routes, mirrors=routes[:2])
    await client.apply([OPEN_CRD, {**given, "extra": 1}])
    await client.patch("sites", "shop", {"status": {"phase": "Up"}}, subresource="status")
    found = await client.get(Site, "shop") if read == "get" else (await client.list(Site))[0]
    changed = with_spec(
        found,
        image="b",
        host=None,
        routes=(Route(path="/d"), Route(path="/c"), Route(path="/a", port=1)),
        mirrors=(Route(path="/a"), Route(path="/z")),
    )
    updated = await client.update(changed)
    await client.update_status(replace(updated, status=SiteStatus(replicas=2)))
    after = kube.to_dict(await client.get("sites", "shop"))
    assert after["spec"] == {
        "image": "b",
        "tls": {"on": True},
        "routes": [{"path": "/d", "port": 80}, routes[2], {"path": "/a", "port": 1, "weight": 1}],
        "mirrors": [routes[0], {"path": "/z", "weight": 2}],
    }
    assert (after["extra"], after["status"]) == (1, {"phase": "Up", "replicas": 2})
    with pytest.raises(kube.ConflictError):
        await client.update(changed)


async def test_an_update_is_refused_if_it_cannot_tell_which_item_had_the_unknown_field(client):
    await client.apply([OPEN_CRD, stored(image="a", mirrors=[{"path": "/a", "weight": 1}, {"path": "/b"}])])
    found = await client.get(Site, "shop")
    with pytest.raises(kube.ApiError, match=r"spec\.mirrors: .*list_type"):
        await client.update(with_spec(found, mirrors=(Route(path="/c"),)))
    assert (await client.update(with_spec(found, mirrors=()))).spec.mirrors == ()


async def test_a_dry_run_does_not_leak_into_the_next_update(client):
    await client.apply([OPEN_CRD, stored(image="a")])
    found = await client.get(Site, "shop")
    await client.patch(found, {"spec": {"extra": 1}}, dry_run=True)
    await client.update(with_spec(found, image="b"))
    assert (await client.get("sites", "shop")).spec == {"image": "b"}


async def test_conditions_survive_and_can_be_awaited_with_a_class_that_lacks_them(client):
    class Slim(CustomResource, group="example.com", kind="Site"):
        pass

    await client.apply([Site, site()])
    await client.set_condition(await client.get(Site, "shop"), "Other", True)
    await client.set_condition((await client.list(Slim))[0], "Ready", True)
    assert isinstance(await client.wait_for(Slim, "shop", "Ready"), Slim)
    assert [each.type for each in (await client.get(Site, "shop")).status.conditions] == ["Other", "Ready"]


async def test_a_built_in_type_in_a_class_tolerates_and_keeps_newer_fields(client):
    class Spec(Model):
        template: PodTemplateSpec
        size: int = 1

    class Templated(CustomResource, group="example.com", kind="Site"):
        spec: Spec
        status: SiteStatus

    template = {"spec": {"containers": [{"name": "a", "newer": 1}]}}
    await client.apply([OPEN_CRD, stored(template=template, size=None)])
    found = await client.get(Templated, "shop")
    assert (found.spec.template.spec.containers[0].name, found.spec.size) == ("a", 1)
    await client.update(with_spec(found, size=2))
    assert (await client.get("sites", "shop")).spec == {"template": template, "size": 2}


async def test_a_plain_struct_works_as_a_class_even_for_a_built_in_kind(client):
    class Labels(msgspec.Struct, rename="camel"):
        metadata: ObjectMeta
        api_version: str = "v1"
        kind: str = "ConfigMap"

    await client.create(ConfigMap(metadata=ObjectMeta(name="a"), data={"k": "v"}))
    found = await client.get(Labels, "a")
    found.metadata = replace(found.metadata, labels={"a": "b"})
    assert isinstance(await client.update(found), Labels)
    after = await client.get(ConfigMap, "a")
    assert (after.metadata.labels, after.data) == ({"a": "b"}, {"k": "v"})


async def test_an_object_that_does_not_fit_is_named_and_can_be_deleted(client):
    await client.apply([OPEN_CRD, stored("bad", image=7), site("good")])
    why = "default/bad does not fit the class Site: spec.image: Expected `str`, got `int`"
    with pytest.raises(ClassMismatchError, match=why):
        await client.get(Site, "bad")
    with pytest.raises(TimeoutError, match=why):
        await wait_until_seen_and_time_out(client)
    with pytest.raises(ClassMismatchError, match=why):
        await client.list(Site)
    assert len(await client.list("sites")) == 2
    await client.delete(Site, "bad")
    assert [each.metadata.name for each in await client.list(Site)] == ["good"]


async def wait_until_seen_and_time_out(client):
    for timeout in (0.05, 1, 20):
        try:
            await client.wait_for(Site, "bad", "create", timeout=timeout)
        except TimeoutError as error:
            if "does not fit" in str(error):
                raise


async def test_a_watch_and_an_informer_go_on_after_an_object_that_does_not_fit(client, caplog):
    await client.apply([OPEN_CRD, stored("bad", image=7), site("first")])
    async with client.watch(Site) as events, Informer(client, Site) as sites:
        with pytest.raises(ClassMismatchError, match="default/bad"):
            await sites.wait_synced()
        broken = await client.patch("sites", "first", {"spec": {"image": 7}})
        await sites.wait_reached(broken.metadata.resource_version)
        assert sites.lister.get("default", "first").spec.image == "nginx"
        await client.delete(broken)
        fixed = await client.patch(Site, "bad", {"spec": {"image": "fixed"}})
        found = [await anext(events) for _ in range(3)]
        assert [(each.type, each.object.metadata.name, each.object.spec.image) for each in found] == [
            ("ADDED", "first", "nginx"),
            ("DELETED", "first", "nginx"),
            ("ADDED", "bad", "fixed"),
        ]
        await sites.wait_reached(fixed.metadata.resource_version)
        assert list(sites.lister) == [fixed]
    assert "default/first does not fit" in caplog.text


async def test_a_controller_reconciles_the_objects_that_fit_and_its_predicates_are_typed(client, caplog):
    await client.apply([OPEN_CRD, stored("bad", image=7), site(host="settings"), site("other")])
    seen = asyncio.Queue()

    async def reconcile(found, _):
        seen.put_nowait((type(found), found.metadata.name))

    watches = {ConfigMap: lambda found, changed: found.spec.host == changed.metadata.name}
    async with Controller(Site, reconcile, watches=watches).running(client):
        assert {await seen.get(), await seen.get()} == {(Site, "shop"), (Site, "other")}
        await client.create(ConfigMap(metadata=ObjectMeta(name="settings")))
        assert await seen.get() == (Site, "shop")
        await client.patch(Site, "bad", {"spec": {"image": "fixed"}})
        assert await seen.get() == (Site, "bad")
    assert "default/bad does not fit the class Site" in caplog.text
    assert "predicate failed" not in caplog.text


async def test_objects_of_other_libraries_are_refused_with_a_remedy():
    import pydantic
    from lightkube.resources.core_v1 import ConfigMap as LightConfigMap

    class Pydantic(pydantic.BaseModel):
        api_version: str = "v1"
        kind: str = "ConfigMap"
        metadata: dict = {"name": "a"}

    @dataclass
    class Data:
        metadata: dict
        api_version: str = "v1"
        kind: str = "ConfigMap"

    remedies = [(Pydantic(), "model_dump"), (Data({"name": "a"}), "a dict"), (LightConfigMap(), "to_dict")]
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        for obj, remedy in remedies:
            for method in (client.create, client.update, client.apply, client.delete, client.wait_for):
                with pytest.raises(TypeError, match=f"another library: pass .*{remedy}"):
                    await method(obj)
            with pytest.raises(TypeError):
                await client.get(type(obj), "a")
            with pytest.raises(TypeError):
                await client.apply(type(obj))
    with pytest.raises(TypeError, match="CustomResource"):
        kube.from_dict({}, Pydantic)
    for convert in (kube.to_dict, kube.to_yaml):
        with pytest.raises(TypeError, match="model_dump"):
            convert(Pydantic())


def test_an_instance_converts_to_yaml_and_survives_pickling_and_copying():
    given = site(routes=(Route(path="/"),))
    assert kube.to_dict(given)["spec"] == {
        "image": "nginx",
        "replicas": 1,
        "minReplicas": 0,
        "routes": [{"path": "/", "port": 80}],
    }
    assert "kind: Site\n" in kube.to_yaml(given)
    assert (
        kube.from_dict(kube.to_dict(given), Site) == pickle.loads(pickle.dumps(given)) == copy.deepcopy(given)
    )


def test_the_blocking_client_takes_the_class():
    with KubeServer(nodes=0, manifests=Site) as server, server.client.watch(Site) as events:
        created = server.client.create(site())
        assert next(events).object == server.client.get(Site, "shop") == created


@pytest.mark.long
def test_shake_takes_the_class_and_its_instances():
    async def reconcile(found: Site, client: Client) -> None:
        await client.set_condition(found, "Ready", True, fields=SiteStatus(replicas=found.spec.replicas))

    result = shake(
        Controller(Site, reconcile).run,
        setup=[Site],
        samples=[site()],
        only="kill",
        virtual_time=True,
        nodes=0,
    )
    assert result.trials > 1


@pytest.mark.kube_cluster(nodes=0, manifests=[Site, site()])
async def test_the_pytest_marker_takes_the_class(kube_cluster):
    assert (await kube_cluster.client.get(Site, "shop")).spec == site().spec


async def test_an_informer_that_lists_again_reports_no_deletion_for_an_object_that_no_longer_fits():
    async with Cluster(nodes=0, manifests=[OPEN_CRD, site()]) as cluster:
        client, deleted = cluster.client, []
        async with Informer(client, Site) as sites:
            await sites.wait_synced()
            sites.add_handler(delete=deleted.append)
            broken = await client.patch("sites", "shop", {"spec": {"image": 7}})
            await sites.wait_reached(broken.metadata.resource_version)
            with cluster.faults.expire_watches(resource="sites") as rule:
                assert rule.hits == 1
            later = await client.create(site("later"))
            await sites.wait_reached(later.metadata.resource_version)
            assert (deleted, len(sites.lister.list())) == ([], 2)


async def test_a_controller_manager_has_typed_caches_and_a_typed_client():
    seen = asyncio.Queue()

    class Scaler:
        name, workers = "scaler", 1

        def __init__(self, environment):
            self.sites, self.client = environment.listers.lister(Site), environment.client

        def watches(self):
            return (Watch(Site, own_key),)

        async def reconcile(self, key):
            seen.put_nowait(await self.client.update(with_spec(self.sites.get_by_key(key), replicas=2)))
            return Result()

    async with Cluster(nodes=0, manifests=[Site, site()]) as cluster:
        await cluster.system.start(
            lambda: ControllerManager(cluster.client.transport, {"a": Scaler}), name="a"
        )
        assert (await seen.get()).spec.replicas == 2


def test_from_dict_names_an_unknown_field_of_a_part():
    assert kube.from_dict({"image": "a", "minReplicas": 1}, SiteSpec) == SiteSpec(image="a", min_replicas=1)
    with pytest.raises(kube.ApiError, match="min_replicas"):
        kube.from_dict({"image": "a", "min_replicas": 1}, SiteSpec)
    with pytest.raises(kube.ApiError, match="image"):
        kube.from_dict({}, SiteSpec)


async def test_a_long_list_is_converted_in_batches_if_the_client_has_checkpoints():
    async def pause():
        pauses.append(True)

    pauses, listed = [], ObjectList(tuple(site(f"s{number}") for number in range(200)), "1")
    server = SimpleNamespace(call=lambda _: asyncio.sleep(0, listed))
    for checkpoint in (None, pause):
        assert (
            await ClassTransport(server, Site, {}, checkpoint).call(ApiRequest(verb="list", resource=None))
            == listed
        )
    assert 1 < len(pauses) < 10
