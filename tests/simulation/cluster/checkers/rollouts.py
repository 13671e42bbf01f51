"""Checks every scaled ReplicaSet: a rollout never exceeds maxSurge or maxUnavailable."""

from math import ceil, floor
from typing import Any, Final

from kube.api.types.apps_v1 import Deployment, ReplicaSet
from kube.apimachinery.meta.accessor import controller_of
from tests.simulation.cluster.known_versions import KnownVersions
from tests.simulation.store.checkers.violation import ViolationError

DESIRED: Final = "deployment.kubernetes.io/desired-replicas"


class RolloutChecker:
    """``known``: the versions of objects that the controller manager may have acted on."""

    def __init__(self, known: KnownVersions) -> None:
        self._known = known
        self._sets: dict[str, dict[str, ReplicaSet]] = {}
        """By the uid of the Deployment, then by that of the ReplicaSet."""
        self.checked = 0

    def written(self, revision: int, old: Any, new: Any) -> None:
        """Raises ViolationError."""
        known = new if old is None else old
        if not isinstance(known, ReplicaSet):
            return
        owner = controller_of(known.metadata)
        if owner is None:
            return
        sets = self._sets.setdefault(owner.uid, {})
        if new is None:
            sets.pop(known.metadata.uid, None)
            return
        sets[new.metadata.uid] = new
        before = 0 if old is None else old.spec.replicas or 0
        after = new.spec.replicas or 0
        versions = [each for each in self._known.of(owner.uid) if isinstance(each, Deployment)]
        if after == before or not versions:
            return
        self.checked += 1
        if after > before:
            self._check_surge(revision, new, sets, versions)
        elif all(_is_rolling(each, old) for each in versions):
            self._check_unavailable(revision, old, new, sets, versions)

    def _check_surge(
        self, revision: int, new: ReplicaSet, sets: dict[str, ReplicaSet], versions: list[Deployment]
    ) -> None:
        total = sum(each.spec.replicas or 0 for each in sets.values())
        most = max((each.spec.replicas or 0) + _part(each, "max_surge") for each in versions)
        if total > most:
            raise ViolationError(
                "a rollout never exceeds maxSurge",
                f"{new.metadata.name} was scaled to {new.spec.replicas} at revision {revision}:"
                f" {total} pods in all, of at most {most}",
            )

    def _check_unavailable(
        self,
        revision: int,
        old: ReplicaSet,
        new: ReplicaSet,
        sets: dict[str, ReplicaSet],
        versions: list[Deployment],
    ) -> None:
        """Uses the highest number of available pods that the controller may know of for each ReplicaSet. Pods that
        are not available are removed first and do not count.
        """
        available = {uid: self._available(uid) for uid in sets}
        kept = {uid: min(available[uid], each.spec.replicas or 0) for uid, each in sets.items()}
        fewest = min((each.status.available_replicas for each in self._known.of(new.metadata.uid)), default=0)
        if fewest <= (new.spec.replicas or 0):
            return  # as far as the controller knows, it removes only pods that are not available
        least = min((each.spec.replicas or 0) - _part(each, "max_unavailable") for each in versions)
        if sum(kept.values()) < least:
            raise ViolationError(
                "a rollout never exceeds maxUnavailable",
                f"{new.metadata.name} was scaled from {old.spec.replicas} to {new.spec.replicas} at "
                f"revision {revision}: that leaves {sum(kept.values())} available pods, but at least "
                f"{least} are required",
            )

    def _available(self, uid: str) -> int:
        return max((each.status.available_replicas for each in self._known.of(uid)), default=0)


def _is_rolling(deployment: Deployment, old: ReplicaSet) -> bool:
    """Whether the ReplicaSet is scaled down in favour of a newer one, and not because the user wants fewer pods."""
    spec = deployment.spec
    return spec.strategy.type == "RollingUpdate" and old.metadata.annotations.get(DESIRED) == str(
        spec.replicas
    )


def _part(deployment: Deployment, name: str) -> int:
    """The number of pods that maxSurge or maxUnavailable allows. A percentage of the first is rounded up, of
    the second down.
    """
    rolling = deployment.spec.strategy.rolling_update
    wanted = getattr(rolling, name) if rolling is not None else 0
    if not isinstance(wanted, str):
        return int(wanted or 0)
    share = int(wanted.removesuffix("%")) * (deployment.spec.replicas or 0) / 100
    return ceil(share) if name == "max_surge" else floor(share)
