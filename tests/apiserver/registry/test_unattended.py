"""Warnings about objects whose controller is switched off."""

import msgspec
import pytest

from kube import Cluster
from kube.apimachinery.serializer import decode
from kube.apiserver.registry.rest import Registry
from kube.apiserver.registry.table import install_all_resources
from kube.apiserver.registry.unattended import REQUIRED_CONTROLLERS
from tests.integration.test_simulated_exits import PLAIN, build_job, create_and_list_warnings

CASES = {
    "an autoscaler": (
        "autoscaling",
        "horizontalpodautoscalers",
        {},
        "the controller horizontalpodautoscaling is disabled: nothing will be scaled",
    ),
    "a job that is to vanish": (
        "batch",
        "jobs",
        {"spec": {"managedBy": "example.com/own", "ttlSecondsAfterFinished": 1}},
        "spec.ttlSeconds",
    ),
    "a job": ("batch", "jobs", {}, "no pods will be created"),
    "a job that names its controller": (
        "batch",
        "jobs",
        {"spec": {"managedBy": "kubernetes.io/job-controller"}},
        "no pods will be created",
    ),
    "a job of another controller": ("batch", "jobs", {"spec": {"managedBy": "example.com/own"}}, ""),
    "a replica set": ("apps", "replicasets", {}, "no pods will be created"),
    "a service": ("", "services", {"spec": {"selector": {"app": "web"}}}, "no endpoints"),
    "a service without a selector": ("", "services", {}, ""),
    "a request to the cluster": (
        "certificates.k8s.io",
        "certificatesigningrequests",
        {"spec": {"signerName": "kubernetes.io/kubelet-serving"}},
        "the certificate will not be signed",
    ),
    "a request to another signer": (
        "certificates.k8s.io",
        "certificatesigningrequests",
        {"spec": {"signerName": "example.com/own"}},
        "",
    ),
    "a secret for a token": ("", "secrets", {"type": "kubernetes.io/service-account-token"}, "no token"),
    "a pod": ("", "pods", {}, ""),
    "a pod with an ephemeral volume": (
        "",
        "pods",
        {"spec": {"volumes": [{"name": "a", "ephemeral": {}}]}},
        "ephemeral volumes",
    ),
    "a pod with devices": (
        "",
        "pods",
        {"spec": {"resourceClaims": [{"name": "a", "resourceClaimTemplateName": "b"}]}},
        "devices",
    ),
    "a config map": ("", "configmaps", {}, ""),
}


def stores(table, factory, controllers):
    registry = Registry(table)
    reviews = {(row.group, row.plural): object() for row in table if not row.stored}
    return install_all_resources(registry, factory.storage, reviews=reviews, controllers=controllers)


@pytest.mark.parametrize(("group", "plural", "fields", "expected"), CASES.values(), ids=CASES)
async def test_creating_an_object_whose_controller_is_off_gives_a_warning(
    table, factory, group, plural, fields, expected
):
    def warnings(controllers):
        store = stores(table, factory, controllers)[group, plural]
        obj = decode(store.resource.type, msgspec.json.encode({"metadata": {"name": "a"}, **fields}))
        return [each for each in store.warnings_on_create(None, obj) if "is disabled" in each]

    found = warnings(frozenset())
    assert bool(found) == bool(expected)
    assert not found or expected in found[0]
    assert warnings({each.controller for needed in REQUIRED_CONTROLLERS.values() for each in needed}) == []
    assert warnings(None) == []


async def test_there_is_no_warning_while_another_controller_manager_holds_its_lease():
    async with Cluster(nodes=0, controllers=["*", "-job"]) as cluster:
        assert await create_and_list_warnings(cluster, build_job("before", PLAIN))
        await cluster.client.apply(
            "{apiVersion: coordination.k8s.io/v1, kind: Lease, spec: {holderIdentity: other},"
            " metadata: {name: kube-controller-manager, namespace: kube-system}}"
        )
        assert not await create_and_list_warnings(cluster, build_job("after", PLAIN))
