"""A restart keeps what a Helm chart has generated."""

import os
from pathlib import Path

import pytest

from kube import Cluster
from tests.e2e.harness import find_helm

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


@pytest.fixture
def chart(tmp_path, monkeypatch):
    helm = find_helm()
    monkeypatch.setenv("PATH", str(Path(helm).parent), prepend=os.pathsep)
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


async def test_a_changed_chart_looks_up_its_objects_and_is_then_left_alone(chart):
    first = await start(chart, edit=True)
    for colour in ("blue", "red"):
        (chart / "values.yaml").write_text(f"colour: {colour}")
        changed = await start(chart)
        assert changed == first | {"colour": colour, "unguarded": changed["unguarded"]}
        assert await start(chart) == changed


async def test_a_changed_chart_may_bring_a_crd_with_an_object(chart):
    first = await start(chart)
    (chart / "templates" / "cakes.yaml").write_text(CRD)
    assert (await start(chart))["guarded"] == first["guarded"]
    async with Cluster(nodes=0, data_dir=chart.parent / "data") as cluster:
        await cluster.client.get("cake/a")
