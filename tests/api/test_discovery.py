"""Discovery documents: upstream's entries, and the PyPI clients that read them."""

import json
from typing import Any

import msgspec
import pytest

from kube.api.discovery import DiscoveryDocuments
from kube.api.resources import Resource, ResourceTable, build_builtin_resource_table


@pytest.fixture
def table() -> ResourceTable:
    return build_builtin_resource_table()


@pytest.fixture
def discovery(table: ResourceTable) -> DiscoveryDocuments:
    return DiscoveryDocuments(table)


def tree(document: Any) -> Any:
    return json.loads(msgspec.json.encode(document))


def test_api_versions(discovery: DiscoveryDocuments) -> None:
    assert tree(discovery.api_versions("127.0.0.1:6443")) == {
        "kind": "APIVersions",
        "apiVersion": "v1",
        "versions": ["v1"],
        "serverAddressByClientCIDRs": [{"clientCIDR": "0.0.0.0/0", "serverAddress": "127.0.0.1:6443"}],
    }


def test_groups_by_priority_with_their_preferred_version(discovery: DiscoveryDocuments) -> None:
    groups = tree(discovery.group_list())["groups"]
    assert [group["name"] for group in groups][:3] == ["apiregistration.k8s.io", "apps", "events.k8s.io"]
    assert next(group for group in groups if group["name"] == "autoscaling") == {
        "name": "autoscaling",
        "versions": [
            {"groupVersion": "autoscaling/v2", "version": "v2"},
            {"groupVersion": "autoscaling/v1", "version": "v1"},
        ],
        "preferredVersion": {"groupVersion": "autoscaling/v2", "version": "v2"},
    }


def test_discovery_describes_one_group(discovery: DiscoveryDocuments) -> None:
    document = tree(discovery.group("apps"))
    assert document["kind"] == "APIGroup"
    assert document["apiVersion"] == "v1"
    assert document["preferredVersion"]["groupVersion"] == "apps/v1"
    assert discovery.group("nope") is None
    assert discovery.group("") is None


def entries(discovery: DiscoveryDocuments, group: str, version: str) -> dict[str, Any]:
    document = tree(discovery.resource_list(group, version))
    assert document["kind"] == "APIResourceList"
    return {entry["name"]: entry for entry in document["resources"]}


def test_resource_list_of_core(discovery: DiscoveryDocuments) -> None:
    found = entries(discovery, "", "v1")
    assert found["pods"] == {
        "name": "pods",
        "singularName": "pod",
        "namespaced": True,
        "kind": "Pod",
        "verbs": ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
        "shortNames": ["po"],
        "categories": ["all"],
        "storageVersionHash": "xPOwRZ+Yhw8=",
    }
    assert found["pods/eviction"] == {
        "name": "pods/eviction",
        "singularName": "",
        "namespaced": True,
        "group": "policy",
        "version": "v1",
        "kind": "Eviction",
        "verbs": ["create"],
    }
    assert found["nodes/proxy"]["kind"] == "NodeProxyOptions"
    assert "storageVersionHash" not in found["bindings"]
    assert list(found) == sorted(found)


def test_a_version_that_is_not_served_has_no_list(discovery: DiscoveryDocuments) -> None:
    assert discovery.resource_list("apps", "v1beta1") is None


def test_aggregated_documents_split_core_from_the_rest(discovery: DiscoveryDocuments) -> None:
    core = json.loads(discovery.aggregated_document(core=True).body)
    rest = json.loads(discovery.aggregated_document(core=False).body)
    assert core["kind"] == "APIGroupDiscoveryList"
    assert core["apiVersion"] == "apidiscovery.k8s.io/v2"
    assert [item["metadata"].get("name", "") for item in core["items"]] == [""]
    assert "" not in [item["metadata"].get("name", "") for item in rest["items"]]
    deployments = next(
        resource
        for item in rest["items"]
        if item["metadata"]["name"] == "apps"
        for resource in item["versions"][0]["resources"]
        if resource["resource"] == "deployments"
    )
    assert deployments["responseKind"] == {"group": "", "version": "", "kind": "Deployment"}
    assert deployments["scope"] == "Namespaced"
    assert deployments["subresources"][0] == {
        "subresource": "scale",
        "responseKind": {"group": "autoscaling", "version": "v1", "kind": "Scale"},
        "verbs": ["get", "patch", "update"],
    }


def test_a_group_version_whose_resources_are_unknown_is_stale(
    table: ResourceTable, discovery: DiscoveryDocuments
) -> None:
    table.register_group_version("sea.io", "v1", group_priority=1, version_priority=1)
    document = tree(discovery.aggregated_document(core=False).document)["items"][-1]
    assert (document["metadata"]["name"], document["versions"]) == (
        "sea.io",
        [{"version": "v1", "freshness": "Stale"}],
    )
    group = discovery.group("sea.io")
    assert group is not None
    assert group.versions[0].version == "v1"
    table.unregister_group_version("sea.io", "v1")
    assert discovery.group("sea.io") is None


def test_older_clients_get_the_beta_version(discovery: DiscoveryDocuments) -> None:
    document = json.loads(discovery.aggregated_document(core=True, version="v2beta1").body)
    assert document["apiVersion"] == "apidiscovery.k8s.io/v2beta1"


def test_documents_follow_the_table(table: ResourceTable, discovery: DiscoveryDocuments) -> None:
    before = discovery.aggregated_document(core=False)
    assert discovery.aggregated_document(core=False) is before
    assert discovery.resource_list("example.com", "v1") is None
    table.add(
        Resource(
            group="example.com",
            version="v1",
            kind="Widget",
            plural="widgets",
            singular="widget",
            list_kind="WidgetList",
            namespaced=True,
            verbs=("get", "list"),
            storage_group="example.com",
            storage_version="v1",
            storage_prefix="example.com/widgets",
            type_reference="kube.api.types.core_v1:ConfigMap",
        )
    )
    after = discovery.aggregated_document(core=False)
    assert after.etag != before.etag
    assert json.loads(after.body)["items"][-1]["metadata"]["name"] == "example.com"
    assert [group.name for group in discovery.group_list().groups][-1] == "example.com"
    assert discovery.resource_list("example.com", "v1") is not None


def test_the_official_client_reads_every_document(
    discovery: DiscoveryDocuments, table: ResourceTable
) -> None:
    client = pytest.importorskip("kubernetes.client")
    api = client.ApiClient()

    def read(document: Any, name: str) -> Any:
        return api._ApiClient__deserialize(tree(document), name)

    assert len(read(discovery.group_list(), "V1APIGroupList").groups) == len(table.groups()) - 1
    assert read(discovery.api_versions("h:1"), "V1APIVersions").versions == ["v1"]
    for group, version in table.group_versions():
        found = read(discovery.resource_list(group, version), "V1APIResourceList")
        assert len(found.resources) >= len(table.resources_in_group_version(group, version))
