"""Defaults of HorizontalPodAutoscalers: a CPU metric, and the missing parts of a partially specified
behavior.

Source of the semantics: pkg/apis/autoscaling/v2/defaults.go, KEP-853 (behavior).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types import autoscaling_v2 as v2

CPU_UTILIZATION: Final = 80
"""The default target utilization, as a percentage of the requested CPU."""
PERIOD: Final = 15

_TARGET: Final = v2.MetricTarget(type="Utilization", average_utilization=CPU_UTILIZATION)
_CPU: Final = v2.MetricSpec(type="Resource", resource=v2.ResourceMetricSource(name="cpu", target=_TARGET))
_HUNDRED_PERCENT_POLICY: Final = v2.HPAScalingPolicy(type="Percent", value=100, period_seconds=PERIOD)
_FOUR_PODS_POLICY: Final = v2.HPAScalingPolicy(type="Pods", value=4, period_seconds=PERIOD)
SCALE_UP: Final = v2.HPAScalingRules(
    stabilization_window_seconds=0, select_policy="Max", policies=(_FOUR_PODS_POLICY, _HUNDRED_PERCENT_POLICY)
)
SCALE_DOWN: Final = v2.HPAScalingRules(select_policy="Max", policies=(_HUNDRED_PERCENT_POLICY,))
"""The default rules for scaling down. The stabilization window is left unset, so that the HPA controller's
own setting applies.
"""

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        v2.HorizontalPodAutoscaler: make_field_defaulter(
            spec=make_field_defaulter(
                min_replicas=1,
                metrics=(_CPU,),
                behavior=make_field_defaulter(scale_up=SCALE_UP, scale_down=SCALE_DOWN),
            )
        )
    }
)
