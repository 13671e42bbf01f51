"""The table of storage classes, the versions of metrics, and the warning about webhooks for reviews."""

import json

import aiohttp
import pytest

from kube.api.types.admissionregistration_v1 import ValidatingWebhookConfiguration
from kube.api.types.authentication_v1 import UserInfo
from kube.api.warnings.kinds import get_warning_checks_for_kind
from kube.apimachinery.serializer import decode

pytestmark = pytest.mark.kube_cluster(
    listen=("127.0.0.1", 0), tokens={"root": UserInfo(username="root", groups=("system:masters",))}
)
CLASS = """
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: a, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: example.com/p
"""


async def get(cluster, path, accept="application/json"):
    headers = {"Authorization": "Bearer root", "Accept": accept}
    async with (
        aiohttp.ClientSession() as session,
        session.get(cluster.url + path, headers=headers, ssl=False) as answer,
    ):
        return await answer.json()


async def test_only_the_newest_default_class_is_marked(kube_cluster):
    await kube_cluster.client.create_from_manifest(CLASS)
    table = "application/json;as=Table;v=v1;g=meta.k8s.io"
    found = await get(kube_cluster, "/apis/storage.k8s.io/v1/storageclasses", table)
    assert [row["cells"][0] for row in found["rows"]] == ["a (default)", "standard"]


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
async def test_metrics_have_two_versions(kube_cluster, version):
    group = f"metrics.k8s.io/{version}"
    name = (await get(kube_cluster, f"/apis/{group}/nodes"))["items"][0]["metadata"]["name"]
    found = await get(kube_cluster, f"/apis/{group}/nodes/{name}")
    assert (found["apiVersion"], sorted(found["usage"])) == (group, ["cpu", "memory"])
    assert (await get(kube_cluster, f"/apis/{group}/pods"))["apiVersion"] == group


def test_a_webhook_for_reviews_gets_a_warning():
    rules = [
        {"apiGroups": [group], "resources": ["tokenreviews"]} for group in ("*", "authentication.k8s.io")
    ]
    obj = decode(ValidatingWebhookConfiguration, json.dumps({"webhooks": [{"rules": rules}]}).encode())
    why = "is excluded from admission webhooks; this rule will have no effect"
    assert get_warning_checks_for_kind(type(obj)).create(obj) == [
        f"webhooks[0].rules[1]: tokenreviews.authentication.k8s.io {why}"
    ]
