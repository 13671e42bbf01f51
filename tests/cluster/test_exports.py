"""Everything that can be listed in one cluster loads into another, which has other address ranges."""

import gzip
import os
from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest

from kube import Cluster
from kube.api.readiness import is_ready
from kube.base.clock import LoopClock
from kube.sdk.convert import to_dict
from kube.sdk.manifest_reader import read_manifests
from kube.simulation.loop import run

pytestmark = pytest.mark.long

SHOP = """
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, nodePort: 30080}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {clusterIP: None, selector: {app: db}, ports: [{port: 80}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: share}
spec: {storageClassName: nfs, accessModes: [ReadWriteMany], capacity: {storage: 1Gi}, nfs: {server: nfs.example, path: /a}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: share}, spec: {storageClassName: nfs, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: token, annotations: {kubernetes.io/service-account.name: default}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: a, image: a}], volumes: [{name: a, persistentVolumeClaim: {claimName: data}}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  selector: {matchLabels: {app: db}}
  template: {metadata: {labels: {app: db}}, spec: {containers: [{name: a, image: a}]}}
  volumeClaimTemplates: [{metadata: {name: a}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: k8s.io/minikube-hostpath}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: fast}, spec: {storageClassName: fast, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: alone}, spec: {containers: [{name: a, image: a}]}}
"""
COMPARED = (
    *("deployments", "statefulsets", "daemonsets", "jobs", "services", "pvc", "secrets", "configmaps"),
    *("serviceaccounts", "clusterroles", "crd"),
)
FOREIGN = {"service_cluster_ip_range": "10.43.0.0/16", "cluster_cidr": "10.42.0.0/16"}


def list_products():
    folder = os.environ.get("KUBE_TEST_MANIFESTS")
    products = {}
    for path in sorted(Path(folder).glob("*.yaml.gz")) if folder else ():
        products.setdefault(path.name.partition(".")[0].split("-1")[0].split("-2")[0], []).append(path)
    return [pytest.param(paths, id=name, marks=pytest.mark.slow) for name, paths in products.items()]


def read_product(path):
    """One of them has a CronJob of a removed version, which kubectl refuses too."""
    return gzip.decompress(path.read_bytes()).replace(b"apiVersion: batch/v1beta1", b"apiVersion: batch/v1")


def create_cluster(manifests, **settings):
    return Cluster(
        nodes=3, manifests=manifests, assume_success=True, clock=LoopClock(1_700_000_000.0), **settings
    )


async def export(cluster, kinds=None):
    resources = cluster.client.resources.list_storage_version_resources()
    kinds = kinds or [each.group_resource for each in resources if "list" in each.verbs]
    return [to_dict(each) for kind in kinds for each in await cluster.client.list(kind)]


async def summarize(cluster):
    await cluster.system.clock.sleep(90)
    found = [each for kind in COMPARED for each in await cluster.client.list(kind)]
    states = {
        (each.kind, each.metadata.namespace, each.metadata.name): each.kind == "Service" or is_ready(each)
        for each in found
    }
    pods = await cluster.client.list("pods")
    return states, sum(each.status.phase == "Running" for each in pods)


@pytest.mark.parametrize("paths", [pytest.param((), id="shop"), *list_products()])
def test_a_whole_export_gives_the_same_workloads_with_new_addresses(paths):
    async def copy():
        async with create_cluster([read_product(each) for each in paths] or SHOP, **FOREIGN) as origin:
            before, objects = await summarize(origin), await export(origin)
            objects += await export(
                origin, ["componentstatuses", "nodes.metrics.k8s.io", "pods.metrics.k8s.io"]
            )
        async with create_cluster(objects) as cluster:
            assert await summarize(cluster) == before
            for service in await cluster.client.list("services"):
                if service.spec.cluster_ip not in ("", "None"):
                    assert ip_address(service.spec.cluster_ip) in ip_network(
                        cluster.config.service_cluster_ip_range
                    )
            addresses = str(
                await export(cluster, ["endpointslices", "endpoints", "ipaddresses", "servicecidrs"])
            )
            assert "10.42." not in addresses
            assert "10.43." not in addresses
            if not paths:
                assert (await cluster.client.get("service/web")).spec.ports[0].node_port == 30080
                assert (await cluster.client.get("service/db")).spec.cluster_ip == "None"
                assert (await cluster.client.get("pvc/share")).spec.volume_name == "share"

    run(copy())


def test_exported_pods_run_without_their_owners_and_nodes():
    async def copy():
        async with create_cluster(SHOP) as origin:
            _, running = await summarize(origin)
            objects = await export(origin, ["pods", "pvc"])
        async with Cluster(nodes=1, manifests=objects, clock=LoopClock(1_700_000_000.0)) as cluster:
            assert (await summarize(cluster))[1] == running == 5

    run(copy())


async def test_an_exported_node_without_a_kubelet_gets_no_pods():
    async with Cluster(nodes=1) as origin:
        (node,) = await export(origin, ["nodes"])
    node["metadata"]["name"] = "far"
    async with Cluster(nodes=0, manifests=[node, SHOP]) as cluster:
        await cluster.advance("20s")
        assert {each.spec.node_name for each in await cluster.client.list("pods")} == {""}


def test_only_an_exported_service_loses_its_address_family_and_unusual_ports():
    spec = {
        "clusterIP": "fd00::1",
        "ipFamilies": ["IPv6"],
        "ports": [{"nodePort": 8080}, {"nodePort": 30080}],
    }
    written = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}, "spec": spec}
    items = read_manifests([written, written | {"metadata": {"name": "b", "uid": "1"}}])
    assert [each.tree["spec"] for each in items] == [spec, {"ports": [{}, {"nodePort": 30080}]}]


async def test_a_data_directory_that_was_started_with_an_export_is_left_alone(tmp_path):
    """Release 0.11.0 applied the pod with its node, which can't be removed afterwards."""
    spec = {"nodeName": "node-0", "containers": [{"name": "web", "image": "web"}]}
    applied = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": spec}
    async with Cluster(data_dir=tmp_path, manifests=applied) as cluster:
        before = await cluster.client.get("pod/web")
    exported = applied | {"metadata": {"name": "web", "uid": "a", "resourceVersion": "7"}}
    async with Cluster(data_dir=tmp_path, manifests=exported) as cluster:
        after = await cluster.client.get("pod/web")
    assert (after.metadata.uid, after.spec.node_name) == (before.metadata.uid, "node-0")
