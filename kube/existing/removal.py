"""Decides in which order the test's objects are deleted, and what is forced when."""

import math
from collections.abc import Collection
from datetime import datetime
from enum import IntEnum, auto
from typing import Final

from kube.existing.journal import Journal
from kube.existing.objects import CONTAINERS, CRDS, Inventory, Item

ABANDONED_SECONDS: Final = 1.0
"""How long a finalizer stays after the deletion, if the test's own operator has added it and has ended."""
FINALIZER_SECONDS: Final = 30.0
"""The same for one that the test has written, and that an operator may serve."""
SILENT_CONTROLLER_SECONDS: Final = 90.0
"""A namespace controller that has reported nothing for this long is taken to be turned off."""

_FREEING_FINALIZERS: Final = (
    "customresourcecleanup.apiextensions.k8s.io",
    "external-provisioner.volume.kubernetes.io/finalizer",
    "kubernetes.io/pv-controller",
    "service.kubernetes.io/load-balancer-cleanup",
)
"""Without these, stored objects, a disk or a load balancer would be left behind."""
_CONTROLLER_FINALIZERS: Final = (
    "foregroundDeletion",
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "kubernetes.io/vac-protection",
    "networking.k8s.io/service-cidr-finalizer",
    "orphan",
    "resource.kubernetes.io/delete-protection",
    "scheduling.k8s.io/podgroup-protection",
)
"""The controller manager removes these when no other object needs their protection."""
_JOB_TRACKING: Final = "batch.kubernetes.io/job-tracking"
_BUILT_IN_FINALIZERS: Final = frozenset((*_FREEING_FINALIZERS, *_CONTROLLER_FINALIZERS, _JOB_TRACKING))
_NAMESPACE_FAILURES: Final = (
    "NamespaceDeletionContentFailure",
    "NamespaceDeletionDiscoveryFailure",
    "NamespaceDeletionGroupVersionParsingFailure",
)


class RemovalStage(IntEnum):
    """An operator needs its Secrets, its namespace and its own pods until it has finalized its objects."""

    FINALIZED_CUSTOM = auto()
    FINALIZED_BUILT_IN = auto()
    CUSTOM = auto()
    """These may get a finalizer at the last moment, or make an operator create the objects above again."""
    FINALIZED_CONTAINER = auto()
    REST = auto()


def find_stage(item: Item) -> RemovalStage:
    is_finalized = not _BUILT_IN_FINALIZERS.issuperset(item.finalizers)
    if item.resource in CONTAINERS:
        return RemovalStage.FINALIZED_CONTAINER if is_finalized else RemovalStage.REST
    if item.is_custom:
        return RemovalStage.FINALIZED_CUSTOM if is_finalized else RemovalStage.CUSTOM
    return RemovalStage.FINALIZED_BUILT_IN if is_finalized else RemovalStage.REST


def choose_deletions(own: list[Item], replacements: Collection[str] = ()) -> list[Item]:
    """Returns those of the test's objects that may be deleted now. Who has created them does not matter.

    ``replacements`` has the UIDs of objects that come back for as long as their cause exists. The next stage may hold
    that cause, so it is deleted together with a new one. Once that one is terminating, it is waited for again.
    """
    stages = {each.uid: find_stage(each) for each in own}
    awaited = (each for each in own if each.is_terminating or each.uid not in replacements)
    last = min((stages[each.uid] for each in awaited), default=RemovalStage.REST)
    if last is RemovalStage.REST:
        return own
    by_uid = {each.uid: each for each in own}
    chosen: dict[str, Item] = {}
    for each in own:
        if stages[each.uid] <= last:
            chosen |= _find_roots(each, by_uid)
    emptied = {(each.resource, each.name) for each in chosen.values() if each.resource in CONTAINERS}
    for each in own:
        if {("namespaces", each.namespace), (CRDS, each.resource)} & emptied:
            chosen[each.uid] = each
    return list(chosen.values())


def _find_roots(item: Item, own: dict[str, Item]) -> dict[str, Item]:
    """An owner would replace a deleted dependent, and its operator may want to remove them in its own order."""
    roots = {}
    seen = {item.uid}
    pending = [item]
    while pending:
        current = pending.pop()
        owners = [
            own[uid] for uid in sorted(current.owners) if uid in own and own[uid].resource not in CONTAINERS
        ]
        # An owner that is deleted in the foreground waits for its dependents.
        owners = [each for each in owners if "foregroundDeletion" not in each.finalizers]
        if not owners:
            roots[current.uid] = current
        pending += [each for each in owners if each.uid not in seen]
        seen |= current.owners
    return roots or {item.uid: item}  # owners can form a cycle


def has_controller_manager(inventory: Inventory) -> bool:
    """An API server alone, as envtest runs it, gives no namespace its ServiceAccount or the CA's ConfigMap."""
    signs = {("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt")}
    return "" in inventory.unread_groups or any(
        (each.resource, each.name) in signs and each.namespace == "kube-system"
        for each in inventory.items.values()
    )


def find_finalizer_timeout(
    name: str, item: Item, journal: Journal, *, is_watched: bool, has_controllers: bool
) -> float:
    """Returns after how many seconds the finalizer of a deleted object is removed, which may be never.

    ``is_watched`` says whether a client of the proxy still watches such objects, as a running operator does.
    """
    if name in _FREEING_FINALIZERS:
        return math.inf
    if name in _CONTROLLER_FINALIZERS:
        return math.inf if has_controllers else 0.0
    if name == _JOB_TRACKING:  # it only counts pods for a Job that goes too
        return FINALIZER_SECONDS
    has_other_operator = item.is_custom and not item.managers <= journal.managers
    if name in journal.added_finalizers:
        return FINALIZER_SECONDS if is_watched or has_other_operator else ABANDONED_SECONDS
    if name in journal.named_finalizers and not has_other_operator:
        return FINALIZER_SECONDS
    # An operator in the cluster serves it. Whether that is slow or broken, it may hold something outside the cluster.
    return math.inf


def plan_forced_finalization(
    namespace: Item, waited: float, now: Inventory, before: Inventory
) -> float | None:
    """Returns None unless a namespace that is terminating for ``waited`` seconds can't finish by itself. Otherwise
    returns for how many seconds its name must stay unused after it is forced.

    The namespace controller checks once that a namespace is terminating, and then deletes kind after kind by its name.
    So a pass that is under way would empty the next namespace of that name. After a failed pass, the controller starts
    another at any time, which should not take longer than the first.
    """
    if not namespace.spec.get("finalizers") or any(
        each.namespace == namespace.name for each in now.items.values()
    ):
        return None
    if not has_controller_manager(now):
        return 0.0
    conditions = namespace.tree.get("status", {}).get("conditions") or ()
    if not conditions or "kubernetes" not in namespace.spec["finalizers"]:  # it has not begun, or is done
        return 0.0 if waited >= SILENT_CONTROLLER_SECONDS else None
    failures = [
        each for each in conditions if each["type"] in _NAMESPACE_FAILURES and each["status"] == "True"
    ]
    # An API that was broken before the test is not about to recover, and has none of the test's objects.
    is_lasting = bool(now.unread_groups) and now.unread_groups <= before.unread_groups
    if not failures or not (is_lasting or waited >= FINALIZER_SECONDS):
        return None
    deleted = datetime.fromisoformat(namespace.metadata["deletionTimestamp"])
    reported = min(datetime.fromisoformat(each["lastTransitionTime"]) for each in conditions)
    return max((reported - deleted).total_seconds(), 0.0) + 1.0  # the timestamps have whole seconds
