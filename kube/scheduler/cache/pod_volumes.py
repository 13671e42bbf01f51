"""Indexes the pods that use PVCs or disks, by node and by PVC."""

from collections.abc import Iterable
from typing import Final

from kube.api.helpers.volumes import pod_pvc_keys
from kube.api.types.core_v1 import Pod

_NO_NODES: Final[dict[int, int]] = {}


class PodVolumeUsageIndex:
    def __init__(self) -> None:
        self.pods: dict[int, dict[str, Pod]] = {}
        """Maps each node index to the node's pods that use storage, by UID."""
        self._users: dict[str, dict[int, int]] = {}
        """For each PVC, maps node indexes to the number of pods on that node that use the PVC."""
        self._followers: list[set[int]] = []

    def add_or_remove_pod(self, row: int, pod: Pod, sign: int) -> None:
        if sign > 0:
            self.pods.setdefault(row, {})[pod.metadata.uid] = pod
        else:
            pods = self.pods[row]
            del pods[pod.metadata.uid]
            if not pods:
                del self.pods[row]
        for key in pod_pvc_keys(pod):
            rows = self._users.setdefault(key, {})
            rows[row] = rows.get(row, 0) + sign
            if not rows[row]:
                del rows[row]
                if not rows:
                    del self._users[key]
        for changed in self._followers:
            changed.add(row)

    def nodes_using_pvc(self, claim: str) -> Iterable[int]:
        return self._users.get(claim, _NO_NODES)

    def subscribe_to_changed_nodes(self) -> set[int]:
        """Returns a set of node indexes that is updated in place. It starts with all nodes that have pods
        with storage, and a node is added whenever such a pod on it changes.
        """
        changed = set(self.pods)
        self._followers.append(changed)
        return changed
