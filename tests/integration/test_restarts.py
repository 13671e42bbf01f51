"""What a cluster with a data directory finds when it starts again. ``SEEDS=20`` tries more random histories."""

import os
import random
import subprocess
import sys

import pytest

from kube import ApiError, Cluster, KubeletConfig
from kube.api.types.core_v1 import Taint
from kube.kubelet.pods.worker import PodWorker
from tests.integration import restarted_app

pytestmark = pytest.mark.long

POD = "{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {restartPolicy: %s, containers: [{name: c, image: i}]}}"
SECRET = "{apiVersion: v1, kind: Secret, metadata: {name: %s}}"


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", "1"))))
def test_every_start_succeeds_and_reports_no_earlier_status(seed, tmp_path):
    endings = ["kill", "kill", "stop", "kill during the start", "invalid manifest"]
    random.Random(seed).shuffle(endings)
    for number, ending in enumerate([*endings, "stop"]):
        command = [sys.executable, restarted_app.__file__, tmp_path, f"{seed}-{number}", ending]
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        assert done.returncode == (restarted_app.KILLED if "kill" in ending else 0), done.stderr
        assert "could not be updated" not in done.stderr


async def test_a_program_may_add_the_same_nodes_at_each_start(tmp_path):
    taints = (Taint(key="gpu", effect="NoSchedule"),)
    for nodes, cpus in ((1, 2), (2, 2), (2, 4)):
        async with Cluster(data_dir=tmp_path, nodes=nodes) as cluster:
            assert ("gpu" in cluster.nodes) == (nodes > 1)
            await cluster.add_node("plain")
            await cluster.add_node(KubeletConfig(node_name="gpu", capacity={"cpu": cpus}, taints=taints))
            assert (await cluster.client.get("node/gpu")).status.capacity["cpu"] == str(cpus)
            assert len({each.config.node_ip for each in cluster.nodes.values()}) == nodes + 2
            with pytest.raises(ValueError, match="running already"):
                await cluster.add_node("plain")


async def test_a_lost_container_restarts_once_or_fails_by_its_policy(tmp_path):
    manifests = [POD % ("always", "Always"), POD % ("never", "Never")]
    async with Cluster(data_dir=tmp_path, manifests=manifests) as cluster:
        await cluster.client.wait_for("pod/always", "Running")
        await cluster.client.wait_for("pod/never", "Running")
    async with Cluster(data_dir=tmp_path) as cluster:
        (status,) = (await cluster.client.wait_for("pod/always", "Running")).status.container_statuses
        assert (status.restart_count, status.last_state.terminated.exit_code) == (1, 137)
        await cluster.client.wait_for("pod/never", "Failed")


async def test_a_restart_with_fewer_nodes_keeps_their_finished_pods(tmp_path):
    job = """{apiVersion: batch/v1, kind: Job, metadata: {name: once}, spec: {template: {spec: {
      nodeName: node-1, restartPolicy: Never, containers: [{name: c, image: once}]}}}}"""

    async def finish(_):
        return 0

    settings = {"data_dir": tmp_path, "programs": {"once": finish}, "manifests": job}
    async with Cluster(nodes=2, **settings) as cluster:
        await cluster.client.wait_for("job/once", "Complete")
    async with Cluster(nodes=1, **settings) as cluster:
        (pod,) = await cluster.client.list("pods")
        assert (pod.status.phase, pod.metadata.deletion_timestamp) == ("Succeeded", None)


async def test_a_new_pod_does_not_wait_for_all_restarted_pods(tmp_path, monkeypatch):
    """The new pod is stored before the restart, and is the last that its kubelet lists. So the order in which
    containers start does not depend on the speed of the disk.
    """
    async with Cluster(data_dir=tmp_path, nodes=20) as cluster:
        workload = restarted_app.build_workload("Deployment")
        workload["spec"]["replicas"] = 2000
        del workload["spec"]["template"]["spec"]["containers"][0]["readinessProbe"]
        await cluster.client.apply(workload)
        await cluster.client.wait_for("deployment/w", timeout=300)
        await cluster.kill_node("node-19")
        await cluster.client.apply(POD % ("z", "Always, nodeName: node-19"))
    synced = []
    sync = PodWorker._sync_pod
    monkeypatch.setattr(PodWorker, "_sync_pod", lambda it: synced.append(it.pod.metadata.name) or sync(it))
    async with Cluster(data_dir=tmp_path, nodes=20) as cluster:
        await cluster.client.wait_for("pod/z", timeout=300)
    assert synced.index("z") < 1000


async def test_a_manifest_that_an_absent_webhook_blocks_is_applied_later(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr("kube.cluster.manifests.WEBHOOK_WAIT_SECONDS", 0.01)
    webhook = """{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration,
      metadata: {name: absent}, webhooks: [{name: a.example.com, admissionReviewVersions: [v1], sideEffects: None,
      clientConfig: {service: {namespace: default, name: absent}},
      rules: [{apiGroups: [""], apiVersions: [v1], resources: [secrets], operations: ["*"]}]}]}"""
    async with Cluster(data_dir=tmp_path, manifests=SECRET % "old") as cluster:
        await cluster.client.apply(webhook)
    async with Cluster(data_dir=tmp_path, manifests=[SECRET % "new", POD % ("other", "Always")]) as cluster:
        assert "not applied yet" in caplog.text
        await cluster.client.get("pod/other")
        await cluster.client.delete("validatingwebhookconfiguration/absent")
        await cluster.client.wait_for("secret/new", lambda _: True)


async def test_a_rollback_keeps_the_objects_that_the_failed_start_did_not_write(tmp_path):
    good = [SECRET % name for name in ("rejected", "not-reached", "left-out")]
    bad = [SECRET % "rejected, labels: {a: in valid}", SECRET % "not-reached, labels: {a: b}"]
    async with Cluster(data_dir=tmp_path, manifests=good) as cluster:
        await cluster.client.delete_collection("secrets", namespace="default")
    with pytest.raises(ApiError):
        await Cluster(data_dir=tmp_path, manifests=bad).start()
    async with Cluster(data_dir=tmp_path, manifests=good) as cluster:
        assert not (await cluster.client.list("secrets", namespace="default")).items


async def test_the_previous_kubernetes_version_starts_after_a_failed_upgrade(tmp_path):
    async with Cluster(data_dir=tmp_path, kubernetes_version="1.34"):
        pass
    with pytest.raises(ApiError):
        await Cluster(data_dir=tmp_path, kubernetes_version="1.35", manifests=SECRET % "In_valid").start()
    async with Cluster(data_dir=tmp_path, kubernetes_version="1.34") as cluster:
        assert cluster.kubernetes_version == "1.34"
