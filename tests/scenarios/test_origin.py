"""Scenarios with the user's own cluster and manifests: dumps, snapshots, custom resources and copies."""

import gzip
import re
from pathlib import Path
from typing import Any

import pytest

from kube import Cluster
from kube.api.resources import build_builtin_resource_table
from kube.apimachinery import serializer
from kube.apimachinery.config_files import ConfigFileError
from kube.client import manifest
from kube.cri.simulated.probes import SimulatedProbes
from kube.scenarios.inputs.references import COPY_LABEL, rename_objects
from kube.scenarios.reporting import verdict
from kube.simulation import LoopClock, loop
from tests.scenarios.objects import DUMP, EXAMPLES, budget, of, play, workload


def crd(kind: str, group: str = "example.com", scope: str = "Namespaced", **schema: Any) -> dict[str, Any]:
    plural = f"{kind.lower()}s"
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True, **schema}
    version = {"name": "v1alpha1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": scope,
            "names": {"plural": plural, "kind": kind},
            "versions": [version],
        },
    }


MONITOR = {"apiVersion": "example.com/v1alpha1", "kind": "Monitor", "metadata": {"name": "web"}, "spec": 1}


def test_a_dump_that_is_left_alone_stays_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its probes rest, because they would take most of the time."""
    (tmp_path / "dump.gz").write_bytes(gzip.compress(DUMP.read_bytes()))
    passes, probe = [], SimulatedProbes.probe
    monkeypatch.setattr(SimulatedProbes, "probe", lambda *arguments: passes.append(1) or probe(*arguments))
    result = play(tmp_path, origin="dump.gz", duration="20m")
    assert verdict.describe_problems(result) == []
    assert {each.name: each.ready for each in result.availability} == {
        "deployment/api": 3,
        "deployment/shop": 6,
        "statefulset/db": 1,
        "daemonset/agent": 6,
    }
    assert result.workloads[0].created == 0
    assert result.notes == ("Left out, because their workloads have no load: horizontalpodautoscaler/shop",)
    assert len(passes) < 50


def test_a_failure_finds_the_zones_of_a_dump_and_load_starts_its_autoscaler(tmp_path: Path) -> None:
    result = play(
        tmp_path,
        origin=DUMP,
        failures=[{"zone": "c", "at": "150s"}],
        load=[{"workload": "deployment/shop", "cpu": 4}],
        nodes=[{"name": "old", "count": 0, "adopt": {"kubernetes.io/os": "linux"}, "price": 10}],
    )
    assert of(result, "statefulset/db").downtime == 30
    assert of(result, "deployment/shop").desired == 10
    assert (result.cost, result.notes) == (3, ())


@pytest.mark.long
def test_the_report_says_what_is_left_out(tmp_path: Path) -> None:
    webhook = {
        "name": "policy.example.com",
        "clientConfig": {"service": {"namespace": "default", "name": "policy"}},
        "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["*"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    result = play(
        tmp_path,
        {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingWebhookConfiguration",
            "webhooks": [webhook],
        },
        workload("train", schedulerName="volcano"),
        workload("fine", cpu="1m"),
        MONITOR,
        origin=EXAMPLES / "cluster-dump.yaml",
        duration="10s",
    )
    notes = "\n".join(result.notes)
    for words in (
        "operator runs.*Cart",
        "volcano.*deployment/train",
        "no CRD.*Monitor",
        "gp3",
        "webhookconfiguration/app",
    ):
        assert re.search(words, notes), words
    assert "Switched off" not in notes
    assert of(result, "deployment/fine").ready == 1


def test_a_scenario_starts_from_a_snapshot(tmp_path: Path) -> None:
    async def main() -> None:
        async with Cluster(nodes=2, clock=LoopClock(1_900_000_000)) as cluster:
            await cluster.client.apply([crd("Monitor"), workload("web", 2)])
            await cluster.client.wait_for("deployment", "web", lambda web: web.status.ready_replicas == 2)
            (await cluster.snapshot()).save(tmp_path / "saved")

    loop.run(main())
    result = play(
        tmp_path,
        MONITOR,
        origin="saved",
        steps=[{"at": 10, "drain": "node-0"}, {"at": 20, "delete": "monitor/web"}],
    )
    assert [each.completed for each in result.steps] == [True, True]
    assert (of(result, "deployment/web").initial, of(result, "deployment/web").lowest) == (2, 0.5)


def test_custom_resources_are_checked_before_the_run(tmp_path: Path) -> None:
    with pytest.raises(
        ConfigFileError, match=r"workloads\[0\].manifest: .*spec in body must be of type string"
    ):
        play(tmp_path, MONITOR, crd("Monitor", properties={"spec": {"type": "string"}}))


def test_stages_drive_the_pods_of_kwok_nodes(tmp_path: Path) -> None:
    stage = {
        "apiVersion": "kwok.x-k8s.io/v1alpha1",
        "kind": "Stage",
        "spec": {
            "resourceRef": {"apiGroup": "v1", "kind": "Pod"},
            "selector": {
                "matchExpressions": [{"key": ".status.phase", "operator": "In", "values": ["Pending"]}]
            },
            "delay": {"durationMilliseconds": 5000},
            "next": {"statusTemplate": "phase: Failed"},
        },
    }
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "fake", "annotations": {"kwok.x-k8s.io/node": "fake"}},
    }
    pod = {"spec": {"nodeName": "fake", "containers": [{"name": "main", "image": "web"}]}}
    workloads = [
        {"name": "kwok", "manifest": [stage, crd("Stage", "kwok.x-k8s.io", "Cluster"), node]},
        {"name": "task", "arrivals": {"burst": 2, "from": "10s"}, "manifest": pod},
    ]
    result = play(tmp_path, workloads=workloads, duration="30s")
    assert (result.workloads[0].failed, result.notes) == (2, ())


APPLICATION = """
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: app}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: app, namespace: app}, data: {namespace: app}}
- {apiVersion: v1, kind: Secret, metadata: {name: app, namespace: app}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: app, namespace: app}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: app, namespace: app}}
- {apiVersion: v1, kind: Service, metadata: {name: app, namespace: app}, spec: {selector: {app: app}}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: app, namespace: app}
  spec:
    serviceName: app
    selector: {matchLabels: {app: app}}
    template:
      metadata: {labels: {app: app}}
      spec:
        serviceAccountName: app
        priorityClassName: app
        imagePullSecrets: [{name: app}]
        volumes:
        - {name: app, persistentVolumeClaim: {claimName: app}}
        - {name: b, projected: {sources: [{secret: {name: app}}, {configMap: {name: shared}}]}}
        containers: [{name: app, image: app, envFrom: [{configMapRef: {name: app}}]}]
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: app, namespace: app}
  spec: {maxReplicas: 2, scaleTargetRef: {kind: StatefulSet, name: app}}
"""


def test_a_copy_renames_references_to_its_own_objects_and_nothing_else() -> None:
    table = build_builtin_resource_table()
    made = rename_objects(manifest.parse_manifest_objects(APPLICATION, table), 7, table)
    _, settings, _, _, _, service, app, autoscaler = made
    assert {(obj.metadata.name, obj.metadata.namespace) for obj in made[1:]} == {("app-7", "app-7")}
    assert serializer.encode(app.spec).count(b'"app-7"') == 6
    assert autoscaler.spec.scale_target_ref.name == "app-7"
    spec = app.spec.template.spec
    assert {
        spec.priority_class_name,
        spec.volumes[0].name,
        spec.containers[0].name,
        settings.data["namespace"],
    } == {"app"}
    labels = {"app": "app", COPY_LABEL: "7"}
    assert (
        service.spec.selector == app.spec.selector.match_labels == app.spec.template.metadata.labels == labels
    )


def test_each_copy_has_its_own_budget(tmp_path: Path) -> None:
    objects = [workload("web", 2), budget("web", "web", minAvailable=1)]
    workloads = [{"name": "app", "arrivals": {"burst": 2}, "manifest": objects}]
    result = play(tmp_path, workloads=workloads, steps=[{"at": "1m", "drain": "node-0"}])
    assert result.steps[0].completed


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"origin": "absent.yaml"}, "2: from: cannot read "),
        ({"origin": "bad.csv"}, "2: from: "),
        (
            {"steps": [{"at": 1, "scale": "deployment/shpo", "replicas": 1}]},
            "4: steps[0].scale: there is no scalable workload deployment/shpo: did you mean deployment/shop?",
        ),
        (
            {"steps": [{"at": 1, "scale": "daemonset/agent", "replicas": 1}]},
            "no scalable workload daemonset/agent",
        ),
        ({"steps": [{"at": 1, "delete": "pdb/apis"}]}, "did you mean poddisruptionbudget/api?"),
        (
            {"steps": [{"at": 1, "drain": "workr-1"}]},
            "4: steps[0].drain: it matches no node: no node is named workr-1: did you mean worker-1?",
        ),
        ({"steps": [{"at": 1, "remove": {"zone": "d"}}]}, "there is no zone d: the choices are a, b, c"),
        (
            {"steps": [{"at": 1, "drain": {"labels": {"kubernetes.io/os": "linx"}}}]},
            "did you mean kubernetes.io/os=linux?",
        ),
        ({"steps": [{"at": 1, "drain": {"zone": None}}]}, "it needs node, zone or labels"),
        ({"steps": [{"at": 1, "drain": ""}]}, "a step has exactly one of"),
        ({"steps": [{"at": 1, "scale": "deployment/shop"}]}, "scale and replicas are given together"),
        ({"steps": [{"at": "1h", "drain": "*"}]}, "3: steps[0].at: the simulation has ended"),
        ({"steps": [{"at": 1, "apply": workload("web", -1)}]}, "steps[0].apply.spec.replicas: "),
        ({"steps": [{"at": 1, "apply": []}]}, "steps[0].apply: it has no objects"),
        ({"failures": [{"at": 1, "zone": "d"}]}, "3: failures[0]: it matches no node"),
        (
            {"expect": [{"workload": "sts/bd", "minReady": 1}]},
            "3: expect[0].workload: there is no workload sts/bd: did you mean statefulset/db?",
        ),
        ({"expect": [{"workload": "deployment/shop"}]}, "it needs one of minReady"),
        ({"expect": [{"minReady": 0.8}]}, "0.8 is not a number of replicas such as 2, or a share"),
        ({"expect": [{"maxCost": 1}]}, "no group of nodes has a price"),
        (
            {"load": [{"workload": "deployment/shop", "cpu": "2Gi"}]},
            "4: load[0].cpu: 2Gi is neither an amount",
        ),
        (
            {"load": [{"workload": "deployment/shop", "cpu": "bad.csv"}]},
            "bad.csv:3: cpu: the value is missing",
        ),
        ({"nodes": [{"name": "worker"}]}, "has a node worker-0 already"),
    ],
)
def test_a_mistake_is_refused_before_the_run(fields: dict[str, Any], message: str, tmp_path: Path) -> None:
    (tmp_path / "bad.csv").write_text("time,cpu\n0,1\n10,\n")
    with pytest.raises(ConfigFileError) as error:
        play(tmp_path, **{"origin": DUMP, **fields})
    assert message in str(error.value)
