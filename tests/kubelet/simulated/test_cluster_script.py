"""Descriptions of simulated nodes: groups of equal ones, and when they fail."""

from itertools import islice, pairwise
from math import inf

import pytest

from kube.apimachinery.config_files import ConfigFileError
from kube.base.chance import SeededRandom
from kube.cluster.config import ClusterConfig
from kube.cri.simulated.distributions import Exponential
from kube.kubelet.simulated.cluster_script import ClusterScript
from kube.kubelet.simulated.node_failures import NodeFailure
from kube.kubelet.simulated.node_groups import NodeGroup

FILE = """
nodes:
- name: web
  count: 3
  capacity: {cpu: 16, memory: 64Gi}
  taints: ["dedicated=gpu:NoSchedule", "spot:NoExecute"]
  zones: [a, b]
- name: big
failures:
- {kind: partition, node: web-*, zone: b, at: 20m, for: 10m}
- {every: exponential(1h), for: 30s..1m}
"""


def test_a_file_and_a_program_describe_the_same(tmp_path):
    (tmp_path / "f.yaml").write_text(FILE)
    found = ClusterScript.read(tmp_path / "f.yaml")
    web = NodeGroup(
        name="web",
        count=3,
        capacity={"cpu": 16, "memory": "64Gi"},
        taints=("dedicated=gpu:NoSchedule", "spot:NoExecute"),
        zones=("a", "b"),
    )
    failures = (
        NodeFailure(kind="partition", node="web-*", zone="b", at=1200, duration="10m"),
        NodeFailure(every=Exponential(3600), duration="30s..1m"),
    )
    assert found == ClusterScript(nodes=(web, NodeGroup(name="big")), failures=failures)


def test_groups_become_nodes():
    group = NodeGroup(name="web", count=3, capacity={"cpu": 16}, taints=("spot:NoExecute",), zones=("a", "b"))
    config = ClusterConfig(simulation=ClusterScript(nodes=(group, NodeGroup())))
    nodes = config.node_configs()
    assert [node.node_name for node in nodes] == ["web-0", "web-1", "web-2", "node-0"]
    assert [node.labels.get("topology.kubernetes.io/zone") for node in nodes] == ["a", "b", "a", None]
    assert len({node.node_ip for node in nodes}) == 4
    assert (nodes[0].capacity, nodes[0].taints[0].effect) == ({"cpu": "16"}, "NoExecute")
    with pytest.raises(ValueError, match="leave out the other argument"):
        ClusterConfig(nodes=2, simulation=config.simulation)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("nodes:\n- count: 0\n", "f:2: nodes[0].count: a group without max must have at least 1 node"),
        ("nodes:\n- capacity: {cpu: many}\n", "f:2: nodes[0].capacity.cpu: many is not an amount such as 16, 500m or 64Gi"),
        ("nodes:\n- capacity: {CPU: 4}\n", "f:2: nodes[0].capacity.CPU: no pod can request CPU: did you mean cpu?"),
        ("nodes:\n- capacity: {gpu: 4}\n", "f:2: nodes[0].capacity.gpu: no pod can request gpu: a device has a name such"),
        ("nodes:\n- annotations: {a b: c}\n", "f:2: nodes[0].annotations: annotation 'a b': name part must"),
        ("nodes:\n- taints: ['a b:NoExecute']\n", "f:2: nodes[0].taints: taint 'a b': name part must"),
        ("pods:\n- labels: [app, web]\n", "f:2: pods[0].labels: expected a mapping of labels"),
        ("nodes:\n- name: Web\n", "f:2: nodes[0].name: a lowercase RFC 1123 subdomain"),
        ("nodes:\n- zones: [a/b]\n", "f:2: nodes[0].zones: label 'topology"),
        ("nodes:\n- taints: [x]\n", "f:2: nodes[0].taints: x is not KEY=VALUE:EFFECT"),
        ("nodes:\n- taints: ['=a:NoExecute']\n", "f:2: nodes[0].taints: =a:NoExecute is not KEY=VALUE:EFFECT"),
        ("nodes:\n- name: a\n- name: a\n", "f:1: nodes: two groups have the name a"),
        ("failures:\n- for: 5m\n", "f:2: failures[0].at: a failure must set"),
        ("failures:\n- at: 5m\n  for: soon\n", "f:3: failures[0].for: soon is not a duration"),
        ("failures:\n- at: 5m\n  kind: fire\n", "f:3: failures[0].kind: "),
        ("failures:\n- {at: 5m, probability: 2}\n", "f:2: failures[0].probability: a probability must be from 0 to 1"),
    ],
)  # fmt: skip
def test_errors_name_file_line_and_field(text, message, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "f").write_text(text)
    with pytest.raises(ConfigFileError) as caught:
        ClusterScript.read("f")
    assert str(caught.value).startswith(message)


def times(number=9, **fields):
    return list(islice(NodeFailure(**fields).times(SeededRandom(1)), number))


def test_failure_times_are_computed():
    assert times(at="20m", duration=600) == [(1200, 1800)]
    assert times(at=5) == [(5, inf)]
    assert times(2, every=60, duration=10) == [(60, 70), (120, 130)]
    assert times(2, at=0, every=5, duration=10) == [(0, 10), (10, 20)]
    assert times(at=5, probability=0) == []
    random = times(50, every=Exponential(3600), duration="30s..1m")
    assert random == times(50, every=Exponential(3600), duration="30s..1m")
    assert all(30 <= end - begin <= 60 for begin, end in random)
    assert all(end <= later for (_, end), (later, _) in pairwise(random))


def test_a_failure_concerns_nodes_by_name_zone_and_labels():
    zone = {"topology.kubernetes.io/zone": "b", "disk": "ssd"}
    assert NodeFailure(at=0, node="web-*", zone="b", labels={"disk": "ssd"}).matches_node("web-1", zone)
    assert not NodeFailure(at=0, node="web-*").matches_node("db-1", zone)
    assert not NodeFailure(at=0, zone="a").matches_node("web-1", zone)
