"""The workloads that simulated users create. A seed decides how their pods start, run and end."""

from typing import Any, Final

import msgspec

from kube.api.types.apps_v1 import DaemonSet, Deployment, StatefulSet
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.batch_v1 import CronJob, Job
from kube.api.types.core_v1 import (
    ConfigMap,
    Endpoints,
    Pod,
    PodTemplateSpec,
    ReplicationController,
    ResourceQuota,
    Service,
)
from kube.api.types.networking_v1 import ServiceCIDR
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.api.types.resource_v1 import DeviceClass, ResourceClaimTemplate, ResourceSlice
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.base.chance import SeededRandom

SIM: Final = "sim.kube-actors.dev/"
TAINTS: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")
"""The taints of lost nodes."""
_EVICTION: Final = (1, 5, 20)
"""How many seconds pods stay on a lost node. Kubernetes' default is 300.

It must not be 0. A node that has returned may get pods up to a second before its NoExecute taint is removed.
Simulated requests take no time, so these pods would be evicted and created again endlessly within one moment.
"""

_PRIORITIES: Final = ("", "", "", "", "system-cluster-critical")
"""Some pods preempt others."""


def _template(chance: SeededRandom, app: str, *, ends: bool = False, image: str = "app:1") -> dict[str, Any]:
    """With ``ends``, the template is for a Job."""
    annotations = {}
    if chance.random() < 0.5:
        annotations[f"{SIM}start-delay"] = f"{chance.random() * 2:.2f}"
    if ends:
        annotations[f"{SIM}run-time"] = f"{chance.random() * 4:.2f}"
    elif chance.random() < 0.4:
        annotations[f"{SIM}readiness-delay"] = f"{chance.random() * 3:.2f}"
    if chance.random() < 0.3:
        annotations[f"{SIM}stop-delay"] = f"{chance.random() * 3:.2f}"
    stay = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": chance.choice(_EVICTION)}
    requests = {"cpu": chance.choice(("100m", "500m", "1")), "memory": "256Mi"}
    container = {
        "name": "app",
        "image": image,
        "resources": {"requests": requests},
        "ports": [{"containerPort": 8080}],
    }
    spec = {
        "containers": [container],
        "restartPolicy": "Never" if ends else "Always",
        "terminationGracePeriodSeconds": chance.choice((0, 1, 5)),
        "tolerations": [{"key": key, **stay} for key in TAINTS],
        "priorityClassName": chance.choice(_PRIORITIES),
    }
    return {"metadata": {"labels": {"app": app}, "annotations": annotations}, "spec": spec}


def template(chance: SeededRandom, app: str, **options: Any) -> PodTemplateSpec:
    return msgspec.convert(_template(chance, app, **options), PodTemplateSpec)


def make[T](kind: type[T], namespace: str, name: str, spec: dict[str, Any]) -> T:
    return msgspec.convert({"metadata": {"namespace": namespace, "name": name}, "spec": spec}, kind)


def vast_pod(namespace: str, name: str, node: str) -> Pod:
    """The node refuses this pod. Until then, every component has to count its enormous request."""
    container = {"name": "app", "image": "app:1", "resources": {"requests": {"memory": "50E"}}}
    return make(Pod, namespace, name, {"containers": [container], "nodeName": node})


def deployment(chance: SeededRandom, namespace: str, name: str) -> Deployment:
    strategy: dict[str, Any] = {"type": "Recreate"}
    if chance.random() < 0.85:
        surge, unavailable = chance.choice(((1, 0), (0, 1), (2, 1), ("25%", "25%"), ("100%", 0)))
        update = {"maxSurge": surge, "maxUnavailable": unavailable}
        strategy = {"type": "RollingUpdate", "rollingUpdate": update}
    spec = {
        "replicas": chance.choice((1, 2, 3, 5)),
        "selector": {"matchLabels": {"app": name}},
        "template": _template(chance, name),
        "strategy": strategy,
        "minReadySeconds": chance.choice((0, 0, 2)),
        "revisionHistoryLimit": chance.choice((1, 2, 10)),
    }
    return make(Deployment, namespace, name, spec)


def autoscaler(chance: SeededRandom, namespace: str, name: str) -> HorizontalPodAutoscaler:
    """For the Deployment with the same name."""
    least = chance.choice((1, 2))
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    spec = {"scaleTargetRef": target, "minReplicas": least, "maxReplicas": least + chance.choice((0, 2))}
    return make(HorizontalPodAutoscaler, namespace, name, spec)


def replication_controller(chance: SeededRandom, namespace: str, name: str) -> ReplicationController:
    spec = {
        "replicas": chance.choice((1, 2, 3)),
        "selector": {"app": name},
        "template": _template(chance, name),
    }
    return make(ReplicationController, namespace, name, spec)


def job(chance: SeededRandom, namespace: str, name: str) -> Job:
    spec = {
        "ttlSecondsAfterFinished": chance.choice((None, None, 3)),
        "completions": chance.choice((1, 3, 6)),
        "parallelism": chance.choice((1, 2, 4)),
        "completionMode": chance.choice(("NonIndexed", "Indexed")),
        "backoffLimit": 1000,
        "template": _template(chance, name, ends=True),
    }
    return make(Job, namespace, name, spec)


def cron_job(chance: SeededRandom, namespace: str, name: str) -> CronJob:
    """A job at each full minute."""
    spec = {
        "schedule": "* * * * *",
        "concurrencyPolicy": chance.choice(("Allow", "Forbid", "Forbid", "Replace")),
        "successfulJobsHistoryLimit": chance.choice((0, 1)),
        "jobTemplate": {"spec": {"backoffLimit": 1000, "template": _template(chance, name, ends=True)}},
    }
    return make(CronJob, namespace, name, spec)


def daemon_set(chance: SeededRandom, namespace: str, name: str) -> DaemonSet:
    spec = {"selector": {"matchLabels": {"app": name}}, "template": _template(chance, name)}
    return make(DaemonSet, namespace, name, spec)


def stateful_set(chance: SeededRandom, namespace: str, name: str) -> StatefulSet:
    """Half of the sets have a claim for each pod. The volume belongs to one node or to all."""
    spec: dict[str, Any] = {
        "replicas": chance.choice((1, 2, 3)),
        "selector": {"matchLabels": {"app": name}},
        "serviceName": name,
        "template": _template(chance, name),
        "podManagementPolicy": chance.choice(("OrderedReady", "Parallel")),
        "minReadySeconds": chance.choice((0, 0, 2)),
    }
    if chance.random() < 0.5:
        mode = chance.choice(("ReadWriteOnce", "ReadWriteMany"))
        claim = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    return make(StatefulSet, namespace, name, spec)


def budget(chance: SeededRandom, namespace: str, name: str) -> PodDisruptionBudget:
    """For the pods of the workload with the same name."""
    limit = chance.choice(({"minAvailable": 1}, {"maxUnavailable": 1}, {"minAvailable": "50%"}))
    return make(PodDisruptionBudget, namespace, name, {"selector": {"matchLabels": {"app": name}}, **limit})


def outside(chance: SeededRandom, namespace: str, name: str) -> tuple[Service, Endpoints]:
    """A service for servers outside of the cluster."""
    ports = [{"port": 80}]
    addresses = [{"ip": f"192.0.2.{chance.choice((1, 2, 3))}"}]
    endpoints = {
        "metadata": {"namespace": namespace, "name": name},
        "subsets": [{"addresses": addresses, "ports": ports}],
    }
    return make(Service, namespace, name, {"ports": ports}), msgspec.convert(endpoints, Endpoints)


def service(namespace: str, name: str) -> Service:
    """A service for the pods of the workload with the same name."""
    spec = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
    return make(Service, namespace, name, spec)


def quota(namespace: str) -> ResourceQuota:
    """It counts, and refuses nothing."""
    return make(ResourceQuota, namespace, "all", {"hard": {"pods": "1000", "services": "1000"}})


def service_range() -> ServiceCIDR:
    return make(ServiceCIDR, "", "more", {"cidrs": ["10.97.0.0/24"]})


def devices(namespace: str) -> tuple[DeviceClass, ResourceSlice, ResourceClaimTemplate]:
    """Three devices for the pods of all nodes, and what pods need to claim one."""
    pool = {"name": "all", "generation": 1, "resourceSliceCount": 1}
    offered = {"driver": "gpu", "pool": pool, "allNodes": True, "devices": [{"name": name} for name in "abc"]}
    request = {"name": "one", "exactly": {"deviceClassName": "gpu"}}
    return (
        make(DeviceClass, "", "gpu", {}),
        make(ResourceSlice, "", "all", offered),
        make(ResourceClaimTemplate, namespace, "gpu", {"spec": {"devices": {"requests": [request]}}}),
    )


def pod(
    chance: SeededRandom, namespace: str, name: str, *, app: str = "single", ends: bool = True, **spec: Any
) -> Pod:
    """``spec`` has further fields of the pod's."""
    made = _template(chance, app, ends=ends)
    made["metadata"] |= {"namespace": namespace, "name": name}
    made["spec"] |= spec
    return msgspec.convert(made, Pod)


def claiming_pod(chance: SeededRandom, namespace: str, name: str, *, ends: bool = True, **spec: Any) -> Pod:
    """The pod has a volume and a device of its own."""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    volumes = [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}]
    return pod(
        chance, namespace, name, app="claims", ends=ends, resourceClaims=claims, volumes=volumes, **spec
    )


def config_map(namespace: str, name: str, *owners: OwnerReference) -> ConfigMap:
    metadata = ObjectMeta(namespace=namespace, name=name, owner_references=owners)
    return ConfigMap(metadata=metadata, data={"of": name})
