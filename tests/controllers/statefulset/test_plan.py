"""The next step of a stateful set, and its status."""

import pytest
from claims import claim
from msgspec.structs import replace
from objects import meta, selector, template

from kube.api.types.apps_v1 import (
    RollingUpdateStatefulSetStrategy,
    StatefulSet,
    StatefulSetOrdinals,
    StatefulSetPersistentVolumeClaimRetentionPolicy,
    StatefulSetSpec,
    StatefulSetStatus,
    StatefulSetUpdateStrategy,
)
from kube.api.types.core_v1 import PodCondition, PodStatus
from kube.apimachinery.meta.v1 import OwnerReference
from kube.apimachinery.time import time_from_unix_seconds
from kube.controllers.statefulset.identity import build_pod
from kube.controllers.statefulset.plan import (
    StatefulSetSnapshot,
    calculate_status,
    plan_next_pod_actions,
    seconds_until_available,
)
from kube.controllers.statefulset.retention import desired_owner_references

NOW = 1_700_000_000.0


def stateful_set(replicas=3, *, start=0, strategy="RollingUpdate", current=0, **spec):
    rolling = {key: spec.pop(key) for key in ("partition", "max_unavailable") if key in spec}
    update = StatefulSetUpdateStrategy(
        type=strategy, rolling_update=RollingUpdateStatefulSetStrategy(**rolling) if rolling else None
    )
    return StatefulSet(
        metadata=meta(uid="uid-web", generation=2),
        spec=StatefulSetSpec(
            replicas=replicas,
            selector=selector(),
            template=template(),
            service_name="web",
            update_strategy=update,
            ordinals=StatefulSetOrdinals(start=start) if start else None,
            volume_claim_templates=(claim("data"),),
            **spec,
        ),
        status=StatefulSetStatus(current_replicas=current),
    )


def view(of, pods):
    """``pods`` has a letter for each number: n(ew), o(ld), capital if it is ready; f(ailed), x if it is being deleted, and
    - if it is missing.
    """
    start = of.spec.ordinals.start if of.spec.ordinals else 0
    found = {}
    for number, letter in enumerate(pods, start):
        if letter != "-":
            pod = build_pod(of, of.spec.template, "old" if letter in "oO" else "new", number)
            conditions = ()
            if letter in "NOx":
                since = time_from_unix_seconds(NOW - 10)
                conditions = (PodCondition(type="Ready", status="True", last_transition_time=since),)
            phase = {"f": "Failed", "n": "Pending", "o": "Pending"}.get(letter, "Running")
            gone = time_from_unix_seconds(NOW) if letter == "x" else None
            metadata = replace(pod.metadata, uid=f"uid-{number}", deletion_timestamp=gone)
            found[number] = replace(
                pod, metadata=metadata, status=PodStatus(phase=phase, conditions=conditions)
            )
    return StatefulSetSnapshot(of, found, "old", "new", NOW)


def step(of, pods):
    found = plan_next_pod_actions(view(of, pods))
    gone = [int(pod.metadata.name.rpartition("-")[2]) for pod in (*found.ended, *found.delete, *found.revise)]
    return found.create, gone


PARALLEL = {"pod_management_policy": "Parallel"}
STEPS = {
    "the first pod": ({}, "", [0], []),
    "not the next one before it is ready": ({}, "n", [], []),
    "not the next one before it is available": ({"min_ready_seconds": 60}, "N", [], []),
    "the next one": ({}, "N", [1], []),
    "from another start": ({"start": 5}, "N", [6], []),
    "all at once": (PARALLEL, "n", [1, 2], []),
    "no more than a burst": ({"replicas": 2**31 - 1, **PARALLEL}, "N", list(range(1, 501)), []),
    "a gap": ({}, "N-N", [1], []),
    "an ended pod is replaced": ({}, "NfN", [], [1]),
    "the highest surplus pod": ({"replicas": 1}, "NNN", [], [2]),
    "the next surplus pod only after the first": ({"replicas": 1}, "NNx", [], []),
    "no surplus pod while a lower one is ill": ({"replicas": 1}, "NNnn", [], []),
    "a surplus pod that is ill itself": ({"replicas": 1}, "NNn", [], [2]),
    "all surplus pods": ({"replicas": 1, **PARALLEL}, "NnN", [], [2, 1]),
    "the highest old pod": ({}, "OOO", [], [2]),
    "the next old pod": ({}, "OON", [], [1]),
    "no old pod before the new one is ready": (PARALLEL, "OOn", [], []),
    "old pods below the partition stay": ({"partition": 2}, "OON", [], []),
    "two at a time": ({"max_unavailable": 2}, "OOO", [], [2, 1]),
    "half of them": ({"max_unavailable": "70%", "partition": 1}, "OOO", [], [2, 1]),
    "one is unavailable already": ({"max_unavailable": 2, **PARALLEL}, "OOn", [], [1]),
    "an ill old pod only once": ({"max_unavailable": 2, **PARALLEL}, "OOo", [], [2, 1]),
    "no old pod before the surplus is gone": ({"replicas": 1}, "OO", [], [1]),
    "no surplus pod twice": ({"replicas": 1, **PARALLEL}, "NNx", [], [1]),
    "only the user deletes": ({"strategy": "OnDelete"}, "OOO", [], []),
}


@pytest.mark.parametrize(("spec", "pods", "create", "delete"), STEPS.values(), ids=STEPS)
def test_the_next_step_is_planned(spec, pods, create, delete):
    assert step(stateful_set(**spec), pods) == (create, delete)


def test_new_pods_have_the_old_revision_where_the_update_has_not_arrived():
    during = view(stateful_set(current=2), "")
    assert [during.revision_for(number) for number in range(3)] == ["old", "old", "new"]
    canary = view(stateful_set(partition=1, start=3), "")
    assert [canary.revision_for(number) for number in (3, 4)] == ["old", "new"]


def test_a_pod_has_a_name_and_claims_of_its_own():
    pod = build_pod(stateful_set(), template(), "new", 1)
    assert (pod.metadata.name, pod.spec.hostname, pod.spec.subdomain) == ("web-1", "web-1", "web")
    assert pod.metadata.labels == {
        "app": "web",
        "apps.kubernetes.io/pod-index": "1",
        "controller-revision-hash": "new",
        "statefulset.kubernetes.io/pod-name": "web-1",
    }
    (volume,) = pod.spec.volumes
    assert volume.persistent_volume_claim.claim_name == "data-web-1"


def test_the_status_counts_revisions():
    found = calculate_status(view(stateful_set(min_ready_seconds=60), "OoNx"), 0)
    counts = (found.replicas, found.ready_replicas, found.available_replicas)
    assert counts == (4, 3, 0)
    assert (found.current_replicas, found.updated_replicas) == (2, 1)
    assert (found.current_revision, found.update_revision, found.observed_generation) == ("old", "new", 2)
    assert seconds_until_available(view(stateful_set(min_ready_seconds=60), "ON")) == 50


def test_an_update_is_over_when_all_pods_are_new_and_ready():
    done = calculate_status(view(stateful_set(), "NNN"), 0)
    assert (done.current_revision, done.current_replicas) == ("new", 3)
    assert calculate_status(view(stateful_set(), "NNn"), 0).current_revision == "old"


POLICIES = {
    "nothing by default": (None, 1, None),
    "with the set": (("Delete", "Retain"), 1, "StatefulSet"),
    "with the pod when the set shrinks": (("Retain", "Delete"), 7, "Pod"),
    "not with a pod that stays": (("Retain", "Delete"), 1, None),
    "with either": (("Delete", "Delete"), 7, "Pod"),
}


@pytest.mark.parametrize(("policy", "number", "expected"), POLICIES.values(), ids=POLICIES)
def test_pvcs_are_deleted_by_the_retention_policy(policy, number, expected):
    made = policy and StatefulSetPersistentVolumeClaimRetentionPolicy(
        when_deleted=policy[0], when_scaled=policy[1]
    )
    of = stateful_set(persistent_volume_claim_retention_policy=made)
    pod = build_pod(of, template(), "new", number)
    found = desired_owner_references(claim(), of, pod)
    assert [reference.kind for reference in found] == ([expected] if expected else [])
    held = claim()
    again = replace(held, metadata=replace(held.metadata, owner_references=found))
    assert desired_owner_references(again, of, pod) == found


def test_a_pvc_with_another_controller_is_left_alone():
    policy = StatefulSetPersistentVolumeClaimRetentionPolicy(when_deleted="Delete", when_scaled="Retain")
    of = stateful_set(persistent_volume_claim_retention_policy=policy)
    other = OwnerReference(api_version="v1", kind="Disk", name="d", uid="d", controller=True)
    held = claim()
    held = replace(held, metadata=replace(held.metadata, owner_references=(other,)))
    assert desired_owner_references(held, of, build_pod(of, template(), "new", 0)) == (other,)


@pytest.mark.parametrize(
    ("pods", "revision", "current"), [("NNN", "new", 3), ("ONN", "old", 1), ("nNN", "old", 0)]
)
def test_a_set_whose_pods_are_deleted_by_hand_finishes_its_update(pods, revision, current):
    status = calculate_status(view(stateful_set(strategy="OnDelete"), pods), 0)
    assert (status.current_revision, status.current_replicas) == (revision, current)


@pytest.mark.parametrize(
    ("pods", "most", "gone"), [("oOO", 1, [0]), ("ooo", 1, [2, 1, 0]), ("oOO", 2, [0, 2])]
)
def test_old_pods_that_are_unavailable_are_replaced_whatever_the_budget(pods, most, gone):
    assert step(stateful_set(pod_management_policy="Parallel", max_unavailable=most), pods) == ([], gone)
