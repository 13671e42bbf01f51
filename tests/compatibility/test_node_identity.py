"""A kubelet's user changes only its own node, the pods on it, and objects under its name."""

import pytest

AS_NODE = {"Impersonate-User": "system:node:node-0", "Impersonate-Group": "system:nodes"}
MIRROR = {"kubernetes.io/config.mirror": "x"}
NODE = "/api/v1/nodes/node-0"


def pod(node="node-0", annotations=None, owners=(), **spec):
    meta = {"name": "static", "annotations": annotations or {}, "ownerReferences": list(owners)}
    containers = [{"name": "c", "image": "i"}]
    return {"metadata": meta, "spec": {"nodeName": node, "containers": containers, **spec}}


def refusal(rest, method, path, body=None, **more):
    return rest.refused(403, "Forbidden", method, path, body, headers=AS_NODE, **more)["message"]


def test_a_node_may_write_only_its_own_node(rest):
    rest.merge(f"{NODE}/status", {"status": {"phase": "Running"}}, headers=AS_NODE)
    for change, message in {
        '{"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}': 'node "node-0" is not allowed to modify taints',
        '{"metadata": {"labels": {"node-role.kubernetes.io/x": ""}}}': "is not allowed to modify labels: node-role.kubernetes.io/x",
        '{"metadata": {"labels": {"x.node-restriction.kubernetes.io/a": ""}}}': "is not allowed to modify labels: x.node-restriction.kubernetes.io/a",
        '{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "u"}]}}': 'node "node-0" is not allowed to modify ownerReferences',
    }.items():  # fmt: skip
        assert message in refusal(
            rest, "PATCH", NODE, change.encode(), content_type="application/merge-patch+json"
        )
    body = {"metadata": {"name": "node-9"}}
    assert 'node "node-0" is not allowed to modify node "node-9"' in refusal(
        rest, "POST", "/api/v1/nodes", body
    )


@pytest.mark.long
def test_a_node_may_write_only_its_own_lease(rest):
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
    rest.until(f"{leases}/node-0", bool, headers=AS_NODE)
    message = "can only access node lease with the same name as the requesting node"
    assert message in refusal(rest, "GET", f"{leases}/node-1")
    assert message in refusal(rest, "POST", leases, {"metadata": {"name": "node-7"}})


def test_a_node_may_create_only_mirror_pods(rest, core):
    uid = rest.get(NODE)["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "Node", "name": "node-0", "uid": uid, "controller": True}
    for body, message in (
        (pod(), 'pod does not have "kubernetes.io/config.mirror" annotation, node "node-0" can only create mirror pods'),
        (pod("node-1", MIRROR), 'node "node-0" can only create pods with spec.nodeName set to itself'),
        (pod(annotations=MIRROR), 'node "node-0" can only create pods with an owner reference set to itself'),
        (pod(annotations=MIRROR, owners=[{**owner, "controller": False}]), "can only create pods with a controller owner reference set to itself"),
        (pod(annotations=MIRROR, owners=[{**owner, "uid": "x"}]), f"node node-0 UID mismatch: expected x got {uid}"),
        (pod(annotations=MIRROR, owners=[owner], volumes=[{"name": "s", "secret": {"secretName": "s"}}]), "mirror pod may not reference secrets"),
    ):  # fmt: skip
        assert message in refusal(rest, "POST", f"{core}/pods", body)


def test_mirror_pods_of_a_node(rest, core):
    """On a node without a kubelet, because a kubelet removes mirror pods that it doesn't know."""
    node = rest.create("/api/v1/nodes", {"metadata": {"name": "silent"}})
    owner = {
        "apiVersion": "v1",
        "kind": "Node",
        "name": "silent",
        "uid": node["metadata"]["uid"],
        "controller": True,
    }
    headers = {**AS_NODE, "Impersonate-User": "system:node:silent"}
    rest.create(f"{core}/pods", pod("silent", MIRROR, [owner]), headers=headers)
    rest.delete(f"{core}/pods/static", headers=headers)
    rest.delete("/api/v1/nodes/silent")


@pytest.mark.parametrize("node", ["node-0", "node-1"])
def test_a_node_gets_tokens_only_for_its_own_pods(rest, core, node):
    made = rest.create(f"{core}/pods", {**pod(node), "metadata": {"name": "web"}})
    rest.until(f"{core}/pods/web", lambda found: found["status"].get("phase") == "Running")
    path = f"{core}/serviceaccounts/default/token"
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": made["metadata"]["uid"]}
    if node == "node-1":
        no_relation = "no relationship found between node 'node-0' and this object"
        assert no_relation in refusal(rest, "POST", path, {"spec": {"boundObjectRef": bound}})
        return
    rest.create(path, {"spec": {"boundObjectRef": bound}}, headers=AS_NODE)
    assert "node requested token not bound to a pod" in refusal(rest, "POST", path, {})
    other = {"spec": {"boundObjectRef": bound, "audiences": ["vault"]}}
    assert 'audience "vault" not found in pod spec volume' in refusal(rest, "POST", path, other)
