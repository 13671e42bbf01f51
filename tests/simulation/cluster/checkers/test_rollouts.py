"""The checker of rollouts finds those that exceed maxSurge or maxUnavailable."""

import asyncio
from collections.abc import Callable

import pytest
from msgspec.structs import replace

from kube.api.types.apps_v1 import (
    Deployment,
    DeploymentSpec,
    DeploymentStrategy,
    ReplicaSet,
    ReplicaSetSpec,
    ReplicaSetStatus,
    RollingUpdateDeployment,
)
from kube.apimachinery.meta.v1 import ObjectMeta, OwnerReference
from kube.simulation import loop
from tests.simulation.cluster.checkers.rollouts import DESIRED, RolloutChecker
from tests.simulation.cluster.known_versions import KnownVersions
from tests.simulation.store.checkers.violation import ViolationError

OWNER = OwnerReference(api_version="apps/v1", kind="Deployment", name="web", uid="web", controller=True)


def deployment(replicas: int, surge: int | str, unavailable: int | str) -> Deployment:
    rolling = RollingUpdateDeployment(max_surge=surge, max_unavailable=unavailable)
    strategy = DeploymentStrategy(type="RollingUpdate", rolling_update=rolling)
    return Deployment(
        metadata=ObjectMeta(name="web", uid="web"), spec=DeploymentSpec(replicas=replicas, strategy=strategy)
    )


def replica_set(name: str, replicas: int, available: int = 0) -> ReplicaSet:
    return ReplicaSet(
        metadata=ObjectMeta(name=name, uid=name, owner_references=(OWNER,), annotations={DESIRED: "4"}),
        spec=ReplicaSetSpec(replicas=replicas),
        status=ReplicaSetStatus(available_replicas=available),
    )


def simulated(test: Callable[[RolloutChecker, KnownVersions], None]) -> None:
    async def main() -> None:
        known = KnownVersions((Deployment, ReplicaSet), asyncio.get_running_loop().time)
        test(RolloutChecker(known), known)

    loop.run(main())


@pytest.mark.parametrize(("surge", "most"), [(1, 1), ("25%", 1), ("26%", 2)])
def test_more_pods_than_max_surge_allows_are_found(surge: int | str, most: int) -> None:
    def test(checker: RolloutChecker, known: KnownVersions) -> None:
        known.add(deployment(4, surge, 0))
        checker.written(1, None, replica_set("old", 4))
        checker.written(2, None, replica_set("new", most))
        with pytest.raises(ViolationError, match="maxSurge"):
            checker.written(3, replica_set("new", most), replica_set("new", most + 1))

    simulated(test)


def test_fewer_pods_than_max_unavailable_allows_are_found() -> None:
    def test(checker: RolloutChecker, known: KnownVersions) -> None:
        known.add(deployment(4, 1, "49%"))
        old, new = replica_set("old", 4, 4), replica_set("new", 1)
        for each in (old, new):
            checker.written(1, None, each)
            known.add(each)
        checker.written(2, old, replica_set("old", 3, 4))
        with pytest.raises(ViolationError, match="maxUnavailable"):
            checker.written(3, replica_set("old", 3, 4), replica_set("old", 2, 4))
        known.add(replace(new, status=ReplicaSetStatus(available_replicas=1)))
        checker.written(4, replica_set("old", 3, 4), replica_set("old", 2, 4))

    simulated(test)


def test_pods_that_are_not_available_may_go_at_any_time() -> None:
    def test(checker: RolloutChecker, known: KnownVersions) -> None:
        known.add(deployment(4, 1, 0))
        old = replica_set("old", 4, 2)
        checker.written(1, None, old)
        known.add(old)
        checker.written(2, old, replica_set("old", 2, 2))

    simulated(test)
