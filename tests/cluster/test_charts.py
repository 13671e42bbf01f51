"""Helm installs a chart, and a restart keeps what the chart has generated."""

import asyncio
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kube import Cluster, write_kubeconfig
from kube.cluster.manifest_changes import compute_digest, identify
from kube.sdk.manifest_reader import read_manifests
from tests.e2e.harness import REPOSITORY, find_helm, find_helm_3
from tests.platforms.home import home_variables

pytestmark = pytest.mark.long

TEMPLATES = """
{{- $old := lookup "v1" "Secret" .Release.Namespace "guarded" }}
apiVersion: v1
kind: Secret
metadata: {name: guarded}
data: {value: "{{ if $old }}{{ $old.data.value }}{{ else }}{{ randAlphaNum 24 | b64enc }}{{ end }}"}
---
apiVersion: v1
kind: Secret
metadata: {name: unguarded}
data: {value: "{{ randAlphaNum 24 | b64enc }}"}
---
apiVersion: v1
kind: Secret
metadata: {name: hook, annotations: {helm.sh/hook: pre-install}}
data: {value: "{{ randAlphaNum 24 | b64enc }}"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: colour}
data: {value: "{{ .Values.colour }}"}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: edited}
data: {value: original}
"""
CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: cakes.shop.example}
spec:
  group: shop.example
  scope: Namespaced
  names: {kind: Cake, plural: cakes}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
{apiVersion: shop.example/v1, kind: Cake, metadata: {name: a}}
"""


ONCE = """
{{- if not (lookup "v1" "Secret" .Release.Namespace "once") }}
{apiVersion: v1, kind: Secret, metadata: {name: once}, stringData: {value: "{{ randAlphaNum 24 }}"}}
{{- end }}
"""
with_both_helms = pytest.mark.parametrize("chart", [find_helm, find_helm_3], ids=["4", "3"], indirect=True)


@pytest.fixture
def chart(tmp_path, monkeypatch, request):
    program = getattr(request, "param", find_helm)()
    for name, value in home_variables(tmp_path).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("PATH", str(Path(program).parent), prepend=os.pathsep)
    monkeypatch.setenv("HELM_KUBECONTEXT", "office")
    (folder := tmp_path / "shop" / "templates").mkdir(parents=True)
    (folder / "objects.yaml").write_text(TEMPLATES)
    (folder.parent / "Chart.yaml").write_text("apiVersion: v2\nname: shop\nversion: 1.0.0\n")
    (folder.parent / "values.yaml").write_text("colour: red")
    return folder.parent


async def start(chart, *, edit=False):
    async with Cluster(nodes=0, data_dir=chart.parent / "data", manifests=chart) as cluster:
        if edit:
            await cluster.client.patch("configmap/edited", {"data": {"value": "mine"}})
        names = ("secret/guarded", "secret/unguarded", "secret/hook", "configmap/colour", "configmap/edited")
        assert not cluster.url
        return {name.partition("/")[2]: (await cluster.client.get(name)).data["value"] for name in names}


async def helm(cluster, chart, *words):
    write_kubeconfig(chart.parent / "config", cluster.kubeconfig())
    command = ["helm", *words, f"--kubeconfig={chart.parent / 'config'}", "--kube-context="]
    return await asyncio.to_thread(subprocess.check_output, command, text=True)


async def list_versions(cluster):
    found = [
        each
        for kind in ("secrets", "configmaps")
        for each in await cluster.client.list(kind, namespace="default")
    ]
    return {each.metadata.name: each.metadata.resource_version for each in found}


async def test_an_unchanged_chart_is_left_alone(chart):
    first = await start(chart, edit=True)
    assert [await start(chart), await start(chart)] == [first, first]


async def test_a_start_without_the_chart_does_not_make_it_generate_its_secrets_again(chart):
    first = await start(chart)
    async with Cluster(nodes=0, data_dir=chart.parent / "data", manifests=[]):
        pass
    assert [await start(chart), await start(chart)] == [first, first]


async def test_the_files_that_helm_ignores_do_not_change_a_chart(chart):
    (chart / ".helmignore").write_text("# editors\n.DS_Store\n.idea/\n")
    first = await start(chart)
    (chart / ".idea").mkdir()
    for name in (".DS_Store", ".idea/a.xml", "templates/.objects.yaml.swp"):
        (chart / name).touch()
    assert await start(chart) == first


@with_both_helms
async def test_a_changed_chart_looks_up_its_objects_and_is_then_left_alone(chart):
    first = await start(chart, edit=True)
    for colour in ("blue", "red"):
        (chart / "values.yaml").write_text(f"colour: {colour}")
        changed = await start(chart)
        assert changed == first | {"colour": colour, "edited": "original", "unguarded": changed["unguarded"]}
        assert await start(chart) == changed


async def test_a_changed_chart_may_bring_a_crd_with_an_object(chart):
    first = await start(chart)
    (chart / "templates" / "cakes.yaml").write_text(CRD)
    assert (await start(chart))["guarded"] == first["guarded"]
    async with Cluster(nodes=0, data_dir=chart.parent / "data") as cluster:
        await cluster.client.get("cake/a")


async def test_the_users_own_upgrade_works_and_outlasts_a_restart(chart):
    async with Cluster(
        nodes=0, data_dir=chart.parent / "data", manifests=chart, listen=("127.0.0.1", 0)
    ) as cluster:
        await helm(cluster, chart, "upgrade", "shop", chart, "--set=colour=green")
        assert [
            each["revision"]
            for each in json.loads(await helm(cluster, chart, "history", "shop", "--output=json"))
        ] == [1, 2]
    assert (await start(chart))["colour"] == "green"


async def test_the_previous_chart_is_restored_after_a_failed_upgrade(chart):
    await start(chart)
    (chart / "values.yaml").write_text("colour: blue")
    (invalid := chart / "templates" / "invalid.yaml").write_text(
        "{apiVersion: v1, kind: Service, metadata: {name: a}}"
    )
    with pytest.raises(OSError, match=r"helm upgrade .* is invalid"):
        await start(chart)
    invalid.unlink()
    (chart / "values.yaml").write_text("colour: red")
    assert (await start(chart))["colour"] == "red"


async def test_an_upgrade_goes_on_after_helm_was_killed(chart):
    await start(chart)
    (chart / "values.yaml").write_text("colour: blue")
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    metadata = {"name": "slow", "annotations": {"helm.sh/hook": "pre-upgrade"}}
    slow = chart / "templates" / "slow.yaml"
    slow.write_text(
        json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod}, indent=1)
    )
    started = asyncio.Event()

    async def block(_):
        started.set()
        await asyncio.Event().wait()

    starting = asyncio.create_task(
        Cluster(data_dir=chart.parent / "data", manifests=chart, programs={"a": block}).start()
    )
    await started.wait()
    starting.cancel()
    await asyncio.wait([starting])
    slow.unlink()
    assert (await start(chart))["colour"] == "blue"


async def test_the_last_definition_wins_and_charts_may_share_a_name(chart):
    other = shutil.copytree(chart, chart.parent / "other" / "shop")
    (other / "templates" / "objects.yaml").write_text(
        "{apiVersion: v1, kind: Secret, metadata: {name: other}}"
    )
    before, after = (
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": "file"}}
        for name in ("colour", "edited")
    )
    for colour in ("red", "blue"):
        (chart / "values.yaml").write_text(f"colour: {colour}")
        manifests = [before, chart, after, other]
        async with Cluster(nodes=0, data_dir=chart.parent / "data", manifests=manifests) as cluster:
            assert [(await cluster.client.get(each)).data["value"] for each in (before, after)] == [
                colour,
                "file",
            ]
            assert {"guarded", "other"} <= (await list_versions(cluster)).keys()


@with_both_helms
async def test_charts_of_one_name_are_upgraded_separately_in_any_order(chart):
    other = shutil.copytree(chart, chart.parent / "other" / "shop")

    async def start_with(name, manifests):
        template = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"revision": "{{ .Release.Revision }}"}}
        (other / "templates" / "objects.yaml").write_text(json.dumps(template | {"metadata": {"name": name}}))
        async with Cluster(
            nodes=0, data_dir=chart.parent / "data", manifests=manifests, listen=("127.0.0.1", 0)
        ) as cluster:
            assert "guarded" in await helm(cluster, chart, "get", "manifest", "shop")
            return await list_versions(cluster), (await cluster.client.get(f"configmap/{name}")).data

    before, _ = await start_with("old", [chart, other])
    after, data = await start_with("new", [other, chart])
    assert data == {"revision": "2"}
    assert "old" not in after
    assert after["unguarded"] == before["unguarded"]


async def install_as_release_0_12(chart):
    """It applied the rendered objects, and recorded their digests."""
    items = read_manifests(chart)
    digests = {identify(each.tree): compute_digest(each) for each in items}
    async with Cluster(
        nodes=0, data_dir=chart.parent / "data", manifests=[each.tree for each in items]
    ) as cluster:
        record = {items[0].chart.compute_fingerprint(): digests}
        await cluster.store.unguarded.put(b"/kube-actors/charts", json.dumps(record).encode())
        return await list_versions(cluster)


@with_both_helms
@pytest.mark.parametrize("is_changed", [False, True])
async def test_a_chart_from_release_0_12_keeps_its_keys_and_gets_a_release(chart, is_changed):
    (chart / "templates" / "once.yaml").write_text(ONCE)
    before = await install_as_release_0_12(chart)
    if is_changed:
        (chart / "values.yaml").write_text("colour: blue")
    async with Cluster(
        nodes=0, data_dir=chart.parent / "data", manifests=chart, listen=("127.0.0.1", 0)
    ) as cluster:
        written = {name for name, _ in before.items() - (await list_versions(cluster)).items()}
        assert written == ({"guarded", "unguarded", "colour", "edited"} if is_changed else set())
        key = (await cluster.client.get("secret/guarded")).data
        await helm(cluster, chart, "upgrade", "shop", chart, "--reuse-values")
        assert (await cluster.client.get("secret/guarded")).data == key
        assert (await cluster.client.get("configmap/colour")).data["value"] == (
            "blue" if is_changed else "red"
        )
        after = await list_versions(cluster)
        assert [after["once"], after["hook"]] == [before["once"], before["hook"]]


def test_the_example_of_the_guide_passes(chart):
    page = (REPOSITORY / "docs/guides/charts.md").read_text(encoding="utf-8")
    blocks = re.findall(r"^```(?:yaml|py)\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    for name, text in zip(("Chart.yaml", "templates/objects.yaml", "../test_shop.py"), blocks, strict=True):
        (chart / name).write_text(text)
    variables = {name: value for name, value in os.environ.items() if name != "HELM_KUBECONTEXT"}
    command = [sys.executable, "-m", "pytest", "-q", "test_shop.py"]
    done = subprocess.run(
        command, cwd=chart.parent, env=variables, capture_output=True, text=True, check=False
    )
    assert "1 passed" in done.stdout, done.stdout
