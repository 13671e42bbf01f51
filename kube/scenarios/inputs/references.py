"""Renames the objects in each copy of a workload and updates their references to each other. Does no I/O."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from kube.api.resources import ResourceTable
from kube.apimachinery import serializer
from kube.apimachinery.json.text import parse_json
from kube.client.kinds import resource_for_kind

COPY_LABEL: Final = "simulate.kube-actors.dev/copy"
"""A pod label that identifies one copy of a workload, so that the selectors of one copy don't match the pods
of another.
"""
_KIND_BY_NAME_FIELD: Final = frozendict(
    {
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
)
"""Maps each field that holds an object's name to that object's kind."""
_KIND_BY_REFERENCE_FIELD: Final = frozendict(
    {
        **dict.fromkeys(("configMap", "configMapKeyRef", "configMapRef"), "ConfigMap"),
        **dict.fromkeys(("imagePullSecrets", "secret", "secretKeyRef", "secretRef", "secrets"), "Secret"),
        "claimRef": "PersistentVolumeClaim",
        "service": "Service",
    }
)
"""Maps each reference field to the kind of object that its ``name`` refers to. References that state their
own ``kind`` are not listed.
"""
_FREE_FORM_MAPS: Final = (
    "annotations",
    "data",
    "labels",
    "matchLabels",
    "nodeSelector",
    "selector",
    "stringData",
)
"""The fields that are maps with user-defined keys. A key such as ``namespace`` in these maps is not an object
reference.
"""
_KINDS_WITH_SELECTOR: Final = ("DaemonSet", "Deployment", "PodDisruptionBudget", "ReplicaSet", "StatefulSet")


def rename_objects(objects: Sequence[Any], number: int, table: ResourceTable) -> list[Any]:
    """Returns copies of the objects with ``number`` appended to their names."""
    names = {(obj.kind, obj.metadata.name): f"{obj.metadata.name}-{number}" for obj in objects}
    made = []
    for obj in objects:
        tree = rewrite_references(parse_json(serializer.encode(obj)), "", names)
        tree["metadata"]["name"] = names[obj.kind, obj.metadata.name]
        for labels in find_pod_labels_and_selectors(tree):
            labels[COPY_LABEL] = str(number)
        made.append(
            resource_for_kind(table, obj.api_version, obj.kind).objects.decode(serializer.encode(tree))
        )
    return made


def rewrite_references(tree: Any, field: str, names: Mapping[tuple[str, str], str]) -> Any:
    """Returns the field's value with all references rewritten to use the new names."""
    if isinstance(tree, list):
        return [rewrite_references(item, field, names) for item in tree]
    if not isinstance(tree, dict) or field in _FREE_FORM_MAPS:
        return tree
    kinds = {**_KIND_BY_NAME_FIELD, "name": _KIND_BY_REFERENCE_FIELD.get(field) or str(tree.get("kind"))}
    return {
        key: names.get((kinds.get(key, ""), value), value)
        if isinstance(value, str)
        else rewrite_references(value, key, names)
        for key, value in tree.items()
    }


def find_pod_labels_and_selectors(tree: dict[str, Any]) -> list[dict[str, str]]:
    """Returns the object's pod label maps and pod selector maps, for the caller to modify."""
    kind, spec, found = tree["kind"], tree.get("spec") or {}, []
    if kind in _KINDS_WITH_SELECTOR and isinstance(spec.get("selector"), dict):
        found.append(spec["selector"].setdefault("matchLabels", {}))
    elif kind in ("ReplicationController", "Service") and spec.get("selector"):
        found.append(spec["selector"])
    if kind == "CronJob":
        spec = spec.get("jobTemplate", {}).get("spec", {})
    has_template = kind in (*_KINDS_WITH_SELECTOR, "CronJob", "Job", "ReplicationController")
    if pod := tree if kind == "Pod" else has_template and spec.get("template"):
        found.append(pod.setdefault("metadata", {}).setdefault("labels", {}))
    return found
