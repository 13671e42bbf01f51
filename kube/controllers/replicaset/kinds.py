"""The differences between ReplicaSets and ReplicationControllers."""

from collections.abc import Callable
from typing import Any, Final

from msgspec import Struct

from kube.api.types.apps_v1 import ReplicaSet, ReplicaSetCondition
from kube.api.types.core_v1 import ReplicationController, ReplicationControllerCondition
from kube.apimachinery.labels import Selector, selector_from_set
from kube.controllers.framework.ownership import parse_owner_selector


class ReplicaOwnerKind(Struct, frozen=True):
    """Describes ReplicaSet or ReplicationController. ``counts_terminating`` says whether its status has
    terminatingReplicas.
    """

    name: str
    type: type[Any]
    kind: str
    group: str
    selector: Callable[[Any], Selector]
    condition: Callable[..., Any]
    counts_terminating: bool


REPLICA_SET: Final = ReplicaOwnerKind(
    name="replicaset",
    type=ReplicaSet,
    kind="ReplicaSet",
    group="apps",
    selector=parse_owner_selector,
    condition=ReplicaSetCondition,
    counts_terminating=True,
)

REPLICATION_CONTROLLER: Final = ReplicaOwnerKind(
    name="replicationcontroller",
    type=ReplicationController,
    kind="ReplicationController",
    group="",
    selector=lambda owner: selector_from_set(owner.spec.selector),
    condition=ReplicationControllerCondition,
    counts_terminating=False,
)
