import pytest

from kube.api.types.core_v1 import Pod
from kube.controllers.framework.interface import Watch
from kube.controllers.framework.pacing import DELAY_PER_POD, MIN_PODS_TO_THROTTLE, ReconcileThrottle
from tests.clock import FakeClock
from tests.models import for_each_seed


@for_each_seed
def test_a_large_owner_waits_in_proportion_to_its_pods_unless_it_has_changed_or_has_more_to_do(rng):
    clock, ends = FakeClock(), {}
    pacing = ReconcileThrottle(clock.monotonic, longest=2000 * DELAY_PER_POD)
    for key in rng.choices("ab", k=100):
        clock.advance(rng.uniform(0, rng.choice([50, 1500])) * DELAY_PER_POD)
        generation, more = rng.choice([1, 1, 2]), rng.random() < 0.2
        left = ends.pop(key, {}).get(generation, 0) - clock.monotonic()
        result = pacing.defer_if_throttled(key, generation)
        assert (result and result.requeue_after) == (left if left > 0 else None)
        pods = rng.choice([MIN_PODS_TO_THROTTLE - 1, MIN_PODS_TO_THROTTLE, 1000, 5000])
        pacing.throttle_by_pod_count(key, generation, pods, more=more)
        if pods >= MIN_PODS_TO_THROTTLE and not more:
            ends[key] = {generation: clock.monotonic() + min(pods, 2000) * DELAY_PER_POD}


def test_a_watch_enqueues_a_throttled_key_once_for_the_end_of_each_delay():
    clock, later = FakeClock(), []
    pacing = ReconcileThrottle(clock.monotonic)
    watch = Watch(Pod, lambda _old, _new: ("large", "small"))
    keys = pacing.throttle_watch(watch, lambda *delayed: later.append(delayed)).keys
    for count in (1, 2):
        pacing.set_reconcile_delay("large", 1, 3)
        clock.advance(1)
        assert keys(None, None) == keys(None, None) == ["small"]
        assert later == [("large", 2)] * count
    clock.advance(2)
    assert keys(None, None) == ["large", "small"]


def test_a_watch_leaves_a_key_to_the_reconcile_that_has_postponed_it():
    pacing = ReconcileThrottle(FakeClock().monotonic)
    keys = pacing.throttle_watch(Watch(Pod, lambda _old, _new: ("large",)), pytest.fail).keys
    pacing.set_reconcile_delay("large", 1, 3)
    assert pacing.defer_if_throttled("large", 1).requeue_after == 3
    assert keys(None, None) == []
    pacing.forget("large")
    assert keys(None, None) == ["large"]


def test_a_change_during_a_reconcile_that_ended_a_delay_early_is_enqueued_again():
    pacing, later = ReconcileThrottle(FakeClock().monotonic), []
    watch = Watch(Pod, lambda _old, _new: ("large",))
    keys = pacing.throttle_watch(watch, lambda *delayed: later.append(delayed)).keys
    pacing.set_reconcile_delay("large", 1, 3)
    keys(None, None)
    assert pacing.defer_if_throttled("large", 2) is None
    keys(None, None)
    assert later == [("large", 3)] * 2
