"""Which objects of an export are left out, because their owner or the cluster creates them anew."""

import pytest

from kube.sdk.exports import Export


def build(kind, name, namespace="shop", version="v1", owner=None, **fields):
    metadata = {"name": name, "namespace": namespace, "uid": "1", "ownerReferences": [owner] if owner else []}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


POD = build("Pod", "web-0", owner={"kind": "StatefulSet", "name": "web"})
ENDPOINTS = build("Endpoints", "web")
SELECTING = {"spec": {"selector": {"app": "web"}}}


@pytest.mark.parametrize(
    ("tree", "others", "is_generated"),
    [
        (POD, [build("StatefulSet", "web")], True),
        (POD, [build("StatefulSet", "web", "third"), build("StatefulSet", "db"), build("Job", "web")], False),
        (ENDPOINTS, [build("Service", "web", **SELECTING), build("Service", "web", "default")], True),
        (ENDPOINTS, [build("Service", "web"), build("Service", "web", "default", **SELECTING)], False),
        (build("Service", "kubernetes", "default"), [], True),
        (build("Service", "kubernetes"), [], False),
        (build("Lease", "n", "kube-node-lease", "coordination.k8s.io/v1"), [], True),
        (build("Lease", "n", "shop", "coordination.k8s.io/v1"), [], False),
        (build("Event", "a", version="events.k8s.io/v1"), [], True),
        (build("Event", "a", version="example.com/v1"), [], False),
    ],
)
def test_an_object_is_generated_only_by_its_own_owner_or_by_the_cluster(tree, others, is_generated):
    assert Export([tree, *others]).is_generated(tree) is is_generated
