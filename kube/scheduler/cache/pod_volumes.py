"""The pods that use claims or disks, by row and by claim."""

from collections.abc import Iterable
from typing import Final

from kube.api.helpers.volumes import claim_keys
from kube.api.types.core_v1 import Pod

_NOWHERE: Final[dict[int, int]] = {}


class PodVolumes:
    def __init__(self) -> None:
        self.pods: dict[int, dict[str, Pod]] = {}
        """The pods of each row, by uid."""
        self._users: dict[str, dict[int, int]] = {}
        """For each claim, the number of pods on each row that use it."""
        self._followers: list[set[int]] = []

    def count(self, row: int, pod: Pod, sign: int) -> None:
        if sign > 0:
            self.pods.setdefault(row, {})[pod.metadata.uid] = pod
        else:
            pods = self.pods[row]
            del pods[pod.metadata.uid]
            if not pods:
                del self.pods[row]
        for key in claim_keys(pod):
            rows = self._users.setdefault(key, {})
            rows[row] = rows.get(row, 0) + sign
            if not rows[row]:
                del rows[row]
                if not rows:
                    del self._users[key]
        for changed in self._followers:
            changed.add(row)

    def rows_of(self, claim: str) -> Iterable[int]:
        return self._users.get(claim, _NOWHERE)

    def follow(self) -> set[int]:
        """Returns a set to which the row of each further change is added. It has all rows with such pods already."""
        changed = set(self.pods)
        self._followers.append(changed)
        return changed
