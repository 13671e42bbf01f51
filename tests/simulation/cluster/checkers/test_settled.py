"""The checks of the final state name what is wrong, and accept what is right."""

import msgspec
import pytest

from kube.api.types.core_v1 import Node, PersistentVolume, Pod, ServiceAccount
from kube.api.types.storage_v1 import VolumeAttachment
from tests.simulation.cluster.checkers.settled import pods, storage
from tests.simulation.cluster.checkers.settled.view import View

MANAGED = {
    "volumes.kubernetes.io/controller-managed-attach-detach": "true",
    "node.alpha.kubernetes.io/ttl": "0",
}
RESERVED = {"key": "example.com/reserved", "effect": "NoExecute"}


def make(kind, name, **content):
    metadata = {"name": name, "uid": name, **content.pop("metadata", {})}
    return msgspec.convert({"metadata": metadata, **content}, kind)


def node(name, cidr, *taints):
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    spec = {"podCIDR": cidr, "taints": taints}
    return make(Node, name, metadata={"annotations": MANAGED}, spec=spec, status=ready)


def user(on):
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "disk"}}]
    ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    spec = {"nodeName": on, "volumes": volumes}
    return make(Pod, "user", metadata={"namespace": "default"}, spec=spec, status=ready)


def attachment(on):
    spec = {"nodeName": on, "source": {"persistentVolumeName": "disk"}}
    return make(VolumeAttachment, on, spec=spec, status={"attached": True})


DISK = make(
    PersistentVolume,
    "disk",
    spec={"claimRef": {"namespace": "default", "name": "disk"}, "csi": {"driver": "d", "volumeHandle": "h"}},
)
NODES = node("a", "10.0.0.0/24"), node("b", "10.0.1.0/24")


@pytest.mark.parametrize(
    ("check", "objects", "complaints"),
    [
        pytest.param(pods.nodes, NODES, [], id="two nodes"),
        pytest.param(
            pods.nodes,
            (NODES[0], node("b", "10.0.0.0/24")),
            ["node b has no addresses for pods, or those of a: 10.0.0.0/24"],
            id="two nodes with the same addresses",
        ),
        pytest.param(
            pods.pods,
            (node("a", "", RESERVED), user("a")),
            ["pod default/user stays on a, although it does not tolerate its taints"],
            id="pod on a reserved node",
        ),
        pytest.param(storage.attachments, (*NODES, DISK, user("a"), attachment("a")), [], id="attached disk"),
        pytest.param(
            storage.attachments,
            (*NODES, DISK, user("a"), attachment("b")),
            ["disk disk is attached to ['b'], and its pods are on ['a']"],
            id="disk on another node",
        ),
    ],
)
def test_an_unsettled_cluster_is_reported_with_its_cause(check, objects, complaints):
    assert list(check(View((*objects, make(ServiceAccount, "other")), 0.0))) == complaints
