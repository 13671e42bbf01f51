"""How fast an autoscaler may change the number of pods."""

import pytest

from kube.api.types.autoscaling_v2 import (
    HorizontalPodAutoscalerBehavior,
    HorizontalPodAutoscalerSpec,
    HPAScalingPolicy,
    HPAScalingRules,
)
from kube.controllers.podautoscaler.rules import (
    ScalingHistory,
    apply_scaling_limits,
    history_retention_seconds,
    stabilize_recommendation,
)

NOW = 1000.0


def spec(up=None, down=None, least=1, most=10):
    behavior = HorizontalPodAutoscalerBehavior(scale_up=up, scale_down=down) if up or down else None
    return HorizontalPodAutoscalerSpec(min_replicas=least, max_replicas=most, behavior=behavior)


def rules(*policies, select="Max", window=None):
    made = tuple(HPAScalingPolicy(type=type_, value=value, period_seconds=60) for type_, value in policies)
    return HPAScalingRules(policies=made, select_policy=select, stabilization_window_seconds=window)


BOTH = ("Pods", 1), ("Percent", 50)
LIMITS = {
    "in range": (spec(), 3, 5, 5, "DesiredWithinRange"),
    "too many": (spec(most=5), 3, 6, 5, "TooManyReplicas"),
    "too few": (spec(least=2), 3, 1, 2, "TooFewReplicas"),
    "at most twice as many": (spec(most=100), 5, 50, 10, "ScaleUpLimit"),
    "a few are always allowed": (spec(), 1, 10, 4, "ScaleUpLimit"),
    "the larger step up": (spec(up=rules(*BOTH)), 4, 10, 6, "ScaleUpLimit"),
    "the smaller step up": (spec(up=rules(*BOTH, select="Min")), 4, 10, 5, "ScaleUpLimit"),
    "no step up": (spec(up=rules(*BOTH, select="Disabled")), 4, 10, 4, "ScaleUpLimit"),
    "the larger step down": (spec(down=rules(*BOTH)), 8, 1, 4, "ScaleDownLimit"),
    "the smaller step down": (spec(down=rules(*BOTH, select="Min")), 8, 1, 7, "ScaleDownLimit"),
    "a step below the minimum": (spec(down=rules(*BOTH), least=6), 8, 1, 6, "TooFewReplicas"),
    "a step above the maximum": (spec(up=rules(*BOTH), most=5), 4, 9, 5, "TooManyReplicas"),
}


@pytest.mark.parametrize(("of", "current", "wanted", "expected", "reason"), LIMITS.values(), ids=LIMITS)
def test_the_change_is_limited(of, current, wanted, expected, reason):
    found, (said, _) = apply_scaling_limits(ScalingHistory(), current, wanted, of, NOW)
    assert (found, said) == (expected, reason)


def test_earlier_changes_count_until_their_period_is_over():
    of = spec(up=rules(("Pods", 2)))
    history = ScalingHistory(changes=[(NOW - 50, 2)])
    assert apply_scaling_limits(history, 4, 9, of, NOW)[0] == 4
    assert apply_scaling_limits(history, 4, 9, of, NOW + 20)[0] == 6


def test_the_highest_recent_recommendation_counts():
    history = ScalingHistory([(NOW - 200, 5)])
    assert stabilize_recommendation(history, 5, 2, spec(), NOW) == (
        5,
        (
            "ScaleDownStabilized",
            "recent recommendations were higher than current one, applying the highest recent recommendation",
        ),
    )
    assert stabilize_recommendation(history, 5, 2, spec(), NOW + 150)[0] == 2


def test_stabilization_windows_apply_in_both_directions():
    of = spec(up=rules(window=60), down=rules(window=0))
    history = ScalingHistory([(NOW - 30, 3)])
    found, (reason, _) = stabilize_recommendation(history, 3, 8, of, NOW)
    assert (found, reason) == (3, "ScaleUpStabilized")
    assert stabilize_recommendation(history, 3, 1, of, NOW)[0] == 1, "at once"
    assert history_retention_seconds(of) == 300
    assert history_retention_seconds(spec(down=rules(window=900))) == 900
    history.drop_history_before(NOW)
    assert [number for _, number in history.recommendations] == [8, 1]
