"""Limits how fast an autoscaler changes the replica count. Modelled on normalizeDesiredReplicas and
normalizeDesiredReplicasWithBehaviors in pkg/controller/podautoscaler/horizontal.go, and on KEP-853.
"""

from math import ceil
from typing import Final

from msgspec import Struct, field

from kube.api.types.autoscaling_v2 import HorizontalPodAutoscalerSpec, HPAScalingRules

DOWNSCALE_WINDOW: Final = 300
"""The default scale-down stabilization window, in seconds."""

Reason = tuple[str, str]
"""The reason and the message of a condition."""

STABLE: Final = ("ReadyForNewScale", "recommended size matches current size")
DESIRED_WITHIN_RANGE: Final = ("DesiredWithinRange", "the desired count is within the acceptable range")
_RATE_LIMIT_MESSAGE: Final = "the desired replica count is {} faster than the maximum scale rate"
_REPLICA_LIMIT_MESSAGE: Final = "the desired replica count is {} than the {} replica count"
TOO_FAST_UP: Final = ("ScaleUpLimit", _RATE_LIMIT_MESSAGE.format("increasing"))
TOO_FAST_DOWN: Final = ("ScaleDownLimit", _RATE_LIMIT_MESSAGE.format("decreasing"))
TOO_MANY_REPLICAS: Final = ("TooManyReplicas", _REPLICA_LIMIT_MESSAGE.format("more", "maximum"))
TOO_FEW_REPLICAS: Final = ("TooFewReplicas", _REPLICA_LIMIT_MESSAGE.format("less", "minimum"))
_STABILIZED_MESSAGE: Final = (
    "recent recommendations were {} than current one, applying the {} recent recommendation"
)
STABILIZED_UP: Final = ("ScaleUpStabilized", _STABILIZED_MESSAGE.format("lower", "lowest"))
STABILIZED_DOWN: Final = ("ScaleDownStabilized", _STABILIZED_MESSAGE.format("higher", "highest"))


class ScalingHistory(Struct):
    """The recent recommendations as (time, replicas) pairs, and the recent scaling events as (time, change) pairs."""

    recommendations: list[tuple[float, int]] = field(default_factory=list)
    changes: list[tuple[float, int]] = field(default_factory=list)

    def drop_history_before(self, before: float) -> None:
        self.recommendations = [each for each in self.recommendations if each[0] >= before]
        self.changes = [each for each in self.changes if each[0] >= before]

    def recommendations_since(self, since: float, wanted: int) -> list[int]:
        return [wanted, *(number for time, number in self.recommendations if time > since)]


def history_retention_seconds(spec: HorizontalPodAutoscalerSpec) -> int:
    """Returns how many seconds of history the autoscaler's rules need."""
    rules = () if spec.behavior is None else (spec.behavior.scale_up, spec.behavior.scale_down)
    seconds = [DOWNSCALE_WINDOW]
    for each in rules:
        if each is not None:
            seconds += [
                each.stabilization_window_seconds or 0,
                *(one.period_seconds for one in each.policies),
            ]
    return max(seconds)


def stabilize_recommendation(
    history: ScalingHistory, current: int, wanted: int, spec: HorizontalPodAutoscalerSpec, now: float
) -> tuple[int, Reason]:
    """Applies the stabilization windows to ``wanted``, and records it as a new recommendation."""
    behavior = spec.behavior
    if behavior is None:
        found = max(history.recommendations_since(now - DOWNSCALE_WINDOW, wanted))
        reason = STABILIZED_DOWN
    else:
        up = _stabilization_window(behavior.scale_up, 0)
        down = _stabilization_window(behavior.scale_down, DOWNSCALE_WINDOW)
        at_least, at_most = (
            min(history.recommendations_since(now - up, wanted)),
            max(history.recommendations_since(now - down, wanted)),
        )
        found = min(max(current, at_least), at_most)
        reason = STABILIZED_UP if wanted >= current else STABILIZED_DOWN
    history.recommendations.append((now, wanted))
    return found, STABLE if found == wanted else reason


def _stabilization_window(rules: HPAScalingRules | None, default: int) -> int:
    seconds = None if rules is None else rules.stabilization_window_seconds
    return default if seconds is None else seconds


def apply_scaling_limits(
    history: ScalingHistory, current: int, wanted: int, spec: HorizontalPodAutoscalerSpec, now: float
) -> tuple[int, Reason]:
    """Clamps ``wanted`` to the replica bounds and the scaling rate limits."""
    least, most = 1 if spec.min_replicas is None else spec.min_replicas, spec.max_replicas
    behavior = spec.behavior
    if behavior is None and wanted < least:
        return least, TOO_FEW_REPLICAS
    if behavior is None or wanted > current:
        reach = max(2 * current, 4)
        if behavior is not None:
            reach = max(current, _compute_scale_limit(history, current, behavior.scale_up, now, 1))
        if wanted > min(most, reach):
            return (reach, TOO_FAST_UP) if reach < most else (most, TOO_MANY_REPLICAS)
    elif wanted < current:
        reach = min(current, _compute_scale_limit(history, current, behavior.scale_down, now, -1))
        if wanted < max(least, reach):
            return (reach, TOO_FAST_DOWN) if reach > least else (least, TOO_FEW_REPLICAS)
    return wanted, DESIRED_WITHIN_RANGE


def _compute_scale_limit(
    history: ScalingHistory, current: int, rules: HPAScalingRules | None, now: float, sign: int
) -> int:
    """Returns the replica limit that the scaling policies currently impose. This is the upper limit if
    ``sign`` is 1, and the lower limit if it is -1.
    """
    if rules is None or rules.select_policy == "Disabled":
        return current
    allowed: list[int] = []
    for policy in rules.policies:
        start = current - sum(
            change for time, change in history.changes if time > now - policy.period_seconds
        )
        if policy.type == "Pods":
            allowed.append(start + sign * policy.value)
        else:
            share = start * (100 + sign * policy.value) / 100
            allowed.append(ceil(share) if sign > 0 else int(share))
    furthest = max if (sign > 0) != (rules.select_policy == "Min") else min
    return furthest(allowed, default=current)
