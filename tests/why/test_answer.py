"""Questions to a whole cluster."""

import pytest
from msgspec.structs import replace

from kube import Cluster
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.batch_v1 import Job, JobSpec
from kube.api.types.core_v1 import (
    Container,
    Event,
    Namespace,
    ObjectReference,
    PersistentVolumeClaimVolumeSource,
    Pod,
    PodResourceClaim,
    PodSchedulingGate,
    PodSchedulingGroup,
    PodSpec,
    PodTemplateSpec,
    ResourceQuota,
    ResourceQuotaSpec,
    ResourceRequirements,
    Volume,
)
from kube.api.types.scheduling_v1 import PriorityClass
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta, OwnerReference
from kube.apimachinery.quantity import Quantity
from kube.client.typed import TypedClient
from kube.why.answer import why
from kube.why.decision import PRESET_NODE_NAME_MESSAGE
from kube.why.text import format_answer

LABELS = {"app": "web"}
JOB = PodTemplateSpec(
    spec=PodSpec(restart_policy="Never", containers=(Container(name="app", image="app:1"),))
)
FIT = "NodeResourcesFit"
SCHEDULER = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
CLAIM = PersistentVolumeClaimVolumeSource(claim_name="data")
VOLUME = """
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /data}
  claimRef: {namespace: default, name: data}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  storageClassName: ""
  volumeName: disk
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
"""
NEW_CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""


def spec(cpu="100m", **fields):
    resources = ResourceRequirements(requests={"cpu": Quantity(cpu)})
    return PodSpec(containers=(Container(name="app", image="app:1", resources=resources),), **fields)


def pod(name, cpu="100m", **fields):
    return Pod(metadata=ObjectMeta(name=name), spec=spec(cpu, **fields))


async def test_decisions_are_explained_by_the_state_in_which_they_were_made():
    """Each pod changes the scores of the next one. So the present state would explain few of the decisions."""
    async with Cluster(nodes=4, seed=5) as cluster:
        client = cluster.client
        names = [f"pod-{i}" for i in range(6)]
        for i, name in enumerate(names):
            await client.create(pod(name, f"{i + 1}"))
            await client.wait_for(Pod, name, "Ready")
        versions = set()
        for name in names:
            decision = (await why(client, name)).pod.decision
            assert decision.node in decision.explanation.best
            assert decision.node == (await client.get(Pod, name)).spec.node_name
            assert not decision.notes
            versions.add(int(decision.resource_version))
        assert len(versions) == len(names)
        await cluster.store.compact(await cluster.store.current_revision())
        decision = (await why(client, names[0])).pod.decision
        assert decision.resource_version == ""
        assert "no longer has the state" in decision.notes[0]
        assert len(decision.explanation.feasible_nodes()) == 4


async def test_pods_without_a_decision_say_why():
    async with Cluster(nodes=2) as cluster:
        client = cluster.client
        await client.create(pod("placed", node_name="node-1"))
        await client.create(pod("gated", scheduling_gates=(PodSchedulingGate(name="a.b/c"),)))
        await client.create(pod("big", "64"))
        await client.wait_for(Pod, "big", lambda each: bool(each.status.conditions))
        assert (await why(client, "pod/placed")).pod.decision.explanation.message == PRESET_NODE_NAME_MESSAGE
        gated, big = (await why(client, "gated")).pod, (await why(client, "big")).pod
        assert (gated.decision, gated.findings[0].reason) == (None, "SchedulingGated")
        assert big.findings[0].text.startswith("0/2 nodes are available: 2 Insufficient cpu.")
        (shortage,) = big.decision.shortages
        assert (shortage.asked, shortage.largest, shortage.is_hopeless) == ("64", "32", True)
        (reason,) = big.decision.explanation.nodes_by_rejection().items()
        assert (reason[0].plugin, reason[1]) == ("NodeResourcesFit", ["node-0", "node-1"])
        with pytest.raises(ApiError, match='pods "nothing" not found'):
            await why(client, "nothing")
        await client.create(replace(pod("there"), metadata=ObjectMeta(name="there", namespace="kube-system")))
        with pytest.raises(ApiError, match="in the namespace default, but there is one in kube-system"):
            await why(client, "there")
        elsewhere = ObjectMeta(name="web", namespace="kube-system")
        template = PodTemplateSpec(metadata=ObjectMeta(labels=LABELS), spec=spec())
        await client.create(
            Deployment(
                metadata=elsewhere,
                spec=DeploymentSpec(selector=LabelSelector(match_labels=LABELS), template=template),
            )
        )
        managed = JobSpec(managed_by="a.b/queue", template=JOB)
        await client.create(Job(metadata=ObjectMeta(name="other"), spec=managed))
        assert (await why(client, "other")).workload.findings[0].advice == "Check that a.b/queue runs."
        with pytest.raises(ApiError, match="not found, but there is a Job of this name"):
            await why(client, "pod/other")
        for asked, says in (
            ("web", "there is a Deployment in kube-system"),
            ("deploy/web", "there is one in kube-system"),
        ):
            with pytest.raises(ApiError, match=says):
                await why(client, asked)
        with pytest.raises(ApiError, match="ConfigMap has no pods of its own"):
            await why(client, "configmap/kube-root-ca.crt")
        with pytest.raises(ApiError, match="neither a name nor KIND/NAME"):
            await why(client, "frobnicator/web")


async def test_plugins_that_few_pods_need_take_part():
    """They join the scheduler with the first pod that needs them, and so do the objects that they read."""
    async with Cluster(nodes=3) as cluster:
        client = cluster.client
        await client.create_from_manifest(VOLUME)
        await client.create(pod("stored", volumes=(Volume(name="data", persistent_volume_claim=CLAIM),)))
        await client.wait_for(Pod, "stored", lambda each: bool(each.spec.node_name))
        decision = (await why(client, "stored")).pod.decision
        (reason,) = decision.explanation.nodes_by_rejection()
        assert (decision.node, reason.plugin) == ("node-1", "VolumeBinding")
        device = PodResourceClaim(name="gpu", resource_claim_name="gpu")
        await client.create(pod("device", resource_claims=(device,)))
        (finding,) = (await why(client, "device")).pod.findings
        assert "does not consider the pod yet: " in finding.text
        assert '"gpu" not found' in finding.text


async def test_a_pod_that_waited_for_its_volume_is_explained_by_the_state_before():
    """Afterwards only one node fits: that of the new volume."""
    async with Cluster(nodes=3) as cluster:
        client = cluster.client
        await client.create_from_manifest(NEW_CLAIM)
        await client.create(pod("stored", volumes=(Volume(name="data", persistent_volume_claim=CLAIM),)))
        await client.wait_for(Pod, "stored", "Ready")
        decision = (await why(client, "stored")).pod.decision
        assert (len(decision.explanation.best), decision.notes) == (3, ())
        await cluster.store.compact(int(decision.resource_version) + 1)
        (note,) = (await why(client, "stored")).pod.decision.notes
        assert note.endswith("so a later one is shown.")


async def test_configured_schedulers_and_preemption_are_explained():
    weight = {"score": {"disabled": [{"name": FIT}], "enabled": [{"name": FIT, "weight": 7}]}}
    configuration = {**SCHEDULER, "profiles": [{"plugins": weight}]}
    async with Cluster(nodes=1, scheduler_config=configuration) as cluster:
        client = cluster.client
        await client.create(PriorityClass(metadata=ObjectMeta(name="urgent"), value=10))
        await client.create(pod("small", "20"))
        await client.wait_for(Pod, "small", "Ready")
        await client.create(pod("large", "30", priority_class_name="urgent"))
        await client.wait_for(Pod, "large", "Ready")
        answer = await why(client, "large", configuration=cluster.scheduler_configuration)
        decision = answer.pod.decision
        assert decision.explanation.weights[FIT] == 7
        assert decision.notes[0].startswith("Pods of lower priority were preempted there")
        (victim,) = (await why(client, "small")).deleted
        assert victim.reason == "Preempted"
        assert "ago: Preempted by pod " in victim.text
        await client.delete(Pod, "large", grace_period_seconds=0)
        (gone,) = (await why(client, "large")).deleted
        assert gone.reason == "Deleted"


async def test_a_deployment_is_answered_through_its_pods():
    async with Cluster() as cluster:
        client = cluster.client
        await client.create(Namespace(metadata=ObjectMeta(name="small")))
        quota = ResourceQuota(
            metadata=ObjectMeta(name="few", namespace="small"),
            spec=ResourceQuotaSpec(hard={"pods": Quantity("1")}),
        )
        await client.create(quota)
        await client.wait_for(
            ResourceQuota, "few", lambda each: "pods" in each.status.used, namespace="small"
        )
        template = PodTemplateSpec(metadata=ObjectMeta(labels=LABELS), spec=spec())
        web = Deployment(
            metadata=ObjectMeta(name="web", namespace="small"),
            spec=DeploymentSpec(replicas=3, selector=LabelSelector(match_labels=LABELS), template=template),
        )
        await client.create(web)
        await client.wait_for(Deployment, "web", "ReplicaFailure", namespace="small")
        await client.wait_for(
            Deployment, "web", lambda each: each.status.ready_replicas == 1, namespace="small"
        )
        answer = await why(client, "web", namespace="small")
        found = answer.workload
        assert (found.kind, found.wanted, [len(group.pods) for group in found.groups]) == (
            "Deployment",
            3,
            [1],
        )
        assert "exceeded quota: few" in found.findings[0].text
        assert answer.pod.name == found.groups[0].pods[0]
        await client.update(replace(web, spec=replace(web.spec, replicas=0)))
        await client.wait_for(Deployment, "web", lambda each: not each.status.replicas, namespace="small")
        (name,) = found.groups[0].pods
        await client.wait_for_deletion(Pod, name, namespace="small")
        answer = await why(client, "deploy/web", namespace="small")
        assert (answer.pod, answer.workload.groups) == (None, ())
        assert answer.workload.findings[0].reason == "ScaledToZero"
        async with client.watch(Event, namespace="small", field_selector="reason=SuccessfulDelete") as events:
            await anext(events)
        (gone,) = (await why(client, name, namespace="small")).deleted
        assert "ago: ReplicaSet web-" in gone.text


def event(kind, uid, name, reason, seconds, message=""):
    """``seconds`` after noon."""
    then = f"2026-01-01T12:00:{seconds:02}Z"
    involved = ObjectReference(kind=kind, name=name, namespace="default", uid=uid)
    meta = ObjectMeta(name=f"{name}.{seconds}", namespace="default")
    return Event(
        metadata=meta,
        involved_object=involved,
        reason=reason,
        message=message,
        first_timestamp=then,
        last_timestamp=then,
    )


async def test_the_garbage_collector_deletes_pods_without_an_owner():
    owner = OwnerReference(api_version="apps/v1", kind="ReplicaSet", name="lost", uid="1")
    async with Cluster(nodes=1) as cluster:
        client = cluster.client
        orphan = pod("orphan", "1")
        made = await client.create(
            replace(orphan, metadata=replace(orphan.metadata, owner_references=(owner,)))
        )
        about = event("Pod", made.metadata.uid, "orphan", "Scheduled", 10)
        version = made.metadata.resource_version
        about = replace(about, involved_object=replace(about.involved_object, resource_version=version))
        await client.create(about)
        await client.wait_for_deletion(Pod, "orphan")
        (gone,) = (await why(client, "orphan")).deleted
    assert (gone.reason, gone.text.partition(": ")[2]) == ("OwnerGone", "ReplicaSet lost.")


async def test_what_happened_to_earlier_objects_of_the_same_names_explains_nothing():
    async with Cluster(nodes=1) as cluster:
        client = cluster.client
        for each in (
            event(
                "StatefulSet",
                "s",
                "db",
                "SuccessfulDelete",
                10,
                "delete Pod db-0 in StatefulSet db successful",
            ),
            event("Pod", "2", "db-0", "Scheduled", 30),
            event("PersistentVolumeClaim", "1", "data", "ProvisioningFailed", 40, "no space left"),
            event("ReplicaSet", "r", "web", "SuccessfulDelete", 10, "Deleted pod: web-old"),
            event("Pod", "3", "web-old", "Killing", 11, "Stopping container app"),
        ):
            await client.create(each)
        (gone,) = (await why(client, "db-0")).deleted
        assert gone.text.startswith("No event says why the pod is deleted")
        (gone,) = (await why(client, "web-old")).deleted  # its other events are older than an hour
        assert "ReplicaSet web: Deleted pod" in gone.text
        await client.create_from_manifest(NEW_CLAIM)
        volume = Volume(name="data", persistent_volume_claim=CLAIM)
        await client.create(pod("db-0", "64", volumes=(volume,)))
        await client.wait_for(Pod, "db-0", lambda each: bool(each.status.conditions))
        findings = (await why(client, "db-0")).pod.findings
        assert not any("no space left" in finding.text for finding in findings)


async def test_kubelets_report_on_static_pods_by_uids_of_their_own():
    async with Cluster(nodes=0, controllers=()) as cluster:
        annotations = {"kubernetes.io/config.mirror": "5ca1ab1e"}
        static = Pod(
            metadata=ObjectMeta(name="etcd-a", annotations=annotations), spec=spec(node_name="elsewhere")
        )
        await cluster.client.create(static)
        await cluster.client.create(event("Pod", "5ca1ab1e", "etcd-a", "FailedMount", 10, "no such folder"))
        (finding,) = (await why(cluster.client, "etcd-a")).pod.findings
        assert finding.text == "The pod can't start: no such folder."


@pytest.mark.parametrize(
    ("succeeded", "active", "wanted", "reasons"),
    [(0, 2, 2, []), (0, 1, 2, ["MissingPods"]), (2, 1, 3, []), (2, 0, 3, ["MissingPods"])],
)
async def test_a_job_wants_only_the_pods_that_it_still_needs(succeeded, active, wanted, reasons):
    async with Cluster(nodes=0, controllers=("serviceaccount",)) as cluster:
        client, template = cluster.client, replace(JOB, metadata=ObjectMeta(labels=LABELS))
        of_job = {
            "manual_selector": True,
            "selector": LabelSelector(match_labels=LABELS),
            "template": template,
        }
        managed = JobSpec(completions=3, parallelism=2, managed_by="kubernetes.io/job-controller", **of_job)
        job = await client.create(Job(metadata=ObjectMeta(name="sums"), spec=managed))
        await client.update_status(replace(job, status=replace(job.status, succeeded=succeeded)))
        for i in range(active):  # those that have succeeded may be gone with their nodes
            await client.create(replace(pod(f"sum-{i}"), metadata=ObjectMeta(name=f"sum-{i}", labels=LABELS)))
        found = (await why(client, "job/sums", decide=False)).workload
        assert (found.wanted, [finding.reason for finding in found.findings]) == (wanted, reasons)
        assert not any("kubernetes.io/job-controller" in finding.text for finding in found.findings)


async def test_a_client_that_does_not_know_pod_groups_explains_their_pods():
    async with Cluster(nodes=1, runtime_config={"scheduling.k8s.io/v1beta1": True}) as cluster:
        group = PodSchedulingGroup(pod_group_name="training")
        await cluster.client.create(Pod(metadata=ObjectMeta(name="web"), spec=spec(scheduling_group=group)))
        answer = await why(TypedClient(cluster.client.transport), "web")
        assert "the pods of a PodGroup get their nodes together" in answer.pod.decision.notes[0]


async def test_a_command_that_the_simulated_pod_did_not_run_is_named():
    containers = (
        Container(name="plain", image="app", command=("sh", "-cx", "exit 0")),
        Container(name="ignored", image="app", command=("sh", "-c", "migrate; exit 4")),
    )
    async with Cluster(nodes=1) as cluster:
        await cluster.client.create(
            Pod(metadata=ObjectMeta(name="task"), spec=PodSpec(containers=containers))
        )
        await cluster.client.wait_for("pod", "task", lambda pod: pod.status.phase == "Running")
        answer = await why(cluster.reader, "pod/task", namespace="default")
    assert answer.pod.commands_not_run == ("ignored",)
    assert "container ignored was not run" in " ".join(format_answer(answer, 200))
