"""Builds dumps as kubectl would print them, and asks questions about them."""

import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from kube import Snapshot
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.questions.simulator import Simulator
from kube.snapshots.marks import LISTED_KINDS

Tree = dict[str, Any]
ZONE = "topology.kubernetes.io/zone"
CONTROL_PLANE = {"node-role.kubernetes.io/control-plane": ""}
TAINT = {"key": "special", "effect": "NoSchedule"}
_STARTED = "2026-01-01T00:00:00Z"
_READY = [{"type": "Ready", "status": "True"}]
_WAITS = [
    {
        "key": f"node.kubernetes.io/{each}",
        "operator": "Exists",
        "effect": "NoExecute",
        "tolerationSeconds": 300,
    }
    for each in ("not-ready", "unreachable")
]


def stored(version: str, kind: str, name: str, meta: Mapping[str, Any] = {}, **fields: Any) -> Tree:
    scope = (
        {}
        if kind in ("CSINode", "Namespace", "Node", "PersistentVolume", "StorageClass", *ADMISSION_KINDS)
        else {"namespace": "default"}
    )
    metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": _STARTED, **scope, **meta}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def owned_by(kind: str, name: str, version: str = "apps/v1") -> Tree:
    reference = {
        "apiVersion": version,
        "kind": kind,
        "name": name,
        "uid": f"{kind}-{name}",
        "controller": True,
    }
    return {"ownerReferences": [reference]}


def node(name: str, zone: str, labels: Mapping[str, str] = {}, memory: str = "16Gi", **spec: Any) -> Tree:
    room = {"cpu": "4", "memory": memory, "pods": "110"}
    status = {"capacity": room, "allocatable": room, "conditions": _READY}
    return stored(
        "v1",
        "Node",
        name,
        {"labels": {"kubernetes.io/hostname": name, ZONE: zone, **labels}},
        spec=spec,
        status=status,
    )


def container(name: str, millicpus: int) -> Tree:
    return {
        "name": name,
        "image": name,
        "resources": {"requests": {"cpu": f"{millicpus}m"} if millicpus else {}},
    }


def pod(name: str, on: str, spec: Tree, meta: Mapping[str, Any] = {}) -> Tree:
    """A running pod, or a pending one if ``on`` is empty."""
    running = {"ready": True, "started": True, "state": {"running": {"startedAt": _STARTED}}}
    statuses = [{"name": each["name"], **running} for each in spec["containers"]]
    status = (
        {"phase": "Running", "conditions": _READY, "containerStatuses": statuses}
        if on
        else {"phase": "Pending"}
    )
    spec = {**spec, "nodeName": on, "tolerations": [*spec.get("tolerations", ()), *_WAITS]}
    return stored("v1", "Pod", name, meta, spec=spec, status=status)


def deployment(
    name: str, places: Sequence[str], millicpus: int = 500, sidecar: int = 0, **more: Any
) -> list[Tree]:
    """``sidecar`` is the request of a container that the pods have, and the template lacks."""
    spec = {"containers": [container("main", millicpus)], **more}
    actual = {**spec, "containers": [*spec["containers"], *[container("proxy", sidecar)] * bool(sidecar)]}
    labels = {"app": name, "pod-template-hash": "x"}

    def controller(labels: Tree) -> Tree:
        template = {"metadata": {"labels": labels}, "spec": spec}
        return {"replicas": len(places), "selector": {"matchLabels": labels}, "template": template}

    return [
        stored("apps/v1", "Deployment", name, spec=controller({"app": name})),
        stored(
            "apps/v1",
            "ReplicaSet",
            f"{name}-x",
            {"labels": labels, **owned_by("Deployment", name)},
            spec=controller(labels),
        ),
        *(
            pod(f"{name}-x-{number}", on, actual, {"labels": labels, **owned_by("ReplicaSet", f"{name}-x")})
            for number, on in enumerate(places)
        ),
    ]


def job(name: str, on: str, millicpus: int, **more: Any) -> list[Tree]:
    labels = {"app": name, "batch.kubernetes.io/controller-uid": f"Job-{name}"}
    spec = {"containers": [container("main", millicpus)], "restartPolicy": "Never"}
    body = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": spec},
        **more,
    }
    meta = {
        "labels": labels,
        "finalizers": ["batch.kubernetes.io/job-tracking"],
        **owned_by("Job", name, "batch/v1"),
    }
    return [stored("batch/v1", "Job", name, spec=body), pod(f"{name}-0", on, spec, meta)]


def zonal_volume(name: str, zone: str) -> list[Tree]:
    """A PVC, and its PersistentVolume that all nodes of one zone can share."""
    modes, size = {"accessModes": ["ReadWriteMany"]}, {"storage": "1Gi"}
    terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}]
    claim = {"namespace": "default", "name": name, "uid": f"PersistentVolumeClaim-{name}"}
    volume = {**modes, "capacity": size, "nfs": {"server": "nfs", "path": "/"}, "claimRef": claim}
    return [
        stored(
            "v1",
            "PersistentVolume",
            name,
            spec={**volume, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}},
            status={"phase": "Bound"},
        ),
        stored(
            "v1",
            "PersistentVolumeClaim",
            name,
            {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
            spec={**modes, "resources": {"requests": size}, "volumeName": name},
            status={"phase": "Bound"},
        ),
    ]


def mounting(claim: str) -> Tree:
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]}


def budget(app: str, unavailable: int = 1) -> Tree:
    return stored(
        "policy/v1",
        "PodDisruptionBudget",
        app,
        spec={"selector": {"matchLabels": {"app": app}}, "maxUnavailable": unavailable},
    )


def quota(pods: int = 10_000) -> Tree:
    hard = {"hard": {"pods": str(pods)}}
    return stored("v1", "ResourceQuota", "pods", spec=hard, status={**hard, "used": {"pods": "0"}})


def limit_range(millicpus: int = 100_000) -> Tree:
    limit = {"type": "Container", "max": {"cpu": f"{millicpus}m"}}
    return stored("v1", "LimitRange", "sizes", spec={"limits": [limit]})


def cloud_storage(nodes: Iterable[str], disks: int) -> list[Tree]:
    """The StorageClass ``fast``, whose driver attaches at most this many disks to each node."""
    driver = {
        "name": "disk.example.com",
        "nodeID": "x",
        "allocatable": {"count": disks},
        "topologyKeys": [ZONE],
    }
    return [
        stored(
            "storage.k8s.io/v1",
            "StorageClass",
            "fast",
            provisioner=driver["name"],
            volumeBindingMode="WaitForFirstConsumer",
        ),
        *(stored("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]}) for name in nodes),
    ]


def listed(*kinds: str, count: int | None = 0) -> Tree:
    """The record that these kinds were listed."""
    return {"apiVersion": "v1", "kind": "List", LISTED_KINDS: dict.fromkeys(kinds, count), "items": []}


ADMISSION_KINDS = [
    f"{effect}{kind}"
    for effect in ("Mutating", "Validating")
    for kind in ("WebhookConfiguration", "AdmissionPolicy", "AdmissionPolicyBinding")
]
COMPLETE = listed(*ADMISSION_KINDS, "LimitRange", "Namespace", "PodDisruptionBudget", "ResourceQuota")


def write_dump(folder: Path, objects: Iterable[Tree]) -> Path:
    path = folder / "dump.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)}))
    return path


def simulator(
    folder: Path, objects: Iterable[Tree], kind: type[Simulator] = Simulator, **more: Any
) -> Simulator:
    path = write_dump(folder, objects)
    return kind(origin=SourceCluster.from_snapshot(Snapshot.load(path)), dump=path, folder=folder, **more)
