"""Turns the output of `kubectl get` and `helm template` into objects that can be created. Does no I/O."""

from collections import defaultdict
from typing import Any

from kube.bench.inputs.sources import Source, count_kinds, get_map
from kube.sdk.manifest_reader import JOB_LABELS

_OPTIONAL_MAPS = ("metadata", "labels", "matchLabels", "spec", "template", "jobTemplate")
SUCCESSORS = {
    ("autoscaling/v2beta2", "HorizontalPodAutoscaler"): "autoscaling/v2",
    ("batch/v1beta1", "CronJob"): "batch/v1",
    ("policy/v1beta1", "PodDisruptionBudget"): "policy/v1",
}
"""Removed versions whose successors have the same fields. Charts fall back to them when Helm has no cluster to ask."""


def without_nulls(tree: Any) -> Any:
    """Helm's output has empty fields such as ``labels:``, which a server treats as absent."""
    if isinstance(tree, dict):
        return {
            key: without_nulls(value)
            for key, value in tree.items()
            if value is not None or key not in _OPTIONAL_MAPS
        }
    return tree


def select_installed_objects(sources: list[Source], notes: list[str]) -> list[Source]:
    """Returns the objects that an installation would create, and adds notes about the others."""
    present = {(each.kind, each.name): each for each in sources}
    by_reason = defaultdict(list)
    for each in sources:
        hook = get_map(each.metadata, "annotations").get("helm.sh/hook")
        if _is_generated(each, present):
            by_reason["their owners or the cluster create them"].append(each)
        elif hook and "install" not in hook:
            by_reason["Helm does not run these hooks during an installation"].append(each)
        else:
            _remove_assigned_fields(each, present)
            by_reason[""].append(each)
    notes += [f"Left out, because {why}: {count_kinds(found)}." for why, found in by_reason.items() if why]
    return by_reason[""]


def _is_generated(source: Source, present: dict[tuple[str, str], Source]) -> bool:
    for owner in source.metadata.get("ownerReferences") or ():
        kind = str(owner.get("kind"))
        name = str(owner.get("name"))
        if (kind, name) in present or (
            kind == "ReplicaSet" and ("Deployment", name.rpartition("-")[0]) in present
        ):
            return True
    if (
        source.kind == "Endpoints"
        and (service := present.get(("Service", source.name)))
        and service.spec.get("selector")
    ):
        return True
    is_api_server = (source.namespace, source.name) == ("default", "kubernetes") and "uid" in source.metadata
    return is_api_server or source.reference == "configmap/kube-root-ca.crt"


def _remove_assigned_fields(source: Source, present: dict[tuple[str, str], Source]) -> None:
    spec = source.spec
    annotations = get_map(source.metadata, "annotations")
    if "uid" in source.metadata:  # the controllers that added them may not run where the copy does
        source.metadata.pop("finalizers", None)
    match source.builtin_kind:
        case "Job" if not spec.get("manualSelector"):
            spec.pop("selector", None)
            for key in JOB_LABELS:
                get_map(source.pod, "metadata", "labels").pop(key, None)
        case "Pod" if "uid" in source.metadata:
            for key in ("nodeName", "priority", "ephemeralContainers"):
                spec.pop(key, None)
        case "PersistentVolumeClaim" if annotations.pop("pv.kubernetes.io/bind-completed", None):
            annotations.pop("volume.kubernetes.io/selected-node", None)
            if ("PersistentVolume", spec.get("volumeName")) not in present:
                spec.pop("volumeName", None)
        case "PersistentVolume":
            get_map(spec, "claimRef").pop("uid", None)
