"""The reasons that follow from a pod and from the objects around it."""

import json

import pytest

from kube.api.types.core_v1 import Event, Node, PersistentVolumeClaim, Pod
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.apimachinery import serializer
from kube.apimachinery.time import to_seconds
from kube.why.evidence import PodEvidence
from kube.why.findings import collect_findings

NOW = to_seconds("2026-01-01T00:10:00Z")
THEN = "2026-01-01T00:05:00Z"


def made(kind, document):
    return serializer.decode(kind, json.dumps(document).encode())


def pod(*, spec=None, container=None, meta=None, **status):
    """A pod on node-0 with one container, whose status is running unless ``status`` says otherwise."""
    return made(
        Pod,
        {
            "metadata": {
                "name": "web",
                "namespace": "default",
                "uid": "1",
                "creationTimestamp": THEN,
                **(meta or {}),
            },
            "spec": {
                "nodeName": "node-0",
                "containers": [{"name": "app", "image": "app:1", **(container or {})}],
            }
            | (spec or {}),
            "status": {"phase": "Running", **status},
        },
    )


def state(*, name="app", last=None, restarts=0, ready=False, **now):
    return {
        "name": name,
        "ready": ready,
        "restartCount": restarts,
        "state": now or {"running": {"startedAt": THEN}},
        "lastState": {"terminated": last} if last else {},
    }


def event(reason, message, *, about="web", container=""):
    path = f"spec.containers{{{container}}}" if container else ""
    involved = {"name": about, "fieldPath": path}
    return made(
        Event, {"reason": reason, "message": message, "involvedObject": involved, "lastTimestamp": THEN}
    )


def waiting(reason, message=""):
    return {"waiting": {"reason": reason, "message": message}}


ENDED = {"exitCode": 1, "reason": "Error", "finishedAt": THEN}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}
UNBOUND = {"nodeName": ""}
TERM = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["node-7"]}]}
REQUIRED = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [TERM]}}
ONE_NODE = {"affinity": {"nodeAffinity": REQUIRED}}
SELECTED = {
    "metadata": {"annotations": {"volume.kubernetes.io/selected-node": "node-7"}},
    "status": {"phase": "Pending"},
}


def unscheduled(reason, message):
    return {"conditions": [{"type": "PodScheduled", "status": "False", "reason": reason, "message": message}]}


ROWS = [
    pytest.param(
        {"pod": pod(spec=UNBOUND | {"schedulingGates": [{"name": "a.b/c"}]}, phase="Pending")},
        "SchedulingGated: The pod waits until its scheduling gates are removed: a.b/c.",
        "The program that set a gate removes it",
        id="gates",
    ),
    pytest.param(
        {"pod": pod(spec=UNBOUND | {"schedulerName": "volcano"}, phase="Pending")},
        "NotScheduled: No scheduler has looked at the pod for 5m. It asks for the scheduler volcano.",
        "Start the scheduler volcano",
        id="no scheduler",
    ),
    pytest.param(
        {"pod": pod(spec=UNBOUND | ONE_NODE, **unscheduled("Unschedulable", "0/9 nodes are available"))},
        "OneNode: The pod is for node-7 only",
        "",
        id="pod of a daemon set",
    ),
    pytest.param(
        {
            "pod": pod(spec=UNBOUND, **unscheduled("Unschedulable", "0/1 nodes are available")),
            "claims": {"data": made(PersistentVolumeClaim, {"status": {"phase": "Pending"}})},
            "events": (event("ProvisioningFailed", 'storageclass "fast" not found', about="data"),),
        },
        'ClaimPending: Its PersistentVolumeClaim data has no volume: storageclass "fast" not found',
        "",
        id="claim without a volume",
    ),
    pytest.param(
        {"pod": pod(spec=UNBOUND, phase="Pending", nominatedNodeName="node-7")},
        "Nominated: The scheduler has chosen node-7, and waits until the pod's volumes",
        "",
        id="chosen",
    ),
    pytest.param(
        {
            "pod": pod(
                spec=UNBOUND,
                nominatedNodeName="node-7",
                **unscheduled("Unschedulable", "0/1 nodes are available"),
            ),
            "claims": {"data": made(PersistentVolumeClaim, SELECTED)},
            "events": (event("ExternalProvisioning", "Waiting for a volume", about="data"),),
        },
        "ClaimPending: Its PersistentVolumeClaim data has no volume: Waiting for a volume",
        "",
        id="volume on the chosen node",
    ),
    pytest.param(
        {
            "pod": pod(
                spec={"initContainers": [{"name": "certs", "image": "app:1"}]},
                phase="Pending",
                initContainerStatuses=[state(name="certs", **waiting("PodInitializing"))],
                containerStatuses=[state(**waiting("PodInitializing"))],
            ),
            "events": (event("FailedMount", 'SetUp failed for volume "certs" : secret "certs" not found'),),
        },
        "FailedMount: The pod can't start: SetUp failed",
        "Create the Secret certs.",
        id="volume of a pod with init containers",
    ),
    pytest.param(
        {
            "pod": pod(
                containerStatuses=[state(**waiting("CreateContainerConfigError", 'secret "key" not found'))]
            )
        },
        'CreateContainerConfigError: The container app can\'t start: secret "key" not found.',
        "Create the Secret key.",
        id="missing secret",
    ),
    pytest.param(
        {
            "pod": pod(
                containerStatuses=[
                    state(**waiting("CreateContainerConfigError", "a is unknown: did you mean b?"))
                ]
            )
        },
        "CreateContainerConfigError: The container app can't start: a is unknown: did you mean b?",
        "",
        id="a message that is a question",
    ),
    pytest.param(
        {
            "pod": pod(containerStatuses=[state(**waiting("ContainerCreating"))]),
            "events": (
                event(
                    "FailedMount", 'MountVolume.SetUp failed for volume "c" : configmap "settings" not found'
                ),
            ),
        },
        "FailedMount: The pod can't start: MountVolume.SetUp failed",
        "Create the ConfigMap settings.",
        id="missing volume source",
    ),
    pytest.param(
        {
            "pod": pod(containerStatuses=[state(**waiting("ContainerCreating"))]),
            "events": (
                event("FailedMount", 'configmap "settings" not found'),
                event("Pulling", 'Pulling image "app:1"'),
            ),
        },
        'ContainerCreating: The container app is being created. Pulling image "app:1".',
        "",
        id="volume source that has come",
    ),
    pytest.param(
        {
            "pod": pod(containerStatuses=[state(**waiting("CrashLoopBackOff"), last=ENDED, restarts=4)]),
            "logs": {"app": ("cannot connect",)},
        },
        "CrashLoopBackOff: The container app has restarted 4 times and exits each time. Last time, it ended with exit code 1.",
        "",
        id="crash loop",
    ),
    pytest.param(
        {
            "pod": pod(
                container={"resources": {"limits": {"memory": "64Mi"}}},
                containerStatuses=[
                    state(last=ENDED | {"exitCode": 137, "reason": "OOMKilled"}, restarts=1, ready=True)
                ],
            )
        },
        "Restarted: The container app has restarted once, the last time 5m ago: it was killed because it used more than "
        "its memory limit of 64Mi (OOMKilled).",
        "Raise resources.limits.memory",
        id="out of memory",
    ),
    pytest.param(
        {
            "pod": pod(containerStatuses=[state(last=ENDED | {"exitCode": 137}, restarts=1, ready=True)]),
            "events": (
                event("Unhealthy", "Liveness probe failed: HTTP 500", container="app"),
                event("Killing", "Container app failed liveness probe, will be restarted", container="app"),
            ),
        },
        "Restarted: The container app has restarted once, the last time 5m ago: the kubelet stopped it because its "
        "liveness probe failed: Liveness probe failed: HTTP 500.",
        "",
        id="liveness probe",
    ),
    pytest.param(
        {
            "pod": pod(
                container={"readinessProbe": {"httpGet": {"port": 80, "path": "/ready"}}},
                containerStatuses=[state()],
            ),
            "events": (event("Unhealthy", "Readiness probe failed: 503", container="app"),),
        },
        "Unhealthy: The container app runs, but its readiness probe (httpGet :80/ready) fails: Readiness probe failed: 503",
        "",
        id="readiness probe",
    ),
    pytest.param(
        {
            "pod": pod(
                spec={"readinessGates": [{"conditionType": "a.b/c"}]}, containerStatuses=[state(ready=True)]
            )
        },
        "ReadinessGatesNotReady: Its readiness gate waits for the condition a.b/c",
        "",
        id="readiness gate",
    ),
    pytest.param(
        {
            "pod": pod(containerStatuses=[state()]),
            "node": made(
                Node,
                {
                    "status": {
                        "conditions": [{"type": "Ready", "status": "Unknown", "message": "No heartbeat."}]
                    }
                },
            ),
        },
        "NodeNotReady: Its node node-0 is not ready: No heartbeat.",
        "kubectl delete node node-0",
        id="lost node",
    ),
    pytest.param(
        {"pod": pod(phase="Failed", containerStatuses=[state(terminated=ENDED | {"exitCode": 127})])},
        "Error: The container app failed: it ended with exit code 127, which means that the command was not found.",
        "Correct the command",
        id="no such command",
    ),
    pytest.param(
        {
            "pod": pod(
                phase="Failed",
                reason="Evicted",
                message="The node was low on resource: memory.",
                containerStatuses=[state(terminated=ENDED | {"exitCode": 137})],
            )
        },
        "Evicted: The node was low on resource: memory.",
        "",
        id="eviction",
    ),
    pytest.param(
        {
            "pod": pod(
                meta={"deletionTimestamp": "2026-01-01T00:10:20Z"},
                conditions=[
                    {
                        "type": "DisruptionTarget",
                        "status": "True",
                        "reason": "PreemptionByScheduler",
                        "message": "default-scheduler: preempting to accommodate a higher priority pod",
                    }
                ],
            )
        },
        "PreemptionByScheduler: The pod was disrupted: default-scheduler: preempting to accommodate a higher priority",
        "",
        id="preemption",
    ),
    pytest.param(
        {"pod": pod(phase="Succeeded", meta={"deletionTimestamp": THEN, "finalizers": ["a.b/c"]})},
        "Finalizers: The pod is deleted when its finalizers are removed: a.b/c.",
        "Check that it runs.",
        id="finalizer",
    ),
]


@pytest.mark.parametrize(("evidence", "text", "advice"), ROWS)
def test_the_cause_comes_first(evidence, text, advice):
    first = collect_findings(PodEvidence(now=NOW, **evidence))[0]
    assert f"{first.reason}: {first.text}".startswith(text)
    assert advice in first.advice
    assert bool(advice) == bool(first.advice)
    assert first.lines == tuple(evidence.get("logs", {}).get("app", ()))


@pytest.mark.parametrize("reason", ["ErrImagePull", "ImagePullBackOff"])
@pytest.mark.parametrize(
    ("policy", "present", "is_cause", "is_advised"),
    [
        ("Always", "app:latest", True, True),
        ("Always", "app:1", False, True),
        ("IfNotPresent", "app:1", False, False),
    ],
)
def test_a_failed_pull_of_an_image_that_the_node_has_names_the_policy(
    reason, policy, present, is_cause, is_advised
):
    failing = pod(
        container={"image": "app", "imagePullPolicy": policy},
        containerStatuses=[state(**waiting(reason, "pull access denied"))],
    )
    node = made(Node, {"status": READY | {"images": [{"names": [f"docker.io/library/{present}"]}]}})
    (finding,) = collect_findings(PodEvidence(pod=failing, node=node, now=NOW))
    assert ("The node has the image, but imagePullPolicy: Always" in finding.text) == is_cause
    assert ("imagePullPolicy: IfNotPresent" in finding.advice) == is_advised


def test_a_healthy_pod_has_no_findings():
    assert (
        collect_findings(PodEvidence(pod=pod(containerStatuses=[state(ready=True)], **READY), now=NOW)) == ()
    )
    assert collect_findings(PodEvidence(pod=pod(phase="Succeeded"), now=NOW)) == ()


def test_an_eviction_explains_how_the_containers_ended():
    evicted = pod(
        phase="Failed", reason="Evicted", message="low", containerStatuses=[state(terminated=ENDED)]
    )
    assert [each.reason for each in collect_findings(PodEvidence(pod=evicted, now=NOW))] == ["Evicted"]


def test_causes_of_other_runs_and_claims_that_wait_for_the_pod_are_no_causes():
    later = ENDED | {"startedAt": "2026-01-01T00:06:00Z", "finishedAt": "2026-01-01T00:07:00Z"}
    killed = event("Killing", "Container app failed liveness probe, will be restarted", container="app")
    again = pod(containerStatuses=[state(last=later, restarts=2, ready=True)], **READY)
    (restart,) = collect_findings(PodEvidence(pod=again, now=NOW, events=(killed,)))
    assert restart.text.endswith("3m ago: it ended with exit code 1.")
    stopped = pod(containerStatuses=[state(last=later | {"exitCode": 143}, restarts=9, ready=True)], **READY)
    (restart,) = collect_findings(PodEvidence(pod=stopped, now=NOW, events=(killed,)))
    assert restart.text.endswith("143 (SIGTERM), probably because its liveness probe failed again.")
    waits = pod(spec=UNBOUND, **unscheduled("Unschedulable", "0/1 nodes are available"))
    claims = {"data": made(PersistentVolumeClaim, {"status": {"phase": "Pending"}})}
    normal = event("WaitForFirstConsumer", "waiting for first consumer", about="data")
    (only,) = collect_findings(PodEvidence(pod=waits, now=NOW, claims=claims, events=(normal,)))
    assert only.reason == "Unschedulable"


@pytest.mark.parametrize(
    ("end", "happened", "expected"),
    [
        (
            {"exitCode": 0, "startedAt": "2026-01-01T00:06:00Z"},
            ("Killing", "Container app failed liveness probe"),
            "exit code 0, probably because its liveness probe failed again.",
        ),
        (ENDED, ("ServiceCreatedLater", "So it restarts."), "its node stopped it: So it restarts."),
        (ENDED, ("ServiceCreatedLater", "Create the pod again."), "exit code 1."),
        (
            ENDED | {"startedAt": "2026-01-01T00:06:00Z"},
            ("ServiceCreatedLater", "So it restarts."),
            "exit code 1.",
        ),
        (ENDED, ("PortInUse", "The container is ready anyway."), "exit code 1."),
    ],
)
def test_a_restart_is_explained_only_by_an_event_that_can_have_caused_it(end, happened, expected):
    restarted = pod(containerStatuses=[state(last=end, restarts=2, ready=True)], **READY)
    events = (event(*happened, container="app"),)
    (finding,) = collect_findings(PodEvidence(pod=restarted, now=NOW, events=events))
    assert finding.text.endswith(expected)


def test_an_init_container_explains_why_the_others_wait():
    """The others have the state PodInitializing, and are not mentioned."""
    waits = pod(
        spec={"initContainers": [{"name": "setup", "image": "app:1"}]},
        phase="Pending",
        initContainerStatuses=[state(name="setup")],
        containerStatuses=[state(**waiting("PodInitializing"))],
    )
    (only,) = collect_findings(PodEvidence(pod=waits, now=NOW))
    assert only.text == "The init container setup has been running for 5m. The others start after it."


def test_a_claim_that_can_not_be_made_holds_the_pod_back():
    waiting = pod(spec={"nodeName": ""}, phase="Pending")
    reason = 'resource claim template "gpu" not found'
    seen = PodEvidence(waiting, NOW, held_back="ResourceClaim not created yet")
    assert collect_findings(seen)[0].text.endswith(": ResourceClaim not created yet.")
    seen = PodEvidence(
        waiting, NOW, events=(event("FailedResourceClaimCreation", reason),), held_back=seen.held_back
    )
    assert collect_findings(seen)[0].text.endswith(f": {reason}.")


def test_a_group_waits_together():
    why = "minCount (4) cannot be satisfied: 3 scheduled, 0 remaining"
    condition = {
        "type": "PodGroupInitiallyScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": why,
    }
    group = made(PodGroup, {"metadata": {"name": "training"}, "status": {"conditions": [condition]}})

    def texts(message):
        own = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        waiting = pod(spec={"nodeName": ""}, phase="Pending", conditions=[own])
        return [found.text for found in collect_findings(PodEvidence(waiting, NOW, group=group))]

    together = f"The pods of the PodGroup training wait together: {why}"
    assert texts("0/3 nodes are available: 3 Insufficient cpu.") == [
        together,
        "0/3 nodes are available: 3 Insufficient cpu.",
    ]
    assert texts(f"pod group is unschedulable, {why}") == [together]


def test_a_simulated_pod_without_a_probe_can_be_scripted_not_to_be_ready():
    scripted = {"annotations": {"sim.kube-actors.dev/readiness": "false"}}
    for meta, end in (
        (None, "not ready."),
        (scripted, "not ready: the annotations of the simulated pod say so."),
    ):
        (found,) = collect_findings(PodEvidence(pod(meta=meta, containerStatuses=[state()]), NOW))
        assert found.text.endswith(end)
