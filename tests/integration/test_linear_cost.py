"""No function's calls per object grow with the number of different objects. `cluster/scaling` has the times."""

import cProfile
import gc
from collections import Counter

import pytest

pytest.importorskip("uvloop")  # the benchmark needs it, and Windows has none

from benchmarks.cluster.scaling import Workload
from kube import Cluster
from kube.api.types import admissionregistration_v1 as admission
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.admission.policies.hooks import CompiledPolicyCache
from kube.apiserver.backend.managed_fields import ManagedFieldsTracker
from kube.base.clock import LoopClock
from kube.client.cache import store
from kube.controllers import clusterrole_aggregation
from kube.controllers.framework import ownership
from kube.simulation.loop import run

FEW = 16
MANY = 80


@pytest.fixture(autouse=True)
def without_garbage_collection():
    """The finalizers of earlier tests' garbage would count as calls of whichever function is running."""
    gc.disable()
    yield
    gc.enable()


async def count_calls_per_unit(kind: str, count: int) -> Counter[str]:
    """Returns how many calls each function makes. Waiting for a time slice is left out."""
    # The work on one node may grow with its pods, of which it has at most 110.
    nodes = 50 if kind in ("HorizontalPodAutoscaler", "ResourceClaim") else 2
    async with Cluster(nodes=nodes, clock=LoopClock(1.7e9), seed=1) as cluster:
        workload = Workload(cluster, kind, count)
        with cProfile.Profile() as profile:
            await workload.create()
            await workload.delete()
    calls = Counter()
    for entry in profile.getstats():
        if not isinstance(entry.code, str) and not entry.code.co_filename.endswith("checkpoints.py"):
            calls[entry.code.co_qualname] += sum(each.callcount for each in entry.calls or ()) / count
    return calls


@pytest.mark.long
@pytest.mark.parametrize(
    "kind",
    [
        "CustomResourceDefinition",
        "HorizontalPodAutoscaler",
        "PodAntiAffinity",
        "PodDisruptionBudget",
        "ReplicaSetBesideOrphans",
        "ResourceClaim",
        "ResourceQuota",
        "Service",
        "ValidatingAdmissionPolicy",
    ],
)
def test_the_calls_per_object_do_not_grow_with_the_number_of_objects(kind, monkeypatch):
    # Small namespaces are scanned on purpose.
    monkeypatch.setattr(store, "_LARGE_NAMESPACE_SIZE", 0)
    monkeypatch.setattr(ownership, "_MAX_SCANNED_ORPHANS", 0)
    few = run(count_calls_per_unit(kind, FEW))
    many = run(count_calls_per_unit(kind, MANY))
    grown = {name: (few[name], calls) for name, calls in many.items() if calls > 2.5 * few[name] + MANY / 4}
    assert not grown


@pytest.mark.long
def test_pods_of_different_owners_share_the_updates_of_their_managed_fields(monkeypatch):
    computed = []
    compute = ManagedFieldsTracker._managed_fields_after_update

    def record_kind(self, *args, **options):
        computed.append(self._kind)
        return compute(self, *args, **options)

    monkeypatch.setattr(ManagedFieldsTracker, "_managed_fields_after_update", record_kind)
    run(count_calls_per_unit("ReplicaSet", 2 * FEW))
    assert computed.count("Pod") < FEW


@pytest.mark.long
def test_roles_that_no_rule_selects_are_not_aggregated(monkeypatch):
    seen = set()
    aggregate = clusterrole_aggregation.aggregate_rules

    def record_names(role, roles):
        seen.update(each.metadata.name for each in roles)
        return aggregate(role, roles)

    monkeypatch.setattr(clusterrole_aggregation, "aggregate_rules", record_names)
    run(count_calls_per_unit("ClusterRole", MANY))
    assert "view" in seen
    assert f"unit-{MANY - 1}" not in seen


def test_a_new_policy_does_not_rebuild_the_others():
    def build(name):
        metadata = ObjectMeta(name=name)
        spec = admission.ValidatingAdmissionPolicyBindingSpec(policy_name=name)
        binding = admission.ValidatingAdmissionPolicyBinding(metadata=metadata, spec=spec)
        return admission.ValidatingAdmissionPolicy(metadata=metadata), binding

    policies, bindings = zip(build("a"), build("b"), strict=True)
    cache = CompiledPolicyCache(repr)
    [before] = cache.get_policies_with_bindings(policies[:1], bindings[:1])
    assert cache.get_policies_with_bindings(policies, bindings)[0] is before
