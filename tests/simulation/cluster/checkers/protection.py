"""Checks every write: an object that others use does not disappear, and a disk is attached to one node at a time."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kube.api.helpers.pods import is_pod_terminal, pod_group_key
from kube.api.helpers.volumes import BOUND, iter_pod_pvcs
from kube.api.types.core_v1 import PersistentVolume, PersistentVolumeClaim, Pod
from kube.api.types.scheduling_v1beta1 import PodGroup
from kube.api.types.storage_v1 import VolumeAttachment, VolumeAttributesClass
from kube.client.keys import meta_namespace_key
from kube.controllers.volume.pods import have_containers_stopped
from tests.simulation.store.checkers.violation import ViolationError


def _claims(pod: Pod) -> Iterable[str]:
    """Only a kubelet uses claims."""
    if not pod.spec.node_name or is_pod_terminal(pod) or have_containers_stopped(pod):
        return ()
    return [f"{pod.metadata.namespace}/{name}" for name, _ in iter_pod_pvcs(pod)]


def _group(pod: Pod) -> Iterable[str]:
    key = pod_group_key(pod)
    return () if key is None or is_pod_terminal(pod) else (key,)


def _class(claim: PersistentVolumeClaim) -> Iterable[str]:
    name = claim.spec.volume_attributes_class_name
    return (name,) if name else ()


_USERS: Final[Mapping[type, tuple[type, Callable[[Any], Iterable[str]]]]] = {
    PersistentVolumeClaim: (Pod, _claims),
    PodGroup: (Pod, _group),
    VolumeAttributesClass: (PersistentVolumeClaim, _class),
}
"""For each kind that is protected, the kind of its users, and the keys of the objects that one of them uses."""


class ProtectionChecker:
    def __init__(self) -> None:
        self._used: dict[tuple[type, str], dict[str, int]] = {}
        """The users of each protected object, and the revision since which they use it."""
        self._marked: dict[str, int] = {}
        """The revision at which each object was marked for deletion, by uid."""
        self._attached: dict[str, str] = {}
        """The node that has a disk, or will have it."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        known = old if new is None else new
        kind, uid = type(known), known.metadata.uid
        for protected, (user, used_by) in _USERS.items():
            if kind is user:
                self._note(revision, protected, used_by, old, new)
        if new is not None and new.metadata.deletion_timestamp is not None:
            self._marked.setdefault(uid, revision)
        marked = self._marked.pop(uid, None) if new is None else None
        if marked is not None and (kind in _USERS or kind is PersistentVolume):
            self._check(revision, marked, known)
        if kind is VolumeAttachment:
            self._attach(revision, old, new)

    def _note(
        self, revision: int, protected: type, used_by: Callable[[Any], Iterable[str]], old: Any, new: Any
    ) -> None:
        uid = (old or new).metadata.uid
        before, after = (() if each is None else used_by(each) for each in (old, new))
        for key in before:
            if key not in after:
                self._used[protected, key].pop(uid, None)
        for key in after:
            self._used.setdefault((protected, key), {}).setdefault(uid, revision)

    def _check(self, revision: int, marked: int, obj: Any) -> None:
        """Users that came after the deletion had been asked for don't count."""
        self.checked += 1
        if isinstance(obj, PersistentVolume):
            is_used = obj.status.phase == BOUND
        else:
            users = self._used.get((type(obj), meta_namespace_key(obj)), {})
            is_used = any(since < marked for since in users.values())
        if is_used:
            raise ViolationError(
                "nothing disappears while it is in use",
                f"{obj.kind} {meta_namespace_key(obj)} was in use and is gone at revision {revision}",
            )

    def _attach(self, revision: int, old: VolumeAttachment | None, new: VolumeAttachment | None) -> None:
        """A simulated disk can be attached to only one node at a time."""
        attachment = old if new is None else new
        assert attachment is not None
        node, disk = attachment.spec.node_name, attachment.spec.source.persistent_volume_name or ""
        if new is None:
            del self._attached[disk]
            return
        self.checked += 1
        other = self._attached.setdefault(disk, node)
        if other != node:
            raise ViolationError(
                "a disk is attached to one node at a time",
                f"{disk} is attached to {other}, and at revision {revision} to {node}",
            )
