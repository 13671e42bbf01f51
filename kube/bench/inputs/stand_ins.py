"""Adapts a plan to the command's own cluster, where no program runs and no storage driver exists. Does no I/O."""

import json
from collections.abc import Collection, Iterator

from kube.apimachinery import serializer
from kube.bench.inputs.effects import ensure_map
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY, CRD, Source, build_tree, find_values, get_map, get_storage_class
from kube.controllers.volume.local_path_provisioner import PROVISIONER, PROVISIONERS, STANDARD
from kube.snapshots.stand_ins import build_pod_dependency_stubs

_BUILT_IN = (
    "configmap/kube-root-ca.crt",
    "priorityclass/system-cluster-critical",
    "priorityclass/system-node-critical",
    "serviceaccount/",
    "serviceaccount/default",
    f"storageclass/{STANDARD.metadata.name}",
)
_ANY_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def add_stand_ins(plan: Plan, served_groups: Collection[str], *, runs_programs: bool) -> Iterator[str]:
    """Changes the plan, and yields a sentence for each change."""
    groups = {*served_groups, *(each.spec.get("group") for each in plan.all_sources if each.kind == CRD)}
    volume_classes = {
        get_storage_class(each.tree) or "" for each in plan.all_sources if each.kind == "PersistentVolume"
    }
    added = []
    for workload, sources in (("", plan.setup), *plan.sources.items()):
        for source in list(sources):
            if not runs_programs:
                yield from _bypass_servers(source, sources)
            yield from _adapt(
                source, volume_classes, has_copies=bool(workload) and plan.count_copies(workload) > 1
            )
            needed = list(_build_dependencies(source, volume_classes))
            if source.is_custom and source.group not in groups:
                needed.append(_build_crd(source))
            added += [
                _add_if_missing(plan, sources, each) for each in needed if each.reference not in _BUILT_IN
            ]
    if any(added):
        yield f"Added stand-ins for what the manifest lacks: {', '.join(dict.fromkeys(filter(None, added)))}."


def _add_if_missing(plan: Plan, sources: list[Source], stub: Source) -> str:
    """Returns what was added, or an empty string."""
    for each in (*sources, *(other for other in plan.all_sources if other.is_singleton)):
        if (each.reference, each.namespace) == (stub.reference, stub.namespace):
            keys = {
                key for field in ("data", "stringData", "binaryData") for key in get_map(each.tree, field)
            }
            if missing := sorted(get_map(stub.tree, "data").keys() - keys):
                ensure_map(each.tree, "data").update(dict.fromkeys(missing, ""))
                return f"keys of {each.reference}"
            return ""
    # Another workload's copy may be meant, as in config-0.
    stem, _, number = stub.reference.rpartition("-")
    if number.isdecimal() and any(each.reference in (stem, f"{stem}-{COPY}") for each in plan.all_sources):
        return ""
    if number == COPY and any(each.reference == stem for each in sources):
        return ""
    is_copied = stub.namespace or COPY in stub.name or stub.kind == "PersistentVolumeClaim"
    if is_copied and sources is not plan.setup:
        sources.insert(sum(each.is_scaffolding for each in sources), stub)
    else:
        stub.is_singleton = True
        plan.setup.insert(0, stub)
    return stub.reference


def _build_dependencies(source: Source, volume_classes: Collection[str]) -> Iterator[Source]:
    for stub in build_pod_dependency_stubs("any", source.decode_pod().spec):
        tree = json.loads(serializer.encode(stub)) | {"metadata": {"name": stub.metadata.name}}
        yield source.build_dependency(tree, is_namespaced=bool(stub.metadata.namespace))
    for name in source.list_mounted_pvcs():
        spec = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
        yield source.build_dependency(build_tree("PersistentVolumeClaim", name, spec=spec))
    for name in filter(None, map(get_storage_class, source.list_pvcs())):
        if name not in volume_classes:
            tree = json.loads(serializer.encode(STANDARD)) | {"metadata": {"name": name}}
            yield source.build_dependency(tree, is_namespaced=False)


def _build_crd(source: Source) -> Source:
    plural = source.kind.lower() + ("es" if source.kind.endswith("s") else "s")
    version = source.tree["apiVersion"].rpartition("/")[2]
    spec = {
        "group": source.group,
        "scope": "Namespaced",
        "names": {"kind": source.kind, "plural": plural},
        "versions": [{"name": version, "served": True, "storage": True, "schema": _ANY_SCHEMA}],
    }
    tree = build_tree(CRD, f"{plural}.{source.group}", "apiextensions.k8s.io/v1", spec=spec)
    tree["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, a stand-in"}
    return source.build_dependency(tree, is_namespaced=False)


def _bypass_servers(source: Source, sources: list[Source]) -> Iterator[str]:
    if source.builtin_kind == "APIService" and source.is_singleton and source.spec.get("service"):
        sources.remove(source)
        yield f"{source.reference} is left out, because simulated pods can't serve it."
    elif source.builtin_kind.endswith("WebhookConfiguration"):
        for webhook in source.tree.get("webhooks") or ():
            if get_map(webhook, "clientConfig", "service") and webhook.get("failurePolicy") != "Ignore":
                webhook["failurePolicy"] = "Ignore"
                yield f"Failures of {source.reference} are ignored, because simulated pods can't serve it."


def _adapt(source: Source, volume_classes: Collection[str], *, has_copies: bool) -> Iterator[str]:
    kind = source.builtin_kind
    if (
        kind == "StorageClass"
        and source.name not in volume_classes
        and source.tree.get("provisioner") not in PROVISIONERS
    ):
        source.tree["provisioner"] = PROVISIONER
        source.tree["volumeBindingMode"] = STANDARD.volume_binding_mode
        source.tree.pop("allowedTopologies", None)
        yield f"A stand-in provisions the volumes of {source.reference}."
    for spec in (get_map(each, "spec") for each in source.list_pvcs()):
        if not volume_classes and (
            spec.get("volumeName") or spec.get("selector") or spec.get("storageClassName") == ""
        ):
            for key in ("volumeName", "selector", "storageClassName"):
                spec.pop(key, None)
            yield f"A new volume stands in for the existing one that {source.reference} asks for."
    if kind == "DaemonSet" and has_copies and uses_host_ports(source):
        source.pod["spec"].pop("hostNetwork", None)
        for ports in find_values(source.pod["spec"], "ports"):
            for port in ports:
                get_map(port).pop("hostPort", None)
        yield f"{source.reference} runs without its host ports, which only one copy could have."


def uses_host_ports(source: Source) -> bool:
    return any(port.host_port for each in source.decode_pod().spec.containers for port in each.ports)
