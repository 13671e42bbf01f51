"""A cluster serves what kube-apiserver has stored: from a backup of its etcd, but never from that etcd itself."""

import asyncio
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kube import Client, Cluster, ConfigurationError, open_store
from kube.api.resources import ObjectHandler
from kube.api.types.core_v1 import Secret
from kube.apimachinery.serializer import DecodeError, encode
from kube.apiserver.storage.codec import Codec
from tests.real_apiserver import real_apiserver

MANIFEST = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    selectableFields: [{jsonPath: .color}]
    additionalPrinterColumns: [{name: Color, type: string, jsonPath: .color}]
    schema: {openAPIV3Schema: {type: object, properties: {color: {type: string}}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gadgets.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {plural: gadgets, kind: Gadget}
  conversion:
    strategy: Webhook
    webhook: {conversionReviewVersions: [v1], clientConfig: {service: {name: absent, namespace: default}}}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: A, type: string, jsonPath: .a}]
    schema: {openAPIV3Schema: {type: object, properties: {a: {type: string}}}}
  - {name: v2, served: false, storage: false, schema: {openAPIV3Schema: {type: object}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {full: text, empty: ""}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: web, image: nginx, resources: {requests: {cpu: 100m}}, readinessProbe: {httpGet: {port: 80}}}
"""
OBJECTS = (
    ("crd", "widgets.example.com"),
    ("crd", "gadgets.example.com"),
    ("secret", "a"),
    ("deployment", "web"),
    ("namespace", "default"),
)


async def objects(client: Client) -> list[bytes]:
    return [encode(await client.get(kind, name)) for kind, name in OBJECTS]


async def fill(kubeconfig: Path) -> list[bytes]:
    async with Client.from_kubeconfig(kubeconfig) as client:
        await client.apply(MANIFEST)
        for _, name in OBJECTS[:2]:
            await client.wait_for("crd", name, "Established")
        return await objects(client)


@pytest.fixture
def real(tmp_path: Path) -> Iterator[tuple[str, list[bytes]]]:
    """The address of an etcd whose kube-apiserver has ended, and the objects that this has served."""
    with real_apiserver(tmp_path) as server:
        served = asyncio.run(fill(server.kubeconfig))
        server.kill()
        yield server.store.endpoint, served


def kube(*arguments: object) -> None:
    subprocess.run([sys.executable, "-m", "kube", *map(str, arguments)], check=True, capture_output=True)


@pytest.mark.long
async def test_objects_are_served_as_before_and_can_be_changed(real: Any, tmp_path: Path) -> None:
    endpoint, served = real
    backup, restored = tmp_path / "backup.db", tmp_path / "restored"
    await asyncio.to_thread(kube, "store", "snapshot", "save", backup, "--endpoint", endpoint)
    await asyncio.to_thread(kube, "store", "snapshot", "restore", backup, "--data-dir", restored)
    async with open_store(f"etcd://{endpoint}") as store:
        before = await store.range(b"/kube-actors/", b"/kube-actors0")
        with pytest.raises(ConfigurationError, match=r"another Kubernetes.*snapshot restore"):
            await Cluster(store=f"etcd://{endpoint}", data_dir=tmp_path / "data").start()
        assert (await store.range(b"/kube-actors/", b"/kube-actors0")).kvs == before.kvs == ()
    async with Cluster(nodes=0, store=f"etcd://{endpoint}/beside") as cluster:
        assert not await cluster.client.list("deployments")
    async with Cluster(nodes=0, controllers=(), scheduler=False, data_dir=restored, replicas=1) as cluster:
        client = cluster.client
        assert await objects(client) == served
        await client.create({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}})
        await client.patch("deployment", "web", {"spec": {"replicas": 2}})
        await client.wait_for("deployment", "web", lambda found: found.spec.replicas == 2)


async def test_a_store_of_ours_is_refused_while_a_kube_apiserver_holds_its_lease() -> None:
    async with open_store() as store:
        async with Cluster(nodes=0, store=store):
            pass
        lease = await store.grant(3600)
        await store.put(b"/registry/masterleases/192.0.2.10", b"k8s\0", lease.id)
        with pytest.raises(ConfigurationError, match=r"kube-apiserver at 192\.0\.2\.10"):
            await Cluster(nodes=0, store=store).start()
        await store.revoke(lease.id)
        async with Cluster(nodes=0, store=store):
            pass


def test_an_encrypted_value_names_the_flag_that_it_needs() -> None:
    with pytest.raises(DecodeError, match="encrypted with aescbc: pass --encryption-provider-config"):
        Codec(ObjectHandler(Secret)).decode(b"k8s:enc:aescbc:v1:key:\xff\x00")
