"""Volumes and devices."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from kube.api.helpers.nodes import ATTACH_DETACH_ANNOTATION
from kube.api.helpers.pods import is_pod_terminal
from kube.api.helpers.volumes import iter_pod_pvcs
from kube.api.types.core_v1 import Node, PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.resource_v1 import DeviceTaintRule, ResourceClaim
from kube.api.types.storage_v1 import VolumeAttachment
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.checkers.settled.view import Check, View


def volumes(view: View) -> Iterator[str]:
    for volume in view.of(PersistentVolume):
        claim_ref = volume.spec.claim_ref
        if volume.status.phase != "Bound" or claim_ref is None or claim_ref.uid not in view.uids:
            yield f"volume {volume.metadata.name} is {volume.status.phase}, and its claim is {claim_ref}"
    for claim in view.of(PersistentVolumeClaim):
        wanted, held = claim.spec.resources.requests["storage"], claim.status.capacity.get("storage")
        if claim.status.phase == "Bound" and wanted != held:
            yield f"claim {meta_namespace_key(claim)} wants {wanted} and has {held}"


def attachments(view: View) -> Iterator[str]:
    """A disk is attached to one of the nodes whose pods use it and whose kubelets want that."""
    managed = {
        node.metadata.name for node in view.of(Node) if ATTACH_DETACH_ANNOTATION in node.metadata.annotations
    }
    users: dict[str, set[str]] = defaultdict(set)
    for pod in view.of(Pod):
        if pod.spec.node_name in managed and not is_pod_terminal(pod):
            for name, _ in iter_pod_pvcs(pod):
                users[f"{pod.metadata.namespace}/{name}"].add(pod.spec.node_name)
    found: dict[str, list[str]] = defaultdict(list)
    for each in view.of(VolumeAttachment):
        if each.status.attached and each.spec.source.persistent_volume_name:
            found[each.spec.source.persistent_volume_name].append(each.spec.node_name)
    for volume in view.of(PersistentVolume):
        claim = volume.spec.claim_ref
        wanted = (
            users[f"{claim.namespace}/{claim.name}"] if claim and volume.spec.host_path is None else set()
        )
        there = found[volume.metadata.name]
        if len(there) != bool(wanted) or not wanted.issuperset(there):
            yield f"disk {volume.metadata.name} is attached to {there}, and its pods are on {sorted(wanted)}"


def devices(view: View) -> Iterator[str]:
    running = {pod.metadata.uid for pod in view.of(Pod) if not is_pod_terminal(pod)}
    broken = [
        rule.spec.device_selector.device for rule in view.of(DeviceTaintRule) if rule.spec.device_selector
    ]
    for claim in view.of(ResourceClaim):
        for user in claim.status.reserved_for:
            if user.uid not in running:
                yield f"claim {meta_namespace_key(claim)} keeps its device for {user.name}, which has ended"
        allocation = claim.status.allocation
        for device in allocation.devices.results if allocation is not None else ():
            if device.device in broken and claim.status.reserved_for:
                yield f"claim {meta_namespace_key(claim)} is in use and has the broken device {device.device}"


CHECKS: Final[tuple[Check, ...]] = (volumes, attachments, devices)
