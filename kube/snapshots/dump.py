"""Converts the output of ``kubectl get -A -o yaml`` into the contents of a snapshot. This module does no I/O.

Objects are stored as they are, skipping admission and validation, which they already passed in the original
cluster.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network
from itertools import filterfalse, islice
from typing import Any, Final

from msgspec.structs import replace

from kube.api.apiextensions.served_resources import is_crd_served, iter_served_custom_resources
from kube.api.helpers.pods import AUTOSCALER_DAEMONSET_POD
from kube.api.helpers.services import DEFAULT_CIDR
from kube.api.resources import Resource
from kube.api.types.admissionregistration_v1 import (
    MutatingWebhookConfiguration,
    ValidatingWebhookConfiguration,
)
from kube.api.types.apiextensions_v1 import CustomResourceConversion, CustomResourceDefinition
from kube.api.types.apiregistration_v1 import APIService
from kube.api.types.autoscaling_v2 import HorizontalPodAutoscaler
from kube.api.types.core_v1 import Pod, Service
from kube.api.types.networking_v1 import ServiceCIDR
from kube.apimachinery import serializer
from kube.apimachinery.meta.accessor import controller_of, with_metadata
from kube.apimachinery.version import version_priority
from kube.apiserver.storage.codec import Codec
from kube.snapshots import nodes, stand_ins, workloads
from kube.snapshots.admission_hooks import AdmissionHook, iter_admission_hooks
from kube.snapshots.contents import (
    PROCESS_LEASE_PREFIXES,
    DumpGaps,
    InheritedClusterSettings,
    SnapshotContents,
)
from kube.snapshots.inventory import DumpInventory, namespaced_name
from kube.snapshots.listings import EXAMPLE_DUMP_COMMAND, KINDS_THAT_PLACE_PODS, ListingReader, Tree
from kube.snapshots.marks import ABSENT_OWNER
from kube.store.kv import KeyValue
from kube.store.lease import LeaseSnapshot

_MUST_GATHER_FOLDER: Final = "cluster-scoped-resources"
_MIN_NAMESPACES: Final = 3
"""Every cluster has the namespaces default, kube-public and kube-system."""
_KINDS_NOT_IN_CLUSTER_INFO: Final = (
    "StatefulSets, Jobs, PodDisruptionBudgets, PersistentVolumes, PVCs, autoscalers"
)
_BETA_TO_STABLE_VERSION: Final = frozendict(
    {
        ("autoscaling/v2beta2", "HorizontalPodAutoscaler"): "autoscaling/v2",
        ("batch/v1beta1", "CronJob"): "batch/v1",
        ("policy/v1beta1", "PodDisruptionBudget"): "policy/v1",
        **{
            (version, kind): "apps/v1"
            for version in ("apps/v1beta1", "apps/v1beta2", "extensions/v1beta1")
            for kind in ("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet")
        },
    }
)
"""Maps removed beta API versions to the stable versions that have the same fields."""
_CRD_TYPE: Final = ("apiextensions.k8s.io/v1", "CustomResourceDefinition")


def convert_dump_files(
    files: Iterable[tuple[str, bytes]], name: str, skipped: Iterable[str] = ()
) -> tuple[SnapshotContents, list[str]]:
    """Returns the snapshot contents for a dump's (name, content) pairs, and notes for the user. ``skipped``
    names the files that were not read; the caller may add to it while ``files`` is being iterated. Raises
    ValueError, using ``name`` in the message.
    """
    inventory, is_must_gather = DumpInventory(), False
    reader = ListingReader(inventory)
    for file, data in files:
        reader.read(data, file, label=file.removeprefix(name).lstrip("/\\: ") or file)
        is_must_gather |= _MUST_GATHER_FOLDER in file
    _add_objects_to_inventory(inventory, filter(_is_crd, reader.objects))
    _register_crds(inventory)
    _add_objects_to_inventory(inventory, filterfalse(_is_crd, reader.objects))
    for file in skipped:
        inventory.add_file_note("Left out, because they are not regular files named *.json or *.yaml", file)
    if not inventory.stored:
        why = "; ".join(islice(inventory.format_notes(), 3)) or f"write it with {EXAMPLE_DUMP_COMMAND}"
        raise ValueError(f"{name} has no objects of a cluster: {why}")
    gaps = _note_omissions_of_tool(inventory, reader.controller_lists, is_must_gather=is_must_gather)
    gaps = replace(gaps, listed_kinds=tuple(_verify_listed_kinds(inventory, reader.listed_kinds)))
    gaps = replace(gaps, webhooks=_remove_webhooks_and_api_services(inventory))
    _update_owner_versions(inventory)
    stand_ins.add_missing_dependency_stubs(inventory, gaps.listed_kinds)
    _drop_dangling_owner_refs(inventory)
    workloads.annotate_pods_to_preserve_state(inventory)
    running, killed = nodes.build_kubelet_configs(inventory)
    settings = InheritedClusterSettings(
        service_cluster_ip_range=_infer_service_cidr(inventory),
        controllers=_controller_flags_disabling_hpa(inventory),
    )
    contents = replace(
        _build_snapshot_contents(inventory),
        nodes=running,
        killed=killed,
        settings=settings,
        gaps=replace(gaps, unread=tuple(inventory.unread)),
    )
    return contents, list(inventory.format_notes())


def _verify_listed_kinds(inventory: DumpInventory, listed: Mapping[str, object]) -> Iterator[str]:
    """Yields the kinds that are still complete. The user may have filtered the dump since it was saved."""
    present = Counter(obj.kind for obj in inventory.all())
    for kind, count in listed.items():
        if not isinstance(count, int):
            inventory.unread[f"you may not list the kind {kind}"] = None
        elif present[kind] < count:
            inventory.unread[f"{count - present[kind]:,} of {count:,} saved objects of the kind {kind}"] = (
                None
            )
        else:
            yield kind


def _note_omissions_of_tool(
    inventory: DumpInventory, controller_lists: int, *, is_must_gather: bool
) -> DumpGaps:
    """Notes the kinds and namespaces that the tool which wrote the dump leaves out."""
    is_cluster_info = controller_lists > 0 and not is_must_gather
    namespaces = tuple(sorted({pod.metadata.namespace for pod in inventory.list_by_kind(Pod)})) or ("(none)",)
    if is_cluster_info:
        inventory.add_user_note(
            "kubectl cluster-info dump leaves out these kinds", _KINDS_NOT_IN_CLUSTER_INFO
        )
    if is_must_gather:
        sentence = "A must-gather leaves out the namespaces of applications, so it has only the pods of"
    elif is_cluster_info and controller_lists < _MIN_NAMESPACES:
        sentence = (
            "kubectl cluster-info dump ran without -A (--all-namespaces), so the dump has only the pods of"
        )
    else:
        return DumpGaps(is_cluster_info=is_cluster_info)
    for namespace in namespaces:
        inventory.add_user_note(sentence, namespace)
    return DumpGaps(is_cluster_info=is_cluster_info, only_namespaces=namespaces)


def _is_crd(tree: Tree) -> bool:
    return (tree["apiVersion"], tree["kind"]) == _CRD_TYPE


def _add_objects_to_inventory(inventory: DumpInventory, trees: Iterable[Tree]) -> None:
    for tree in trees:
        kind, name = tree["kind"], _namespaced_name(tree)
        version = _BETA_TO_STABLE_VERSION.get((tree["apiVersion"], kind)) or str(tree["apiVersion"])
        resource = inventory.table.by_api_version(version, kind)
        home = resource and inventory.table.storage_resource_for(resource)
        if resource is None or home is None:
            why = "are never stored" if resource else "are unknown and not defined in the dump"
            inventory.add_user_note(
                f"Left out all objects of these kinds, which {why}", f"{kind} of {version}"
            )
        elif why := _add_object(inventory, resource, home, {**tree, "apiVersion": version}):
            inventory.add_user_note(f"Left out, because {why}", f"{kind} {name}")
        else:
            continue
        if kind in KINDS_THAT_PLACE_PODS and "." not in version:  # custom resources may have these kinds too
            inventory.unread[f"{kind} {name}"] = None


def _add_object(inventory: DumpInventory, resource: Resource, home: Resource, tree: Tree) -> str:
    """Adds an object in the version of the resource ``home``. Returns why that is impossible, or ""."""
    try:
        obj = resource.objects.decode(serializer.encode(tree))
    except serializer.DecodeError as error:
        return str(error)
    meta = obj.metadata
    if not (meta.name and meta.uid and bool(meta.namespace) == resource.namespaced):
        return "their uid, name or namespace is not that of a stored object (manifests are for kubectl apply)"
    inventory.put(
        home.objects.convert_to_handler_version(obj) if inventory.table.is_builtin(resource) else obj
    )
    return ""


def _namespaced_name(tree: Mapping[str, Any]) -> str:
    meta = tree.get("metadata")
    parts = (meta.get("namespace"), meta.get("name")) if isinstance(meta, Mapping) else ()
    return "/".join(str(part) for part in parts if part) or "(no name)"


def _register_crds(inventory: DumpInventory) -> None:
    """Registers the resources of the dump's CRDs, and removes their conversion webhooks."""
    for found in inventory.list_by_kind(CustomResourceDefinition):
        crd, spec = found, found.spec
        if spec.conversion is not None and spec.conversion.strategy == "Webhook":
            served = [each.name for each in spec.versions if each.served] or [
                each.name for each in spec.versions
            ]
            # Without the webhook, store objects in the preferred served version.
            preferred = min(served, key=version_priority, default="")
            versions = tuple(replace(each, storage=each.name == preferred) for each in spec.versions)
            spec = replace(spec, conversion=CustomResourceConversion(strategy="None"), versions=versions)
            inventory.put(crd := replace(found, spec=spec))
            inventory.add_user_note(
                "Left out the conversion webhooks, which a copy must not call", namespaced_name(found)
            )
        if not any(each.storage for each in spec.versions):
            inventory.remove(found)
            inventory.add_user_note(
                "Left out, because the CRD has no storage version", namespaced_name(found)
            )
        elif is_crd_served(crd):
            for resource in iter_served_custom_resources(crd):
                if resource.gvr not in inventory.table:
                    inventory.table.add(resource)


def _remove_webhooks_and_api_services(inventory: DumpInventory) -> tuple[AdmissionHook, ...]:
    """Removes webhook configurations and aggregated APIServices, so that the copy doesn't call external servers."""
    removed: list[AdmissionHook] = []
    for obj in inventory.all():
        is_webhook = isinstance(obj, MutatingWebhookConfiguration | ValidatingWebhookConfiguration)
        if is_webhook or (isinstance(obj, APIService) and obj.spec.service is not None):
            inventory.remove(obj)
            removed += iter_admission_hooks(obj)
            inventory.add_user_note(
                "Left out, because a copy must not call their servers", f"{obj.kind} {namespaced_name(obj)}"
            )
    return tuple(removed)


def _update_owner_versions(inventory: DumpInventory) -> None:
    """Replaces removed API versions in owner references, which the controllers would not recognize."""
    for obj in inventory.all():
        owners = tuple(
            replace(
                each, api_version=_BETA_TO_STABLE_VERSION.get((each.api_version, each.kind), each.api_version)
            )
            for each in obj.metadata.owner_references
        )
        if owners != obj.metadata.owner_references:
            inventory.put(with_metadata(obj, "owner_references", owners))


def _drop_dangling_owner_refs(inventory: DumpInventory) -> None:
    """Removes references to owners that the dump lacks, so that the garbage collector doesn't delete the dependents."""
    uids = {obj.metadata.uid for obj in inventory.all()}
    for obj in inventory.all():
        owners = obj.metadata.owner_references
        if missing := [each for each in owners if each.uid not in uids]:
            owner, marks = controller_of(obj.metadata), {}
            if owner is None and isinstance(
                obj, Pod
            ):  # some operators don't declare themselves the controller
                owner = next((each for each in missing if each.kind != "Node"), None)
            if owner is not None and owner in missing:
                marks[ABSENT_OWNER] = f"{owner.kind}/{owner.name}"
                if owner.kind == "DaemonSet":
                    marks[AUTOSCALER_DAEMONSET_POD] = "true"
            kept = with_metadata(obj, "owner_references", tuple(each for each in owners if each.uid in uids))
            inventory.put(with_metadata(kept, "annotations", {**obj.metadata.annotations, **marks}))
            for each in missing:
                sentence = (
                    f"Left out the references to owners of the kind {each.kind} that the dump lacks, from"
                )
                inventory.add_user_note(sentence, f"{obj.kind} {namespaced_name(obj)}")


def _infer_service_cidr(inventory: DumpInventory) -> str | None:
    """Returns the range of the ``kubernetes`` ServiceCIDR, or else a network containing all cluster IPs.
    Returns None if the default range fits.
    """
    for found in inventory.list_by_kind(ServiceCIDR):
        if found.metadata.name != "kubernetes":
            continue
        for cidr in found.spec.cidrs:
            with suppress(ValueError):  # skip IPv6 CIDRs
                return str(IPv4Network(cidr))
    addresses = {}
    for service in inventory.list_by_kind(Service):
        for ip in service.spec.cluster_ips or (service.spec.cluster_ip,):
            with suppress(ValueError):  # skip headless Services and IPv6 addresses
                addresses[namespaced_name(service)] = IPv4Address(ip)
    usual = IPv4Network(DEFAULT_CIDR)
    if addresses.get("default/kubernetes", usual[1]) == usual[1] and all(
        ip in usual for ip in addresses.values()
    ):
        return None
    network = IPv4Network((min(addresses.values()), 24), strict=False)
    while max(addresses.values()) not in network:
        network = network.supernet()
    return str(network)


def _controller_flags_disabling_hpa(inventory: DumpInventory) -> tuple[str, ...] | None:
    autoscalers = inventory.list_by_kind(HorizontalPodAutoscaler)
    for each in autoscalers:
        inventory.add_user_note(
            "Switched off these autoscalers, which would scale down the idle simulated pods",
            namespaced_name(each),
        )
    return ("*", "-horizontalpodautoscaling") if autoscalers else None


def _build_snapshot_contents(inventory: DumpInventory) -> SnapshotContents:
    """Builds the snapshot contents, with new resourceVersions. Objects that expire, such as Events, get one
    etcd lease per TTL. The TTL doubles as the lease ID.
    """
    keys = [
        KeyValue(
            key,
            Codec(resource.objects).encode(with_metadata(obj, "resource_version", "")),
            at,
            at,
            1,
            resource.ttl,
        )
        for at, (key, (resource, obj)) in enumerate(inventory.stored.items(), 2)
        if not key.startswith(PROCESS_LEASE_PREFIXES)
    ]
    leases = tuple(LeaseSnapshot(ttl, ttl) for ttl in sorted({kv.lease for kv in keys} - {0}))
    return SnapshotContents(revision=len(inventory.stored) + 2, keys=tuple(keys), leases=leases)
