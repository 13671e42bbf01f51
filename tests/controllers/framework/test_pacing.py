import pytest

from kube.controllers.framework.pacing import DELAY_PER_POD, MIN_PODS_TO_THROTTLE, ReconcileThrottle
from tests.clock import FakeClock


@pytest.fixture
def clock():
    return FakeClock()


@pytest.fixture
def pacing(clock):
    return ReconcileThrottle(clock.monotonic)


def test_a_small_owner_never_waits(pacing):
    pacing.throttle_by_pod_count("a", 1, MIN_PODS_TO_THROTTLE - 1)
    assert pacing.defer_if_throttled("a", 1) is None


def test_a_large_one_rests_in_proportion(pacing, clock):
    pacing.throttle_by_pod_count("a", 1, 1000)
    assert pacing.defer_if_throttled("a", 1).requeue_after == pytest.approx(1000 * DELAY_PER_POD)
    clock.advance(1000 * DELAY_PER_POD)
    assert pacing.defer_if_throttled("a", 1) is None


def test_a_new_generation_does_not_wait(pacing):
    pacing.throttle_by_pod_count("a", 1, 1000)
    assert pacing.defer_if_throttled("a", 2) is None


def test_what_a_burst_has_left_does_not_wait(pacing):
    pacing.throttle_by_pod_count("a", 1, 1000, more=True)
    assert pacing.defer_if_throttled("a", 1) is None


def test_no_rest_is_longer_than_the_longest(clock):
    pacing = ReconcileThrottle(clock.monotonic, pace=1.0, longest=2.0)
    pacing.throttle_by_pod_count("a", 1, 1000)
    assert pacing.defer_if_throttled("a", 1).requeue_after == pytest.approx(2.0)
