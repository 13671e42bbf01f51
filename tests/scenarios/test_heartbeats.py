"""Nodes that never fail skip their heartbeats and the probes that can't fail, and no result may depend on that."""

import asyncio
import threading
from collections import Counter
from pathlib import Path
from typing import Any

import msgspec
import pytest

from kube import Cluster, KubeletConfig
from kube.api.helpers.nodes import is_node_ready
from kube.apiserver.local import LocalTransport
from kube.cluster.config import default_node_config
from kube.scenarios import run
from kube.simulation import LoopClock, loop

SCENARIO = """\
duration: 12m
nodes:
- {count: 6, capacity: {cpu: 4}, zones: [a, b, c]}
images:
- {image: large, pull-time: 3s..20s}
workloads:
- name: web
  manifest:
    apiVersion: apps/v1
    kind: Deployment
    spec:
      replicas: 8
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          containers:
          - name: web
            image: web
            resources: {requests: {cpu: 1}}
            readinessProbe: {tcpSocket: {port: 80}, initialDelaySeconds: 7, successThreshold: 2}
- name: task
  arrivals: {poisson: 5/min}
  manifest:
    metadata: {annotations: {sim.kube-actors.dev/run-time: 30s..3m}}
    spec:
      restartPolicy: Never
      containers: [{name: task, image: large, resources: {requests: {cpu: 1}}}]
"""
FAILURES = """\
failures:
- {at: 1m, zone: b, for: 7m}
- {kind: heartbeats, node: node-0, at: 2m, for: 20s..90s, every: 3m}
- {kind: partition, node: node-2, at: 3m, for: 2m}
"""
NO_RENEWALS = """\
- name: policy
  manifest:
  - apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    spec:
      matchConstraints:
        resourceRules:
        - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [leases]}
        - {apiGroups: [''], apiVersions: [v1], operations: [UPDATE], resources: [nodes/status]}
      validations: [{expression: "request.userInfo.username != 'system:node:node-3'"}]
  - apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    spec: {policyName: policy, validationActions: [Deny]}
"""


def simulated(path: Path, seed: int, monkeypatch: pytest.MonkeyPatch) -> tuple[Any, Counter[str]]:
    """The result to the microsecond, and the number of updates by resource."""
    updates: Counter[str] = Counter()
    call = LocalTransport.call
    own_thread = threading.current_thread()

    def counted(transport: LocalTransport, request: Any) -> Any:
        if threading.current_thread() is own_thread:  # another test's server may still renew its Leases
            updates[request.resource.plural] += request.verb == "update"
        return call(transport, request)

    with monkeypatch.context() as patch:
        patch.setattr(LocalTransport, "call", counted)
        text = msgspec.json.encode(run.simulate(path, seed=seed))
    return msgspec.json.Decoder(float_hook=lambda number: round(float(number), 6)).decode(text), updates


@pytest.mark.long
@pytest.mark.parametrize("seed", [2, 3])
@pytest.mark.parametrize(
    ("more", "steady"),
    [("", 6), (FAILURES, 2), (NO_RENEWALS, 0)],
    ids=["no failures", "failures", "a policy refuses renewals"],
)
def test_the_result_is_that_with_every_heartbeat(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, more: str, steady: int, seed: int
) -> None:
    """The nodes also pull an image, which the scheduler learns from their next heartbeat."""
    path = tmp_path / "scenario.yaml"
    path.write_text(SCENARIO + more)
    result, few = simulated(path, seed, monkeypatch)
    monkeypatch.setattr(
        run, "virtual_kubelet_configs", lambda loaded: loaded.scenario.node_configs(default_node_config)
    )
    expected, every = simulated(path, seed, monkeypatch)
    assert result == expected
    assert few["nodes"] > 0
    assert any(0 in node["readiness"] for node in result["nodes"]) == bool(more)
    assert every["leases"] - few["leases"] == pytest.approx(steady * 60, abs=steady * 12)


def test_pulling_an_image_again_causes_no_heartbeat(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "scenario.yaml"
    task = "{name: task, arrivals: {burst: 1, every: 15s}, manifest: {spec: {containers: [{name: c, image: job}]}}}"
    path.write_text(f"duration: 3m\nnodes: [{{count: 1}}]\nworkloads: [{task}]")
    assert simulated(path, 1, monkeypatch)[1]["leases"] <= 2


def test_no_annotation_stops_heartbeats_or_the_node_monitor() -> None:
    annotations = {"simulate.kube-actors.dev/steady": "true", "kwok.x-k8s.io/node": "fake"}
    nodes = [KubeletConfig(node_name=name, annotations=annotations) for name in ("alive", "dead")]

    async def main() -> dict[str, bool]:
        async with Cluster(nodes=nodes, clock=LoopClock(1_800_000_000)) as cluster:
            await cluster.kill_node("dead")
            await asyncio.sleep(120)
            return {node.metadata.name: is_node_ready(node) for node in await cluster.client.list("nodes")}

    assert loop.run(main()) == {"alive": True, "dead": False}
