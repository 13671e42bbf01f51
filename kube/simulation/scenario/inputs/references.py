"""Gives the objects of a workload's copy their own names, and keeps their references to each other. Pure."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.api.resources import ResourceTable
from kube.apimachinery import serializer
from kube.apimachinery.json.text import parse
from kube.client.kinds import row_of_object

COPY_LABEL: Final = "simulate.kube-actors.dev/copy"
"""A label of pods, which keeps the selectors of one copy from matching the pods of another."""
_NAMING: Final = {
    "claimName": "PersistentVolumeClaim",
    "deviceClassName": "DeviceClass",
    "ingressClassName": "IngressClass",
    "namespace": "Namespace",
    "podGroupName": "PodGroup",
    "priorityClassName": "PriorityClass",
    "resourceClaimName": "ResourceClaim",
    "resourceClaimTemplateName": "ResourceClaimTemplate",
    "runtimeClassName": "RuntimeClass",
    "secretName": "Secret",
    "serviceAccount": "ServiceAccount",
    "serviceAccountName": "ServiceAccount",
    "serviceName": "Service",
    "storageClassName": "StorageClass",
    "volumeName": "PersistentVolume",
}
"""The fields whose value is the name of an object of this kind."""
_HOLDING: Final = {
    **dict.fromkeys(("configMap", "configMapKeyRef", "configMapRef"), "ConfigMap"),
    **dict.fromkeys(("imagePullSecrets", "secret", "secretKeyRef", "secretRef", "secrets"), "Secret"),
    "claimRef": "PersistentVolumeClaim",
    "service": "Service",
}
"""The fields whose own field ``name`` is one. Other references have a field ``kind`` beside the name."""
_USERS_OWN: Final = ("annotations", "data", "labels", "matchLabels", "nodeSelector", "selector", "stringData")
"""Maps in which a key such as ``namespace`` has no meaning."""
_SELECTING: Final = ("DaemonSet", "Deployment", "PodDisruptionBudget", "ReplicaSet", "StatefulSet")


def renamed(objects: Sequence[Any], number: int, table: ResourceTable) -> list[Any]:
    """The objects with the number at the end of their names."""
    names = {(obj.kind, obj.metadata.name): f"{obj.metadata.name}-{number}" for obj in objects}
    made = []
    for obj in objects:
        tree = _follow(parse(serializer.encode(obj)), "", names)
        tree["metadata"]["name"] = names[obj.kind, obj.metadata.name]
        for labels in _pod_labels(tree):
            labels[COPY_LABEL] = str(number)
        made.append(row_of_object(table, obj.api_version, obj.kind).objects.decode(serializer.encode(tree)))
    return made


def _follow(tree: Any, field: str, names: Mapping[tuple[str, str], str]) -> Any:
    """The value of a field, with the new names in all references."""
    if isinstance(tree, list):
        return [_follow(item, field, names) for item in tree]
    if not isinstance(tree, dict) or field in _USERS_OWN:
        return tree
    kinds = {**_NAMING, "name": _HOLDING.get(field) or str(tree.get("kind"))}
    return {
        key: names.get((kinds.get(key, ""), value), value)
        if isinstance(value, str)
        else _follow(value, key, names)
        for key, value in tree.items()
    }


def _pod_labels(tree: dict[str, Any]) -> list[dict[str, str]]:
    """The labels of the object's pods, and those by which it selects pods."""
    kind, spec, found = tree["kind"], tree.get("spec") or {}, []
    if kind in _SELECTING and isinstance(spec.get("selector"), dict):
        found.append(spec["selector"].setdefault("matchLabels", {}))
    elif kind in ("ReplicationController", "Service") and spec.get("selector"):
        found.append(spec["selector"])
    if kind == "CronJob":
        spec = spec.get("jobTemplate", {}).get("spec", {})
    has_template = kind in (*_SELECTING, "CronJob", "Job", "ReplicationController")
    if pod := tree if kind == "Pod" else has_template and spec.get("template"):
        found.append(pod.setdefault("metadata", {}).setdefault("labels", {}))
    return found
