"""Timers follow the loop's clock, and deadlines the wall clock. On uvloop, a timer can fire before its deadline."""

import pytest

from kube import Cluster
from kube.simulation import LoopClock
from tests.cluster.harness import on_virtual_time
from tests.cri.programs.workloads import build_deployment, build_pod

EPOCH = 1_800_000_000


class LaggingWallClock(LoopClock):
    """Every timer fires early by a thousandth of its length."""

    def now(self):
        return EPOCH + (super().now() - EPOCH) * 0.999


def workload(kind, **spec):
    manifest = build_deployment(2) | {"kind": kind}
    manifest["spec"] |= spec
    if kind == "DaemonSet":
        del manifest["spec"]["replicas"]
    return manifest


def job(command, **spec):
    template = {"spec": build_pod(spec={"restartPolicy": "Never"}, command=command)["spec"]}
    spec = {"template": template, **spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "web"}, "spec": spec}


STUCK = workload("Deployment", progressDeadlineSeconds=20)
STUCK["spec"]["template"]["spec"]["nodeSelector"] = {"absent": "true"}
CRON_JOB = job(["true"]) | {"kind": "CronJob"}
CRON_JOB["spec"] = {"schedule": "* * * * *", "jobTemplate": {"spec": CRON_JOB["spec"]}}
CASES = {
    **{
        kind: (workload(kind, minReadySeconds=20), None)
        for kind in ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")
    },
    "progress deadline": (STUCK, "Progressing=False"),
    "deadline of a Job": (job(["sleep", "600"], activeDeadlineSeconds=20), "Failed"),
    "back-off of a Job": (job(["false"], backoffLimit=2), "Failed"),
    "TTL": (job(["true"], ttlSecondsAfterFinished=20), "delete"),
    "schedule": (CRON_JOB, lambda obj: obj.status.last_schedule_time),
    "deadline of a pod": (build_pod(spec={"activeDeadlineSeconds": 20}), "Failed"),
    "probe": (build_pod(readinessProbe={"exec": {"command": ["true"]}, "initialDelaySeconds": 20}), "Ready"),
    "restarts": (
        build_pod(command=["false"]),
        lambda pod: any(each.restart_count > 2 for each in pod.status.container_statuses),
    ),
}


@pytest.mark.parametrize(("manifest", "condition"), CASES.values(), ids=CASES)
@on_virtual_time
async def test_a_deadline_is_met_although_its_timer_fires_early(manifest, condition):
    async with Cluster(clock=LaggingWallClock(EPOCH), nodes=2) as cluster:
        (obj,) = await cluster.client.apply(manifest)
        await cluster.client.wait_for(obj, predicate=condition, timeout=75)


@on_virtual_time
async def test_the_last_line_is_logged_although_the_exit_fires_early():
    pod = build_pod(spec={"restartPolicy": "Never"}, command=["sh", "-c", "echo one; sleep 9; echo two"])
    async with Cluster(clock=LaggingWallClock(EPOCH), manifests=pod) as cluster:
        await cluster.client.wait_for(pod, "Succeeded")
        assert await cluster.client.logs("web") == "one\ntwo\n"
