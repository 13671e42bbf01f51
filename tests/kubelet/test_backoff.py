"""The kubelet's back-off: it doubles from 10 s to 300 s, and starts again after 10 minutes without a
failure.
"""

import pytest

from kube.kubelet.backoff import PerKeyBackoff
from tests.models import for_each_seed


@pytest.mark.parametrize(
    ("settings", "delays"),
    [({}, [0, 10, 20, 40, 80, 160, 300]), ({"maximum": 3, "forgotten": 600}, [0, 3])],
)
@for_each_seed
def test_each_key_has_a_delay_that_doubles_until_ten_quiet_minutes_have_passed(rng, settings, delays):
    backoff, now = PerKeyBackoff(**settings), 0
    attempts = {"a": [], "b": []}
    for key in rng.choices("ab", k=100):
        now += rng.choice([1, 20, 50] * 4 + [600, 601])
        earlier = attempts[key]
        delay = delays[min(len(earlier), len(delays) - 1)]
        assert backoff.get(key) == delay
        if earlier and now - earlier[-1] > 600:
            earlier.clear()
        assert backoff.next_attempt_time(key, now) == (now + delay if earlier else now)
        assert backoff.retry_time_after_last_attempt(key, now) == (earlier[-1] + delay if earlier else now)
        backoff.next(key, now, now + 5)
        now += 5
        earlier.append(now)
