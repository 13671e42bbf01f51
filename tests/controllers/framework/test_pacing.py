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
