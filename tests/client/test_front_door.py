"""What a new user types, in process and over HTTPS."""

import asyncio
import contextlib
import json
import subprocess

import pytest
import pytest_asyncio

import kube
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.core_v1 import ConfigMap, Pod, PodSpec, Secret
from kube.apimachinery.meta.v1 import ObjectMeta

pytestmark = pytest.mark.asyncio(loop_scope="module")

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.GROUP}
spec:
  group: GROUP
  scope: Namespaced
  names: {plural: sites, singular: site, kind: Site, shortNames: [st]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}, scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
SCRIPT = {
    "sim.kube-actors.dev/logs": "starting\nready\n",
    "sim.kube-actors.dev/exec": "$ cat /etc/hostname\nweb\n",
}


def deployment(name, image="nginx"):
    containers = [{"name": "main", "image": image, "ports": [{"name": "http", "containerPort": 8080}]}]
    template = {
        "metadata": {"labels": {"app": name}, "annotations": SCRIPT},
        "spec": {"containers": [*containers, {"name": "side", "image": "side"}]},
    }
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def settings(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


async def shout(reader, writer):
    writer.write((await reader.readline()).upper())
    writer.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster():
    async with await asyncio.start_server(shout, "127.0.0.1", 0) as server:
        rule = kube.ImageRule(image="shout", address=f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
        async with kube.Cluster(listen=("127.0.0.1", 0), programs=[rule]) as running:
            yield running


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["local", "https"])
async def client(request, cluster, tmp_path_factory):
    """Each has a namespace of its own, with the Deployment ``web``."""
    path = tmp_path_factory.mktemp("client") / "kubeconfig"
    kube.write_kubeconfig(path, cluster.kubeconfig())
    async with kube.Client.from_kubeconfig(path) as remote:
        chosen = remote if request.param == "https" else cluster.client
        chosen.namespace = request.param
        space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": request.param}}
        web, _ = await chosen.apply([deployment("web"), space])
        await chosen.wait_for(web, "Available")
        yield chosen


async def test_a_crd_and_its_objects_are_applied_in_one_call_in_any_order(client):
    group = f"{client.namespace}.example.com"
    given = {
        "apiVersion": f"{group}/v1",
        "kind": "Site",
        "metadata": {"name": "home"},
        "spec": {"replicas": 1},
    }
    site, definition = await client.apply([given, DEFINITION.replace("GROUP", group)])
    assert (repr(site), definition.kind) == (f"<Site {client.namespace}/home>", "CustomResourceDefinition")
    await client.scale(site, 3)
    for name in ("sites", "Site", "st", "sites.v1"):
        assert (await client.get(f"{name}.{group}", "home")).spec == {"replicas": 3}
    now = kube.to_dict(await client.get(f"sites.{group}", "home"))
    assert (await client.update_status(now | {"status": {"replicas": 3}})).status == {"replicas": 3}
    assert (await client.update(await client.get(f"sites.{group}/home"))).spec == {"replicas": 3}
    await client.delete(site)
    await client.wait_for_deletion(site)


async def test_a_client_discovers_kinds_that_are_newer_than_itself(client, cluster):
    group = f"late-{client.namespace}.example.com"
    site = {"apiVersion": f"{group}/v1", "kind": "Site", "metadata": {"name": "home", "namespace": "default"}}
    await cluster.client.create_from_manifest([DEFINITION.replace("GROUP", group), site])
    async with client.watch(f"sites.{group}") as events:
        assert (await anext(events)).object.metadata.name == "home"


@pytest.mark.parametrize("option", [{"propagation_policy": "Background"}, {"grace_period_seconds": 0}])
async def test_a_dry_run_with_delete_options_deletes_nothing(client, option):
    (kept,) = await client.apply(settings("kept"))
    await client.delete(kept, dry_run=True, **option)
    await client.delete_collection(ConfigMap, field_selector="metadata.name=kept", dry_run=True, **option)
    assert await client.get(ConfigMap, "kept") == kept


async def test_files_and_folders_are_applied(client, tmp_path):
    (tmp_path / "b.json").write_text(json.dumps(settings("b")))
    (tmp_path / "a.yaml").write_text(kube.to_yaml([kube.from_dict(settings(name, on="y")) for name in "ac"]))
    (tmp_path / "README.md").write_text("not a manifest")
    assert [each.metadata.name for each in await client.apply(tmp_path)] == ["a", "c", "b"]
    first, _ = await client.apply(str(tmp_path / "a.yaml"))
    assert first.data == {"on": "y"}
    with (tmp_path / "a.yaml").open() as file:
        assert len(await client.apply(file)) == 2
    with pytest.raises(FileNotFoundError, match=r"missing\.yaml"):
        await client.apply("missing.yaml")


async def test_nothing_is_applied_from_a_source_with_a_mistake(client):
    with pytest.raises(kube.ApiError, match=r"ConfigMap: data\['port'\]: pass str, not int"):
        await client.apply([settings("good"), settings("bad", port=80)])
    with pytest.raises(kube.NotFoundError):
        await client.get("cm", "good")


async def test_a_typed_object_applies_only_the_fields_that_were_given(client):
    await client.apply(deployment("shared"))
    part = Deployment(metadata=ObjectMeta(name="shared"), spec=DeploymentSpec(replicas=0))
    [scaled] = await client.apply(part, field_manager="other")
    assert (scaled.spec.replicas, len(scaled.spec.template.spec.containers)) == (0, 2)
    await client.scale("deploy", "shared", 1)
    with pytest.raises(kube.ConflictError) as refused:
        await client.apply(part, field_manager="other")
    assert "force=True" in refused.value.__notes__[0]
    await client.apply(part, field_manager="other", force=True)


async def test_dicts_are_created_updated_and_deleted(client):
    made = await client.create(settings("plain", a="1"))
    with pytest.raises(kube.AlreadyExistsError):
        await client.create(settings("plain"))
    assert (await client.update(kube.to_dict(made) | {"data": {"a": "2"}})).data == {"a": "2"}
    await client.apply(await client.get(ConfigMap, "plain"))
    await client.delete(settings("plain"))
    assert len(await client.list("configmaps", field_selector="metadata.name=plain")) == 0
    with pytest.raises(kube.InvalidError):
        await client.create(settings("No Name"))


async def test_a_misspelt_kind_names_the_nearest(client):
    with pytest.raises(LookupError, match='resource type "deploymnet": did you mean "deployment"'):
        await client.get("deploymnet", "web")
    with pytest.raises(kube.ApiError, match="did you mean Deployment of apps/v1"):
        await client.create(deployment("old") | {"apiVersion": "v1"})


async def test_wrong_types_are_refused_with_their_path(client):
    with pytest.raises(kube.ApiError, match=r"Deployment: spec\.replicas: pass int, not str"):
        await client.create(Deployment(metadata=ObjectMeta(name="a"), spec=DeploymentSpec(replicas="3")))
    with pytest.raises(kube.ApiError, match="metadata: pass ObjectMeta, not dict"):
        await client.create(Pod(metadata={"name": "a"}))


async def test_text_in_the_data_of_a_secret_is_decoded_with_a_warning(client):
    for write, name in ((client.create, "created"), (client.apply, "applied")):
        with pytest.warns(UserWarning, match="pass text in string_data") as heard:
            await write(Secret(metadata=ObjectMeta(name=name), data={"a": "aGk="}))
        assert heard[0].filename == __file__
        assert (await client.get(Secret, name)).data == {"a": b"hi"}


async def test_an_async_predicate_is_awaited(client):
    seen = []

    async def is_second(obj):
        seen.append(obj.data["n"])
        await client.patch("cm", "counted", {"data": {"n": "2"}})
        return obj.data["n"] == "2"

    await client.create(settings("counted", n="1"))
    await client.wait_for("configmap", "counted", is_second)
    assert seen == ["1", "2"]
    with pytest.raises(TypeError, match="a name and a condition"):
        await client.wait_for("configmap", is_second)


async def test_logs_are_read_and_followed(client):
    [pod] = await client.list("pods", namespace=client.namespace, label_selector="app=web")
    async with contextlib.aclosing(client.follow_logs(pod)) as lines:
        assert [await anext(lines), await anext(lines)] == ["starting", "ready"]
    assert await client.logs(pod.metadata.name) == "starting\nready\n"
    assert await client.logs("deployment/web", tail_lines=1) == "ready\n"
    assert await client.logs("deployment/web", tail_lines=0) == ""
    with pytest.raises(TypeError, match=r"follow_logs\('web-0'\)"):
        client.logs("web-0", follow=True)
    with pytest.raises(kube.ApiError, match="container other is not valid"):
        await client.logs(pod, container="other")


async def test_exec_runs_commands(client):
    assert (await client.exec("deployment/web", "cat /etc/hostname")).stdout == "web\n"
    assert (await client.exec("deployment/web", ["sh"], stdin="cat /etc/hostname\n")).stdout == "web\n"
    with pytest.raises(subprocess.CalledProcessError) as failed:
        await client.exec("deployment/web", ["nothing"])
    done = await client.exec("deployment/web", ["nothing"], check=False)
    assert (done.returncode, done.stderr) == (failed.value.returncode, failed.value.stderr)
    assert "nothing" in done.stderr
    with pytest.raises(kube.ApiError, match="container other is not valid"):
        await client.exec("deployment/web", "ls", container="other")


async def ask(port):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        writer.write(b"hello\n")
        return await reader.read()
    except ConnectionError:
        return b""
    finally:
        writer.close()


async def test_a_port_of_a_service_is_forwarded(client):
    spec = {"selector": {"app": "shout"}, "ports": [{"port": 80, "targetPort": "http"}]}
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shout"}, "spec": spec}
    await client.apply([deployment("shout", "shout"), service])
    await client.wait_for("deployment/shout", "Available")
    async with client.port_forward("svc/shout", 80) as port:
        assert await asyncio.gather(ask(port), ask(port)) == [b"HELLO\n"] * 2
    with pytest.raises(kube.ApiError, match="has no port 81: it has 80"):
        await client.port_forward("svc/shout", "81").__aenter__()


async def test_a_failure_in_the_block_names_a_connection_that_was_not_forwarded(client):
    async def use():
        async with client.port_forward("deployment/web", 8080) as port:
            assert await ask(port)

    with pytest.raises(AssertionError) as failed:
        await use()
    assert "error forwarding port 8080" in failed.value.__notes__[0]


async def test_events_are_those_of_the_object(client):
    web = await client.get("deployment", "web")
    async with client.watch("events", namespace=client.namespace) as events:
        async for event in events:
            if event.object.involved_object.uid == web.metadata.uid:
                break
    assert [each.reason for each in await client.events(web)] == ["ScalingReplicaSet"]
    assert await client.events("deployment", "web") == await client.events(web)
    assert await client.events("service", "web") == ()


async def test_an_informer_discovers_a_kind_by_its_name(client, cluster):
    group = f"informed-{client.namespace}.example.com"
    site = {"apiVersion": f"{group}/v1", "kind": "Site", "metadata": {"name": "home", "namespace": "default"}}
    informer = kube.Informer(client, f"sites.{group}")
    await cluster.client.apply([DEFINITION.replace("GROUP", group), site])
    added = asyncio.Queue()
    informer.add_handler(add=added.put_nowait)
    async with informer:
        assert (await added.get()).metadata.name == "home"
    with pytest.raises(LookupError, match='did you mean "pods"'):
        await kube.Informer(client, "podds").__aenter__()


async def test_an_unknown_key_in_a_typed_object_is_not_left_out_silently(client):
    spec = PodSpec(containers=[{"name": "c", "image": "i", "comand": ["ls"]}])
    pod = Pod(metadata=ObjectMeta(name="misspelt"), spec=spec)
    why = r'unknown field "spec.containers\[0\].comand": did you mean command'
    with pytest.raises(kube.ApiError, match=why):
        await client.create(pod, field_validation="Strict")
    with pytest.warns(UserWarning, match=why) as heard:
        await client.create(pod)
    assert heard[0].filename == __file__
    assert (await client.get("pod/misspelt")).spec.containers[0].command == ()


async def test_an_unknown_field_in_a_patch_is_not_left_out_silently(client):
    why = r'unknown field "spec.template.spec.containers\[0\].imag"'
    misspelt = {"spec": {"template": {"spec": {"containers": [{"name": "main", "imag": "other"}]}}}}
    with pytest.warns(
        UserWarning, match=f"Deployment is written without the {why}: did you mean image"
    ) as heard:
        await client.patch("deployment", "web", misspelt)
    assert [each.filename for each in heard] == [__file__]
    with pytest.raises(kube.InvalidError, match=why):
        await client.patch("deployment/web", misspelt, field_validation="Strict")
    with pytest.raises(kube.InvalidError, match=why):
        await client.patch("deployment/web", misspelt, field_validation="strict")
    with pytest.raises(ValueError, match="Ignore, Strict or Warn"):
        await client.patch("deployment/web", misspelt, field_validation="true")
    await client.patch("deployment/web", misspelt, field_validation="Ignore")


async def test_an_object_is_patched(client):
    made = await client.create(settings("patched"))
    assert (await client.patch(made, {"data": {"a": "1"}})).data == {"a": "1"}
    with pytest.raises(ValueError, match="one of apply, json, merge, strategic, not 'foo'"):
        await client.patch(made, {}, type="foo")
    with pytest.raises(TypeError, match="a name and a patch"):
        await client.patch("cm", "patched")
    with pytest.raises(kube.InvalidError) as refused:
        await client.patch(made, {"data": {"a": 1}})
    assert refused.value.__notes__ == ["data['a']: pass str, not int"]


async def test_a_wait_takes_the_name_of_a_phase(client):
    [pod] = await client.list("pods", namespace=client.namespace, label_selector="app=web")
    assert (await client.wait_for(pod, "Running")).status.phase == "Running"
    with pytest.raises(TimeoutError):
        await client.wait_for(pod, "Succeeded", timeout=0.05)


async def test_wrong_types_of_arguments_are_named(client):
    for call, message in (
        (lambda: client.get(Pod, 3), "Client.get: name: pass str, not int"),
        (lambda: client.get(3, "web"), "pass a type such as Pod"),
        (lambda: client.list(("v1", "pods")), "pass a group, a version and a plural"),
        (lambda: client.list("pods", namespace=["a"]), "namespace: pass str, not list"),
        (lambda: client.logs("deployment/web", tail_lines="1"), "tail_lines: pass int, not str"),
        (lambda: client.scale("deployment/web", "3"), "pass the replicas as a number"),
        (lambda: kube.Informer(client, "pods", label_selector=["a=b"]), "label_selector is a dict"),
        (lambda: kube.Informer(None, "pods"), "pass a Client"),
        (lambda: kube.Client("https://127.0.0.1:6443"), "from_kubeconfig"),
        (lambda: kube.to_yaml("web"), "pass an object such as a Pod"),
        (lambda: kube.from_dict({}, "pod"), "kind is a type such as Pod"),
        (lambda: client.logs(3), "pass a pod, its name"),
        (lambda: client.exec("deployment/web", ["sleep", 1]), r"command\[1\]: pass str, not int"),
        (lambda: client.wait_for("pod", "web", "Ready", timeout=[30]), "timeout: pass a number or"),
    ):
        with pytest.raises(TypeError, match=message):
            await call()


async def test_an_argument_of_the_wrong_type_is_refused_instead_of_converted(client):
    assert len(await client.list("namespaces", limit=1, label_selector=None)) == 1
    with pytest.raises(TypeError, match="limit"):
        await client.list("namespaces", limit="1")
    with pytest.raises(TypeError, match="dry_run"):
        await client.delete("namespace/default", dry_run="false")


async def test_a_client_is_made_of_a_kubeconfig_without_a_file(cluster):
    async with kube.Client.from_kubeconfig(cluster.kubeconfig()) as client:
        assert len(await client.list("nodes")) == 1


async def test_a_missing_context_is_reported_with_its_file(cluster, tmp_path):
    kube.write_kubeconfig(tmp_path / "mine.yaml", cluster.kubeconfig())
    with pytest.raises(
        kube.KubeconfigError, match=r"mine\.yaml:\d+: contexts: context was not found .*: other"
    ):
        kube.Client.from_kubeconfig(tmp_path / "mine.yaml", context="other")
