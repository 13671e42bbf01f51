"""What IPython and Jupyter show for objects and lists."""

import copy
import pickle
from typing import Any
from xml.etree import ElementTree as ET

import pytest
import yaml

from kube import Cluster, from_dict, to_dict
from kube.api.types.core_v1 import ConfigMap
from kube.sdk import notebook
from kube.types import ObjectList
from tests.sdk.sites import Site, site

TEXT = "<b>$x$</b>\x1b[31m\n&"
CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Site, plural: sites}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
    additionalPrinterColumns:
    - {name: Title, type: string, jsonPath: .spec.title}
    - {name: Open, type: boolean, jsonPath: .spec.open}
    - {name: Wide, type: string, jsonPath: .spec.title, priority: 1}
"""


def shown(value: Any) -> Any:
    return value._repr_mimebundle_(include=None, exclude=None)


async def test_a_list_is_kubectls_table_with_the_clusters_time(monkeypatch: pytest.MonkeyPatch) -> None:
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        client = cluster.client
        await cluster.advance(4 * 3600)
        services = await client.list("services", namespace="default")
        assert shown(services)["text/plain"].splitlines() == [
            "NAME         TYPE        CLUSTER-IP   EXTERNAL-IP   PORT(S)   AGE",
            "kubernetes   ClusterIP   10.96.0.1    <none>        443/TCP   4h",
        ]
        assert shown(await client.list("services"))["text/plain"].startswith("NAMESPACE   NAME ")
        assert shown(await client.list("pods")) == {"text/plain": "No resources found"}
        monkeypatch.setattr(notebook, "MAX_ROWS", 1)
        assert shown(await client.list("namespaces", limit=3))["text/plain"].splitlines()[2:] == [
            "... and 2 more",
            "The list continues on another page.",
        ]
    plain = ObjectList(services.items, services.resource_version)
    assert services == plain == copy.deepcopy(services) == pickle.loads(pickle.dumps(services))


async def test_a_custom_resource_has_its_printer_columns_and_their_text_stays_text() -> None:
    async with Cluster(nodes=0, controllers=(), scheduler=False) as cluster:
        await cluster.client.apply(CRD)
        site = {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "s"}}
        made = await cluster.client.create(site | {"spec": {"title": TEXT, "open": True}})
        table = ET.fromstring(shown(await cluster.client.list("sites", namespace="default"))["text/html"])
    assert [[cell.text for cell in row] for row in table] == [
        ["NAME", "TITLE", "OPEN"],
        ["s", r"<b>$x$</b>\x1b[31m\n&", "true"],
    ]
    assert "mathjax_ignore" in table.attrib["class"]
    assert yaml.safe_load(shown(made)["text/plain"])["spec"]["title"] == TEXT


def test_an_object_is_plain_yaml_and_its_parts_keep_their_repr() -> None:
    obj = from_dict(
        {"metadata": {"name": "a", "managedFields": [{"manager": "m"}]}, "data": {"k": TEXT}}, ConfigMap
    )
    ((media_type, text),) = shown(obj).items()
    assert (media_type, yaml.safe_load(text)) == ("text/plain", to_dict(obj) | {"metadata": {"name": "a"}})
    assert "\x1b" not in text
    assert shown(obj.metadata) is None


@pytest.mark.parametrize(
    "tree",
    [
        {"apiVersion": "v1", "kind": "Secret", "data": {"key": "c2VjcmV0"}},
        {"apiVersion": "v1", "kind": "Secret", "stringData": {"key": "c2VjcmV0"}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"annotations": {"last-applied": "c2VjcmV0"}}},
        {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": "c2VjcmV0"}},
    ],
)
def test_credentials_are_hidden(tree: dict[str, Any]) -> None:
    text = shown(from_dict(tree))["text/plain"]
    assert "c2VjcmV0" not in text
    assert "(hidden)" in text
    assert "kube.to_yaml" in text


async def test_a_users_class_shows_as_a_table_and_as_yaml() -> None:
    async with Cluster(nodes=0, manifests=[Site, site(replicas=3)]) as cluster:
        listed = await cluster.client.list(Site, namespace="default")
    assert shown(listed)["text/plain"].split() == ["NAME", "REPLICAS", "shop", "3"]
    assert from_dict(yaml.safe_load(shown(listed[0])["text/plain"]), Site).spec == listed[0].spec
