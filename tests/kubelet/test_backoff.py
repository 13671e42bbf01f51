"""The kubelet's back-off: it doubles from 10 s to 300 s, and starts again after 10 minutes without a
failure.
"""

import pytest

from kube.kubelet.backoff import PerKeyBackoff


def test_it_doubles_up_to_the_maximum():
    backoff, now, delays = PerKeyBackoff(), 1000.0, []
    for _ in range(8):
        now = max(now, backoff.next_attempt_time("a", now))
        backoff.next("a", now, now)
        delays.append(backoff.get("a"))
    assert delays == [10, 20, 40, 80, 160, 300, 300, 300]


def test_a_key_without_failures_is_due_immediately():
    assert PerKeyBackoff().next_attempt_time("a", 5.0) == 5.0
    assert PerKeyBackoff().retry_time_after_last_attempt("a", 5.0) == 5.0
    assert PerKeyBackoff().get("a") == 0


@pytest.mark.parametrize(("quiet", "delay"), [(600.0, 20), (600.1, 10)])
def test_it_starts_over_after_ten_quiet_minutes(quiet, delay):
    backoff = PerKeyBackoff()
    backoff.next("a", 0.0, 0.0)
    assert backoff.next_attempt_time("a", quiet) == (quiet + 10 if delay == 20 else quiet)
    backoff.next("a", quiet, quiet)
    assert backoff.get("a") == delay


def test_a_maximum_below_the_initial_delay_is_the_delay():
    backoff, delays = PerKeyBackoff(10.0, 3.0), []
    for now in (0.0, 3.0, 6.0):
        backoff.next("a", now, now)
        delays.append(backoff.get("a"))
    assert delays == [3, 3, 3]


def test_the_quiet_time_can_be_set():
    backoff = PerKeyBackoff(1.0, 3.0, forgotten=600.0)
    backoff.next("a", 0.0, 0.0)
    backoff.next("a", 600.0, 600.0)
    assert backoff.get("a") == 2
    backoff.next("a", 1200.1, 1200.1)
    assert backoff.get("a") == 1


def test_keys_are_independent():
    backoff = PerKeyBackoff()
    backoff.next("a", 0.0, 0.0)
    assert backoff.next_attempt_time("b", 1.0) == 1.0
