"""Defaults of HorizontalPodAutoscalers of autoscaling/v1.

Source of the semantics: pkg/apis/autoscaling/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.autoscaling_v1 import HorizontalPodAutoscaler

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {HorizontalPodAutoscaler: make_field_defaulter(spec=make_field_defaulter(min_replicas=1))}
)
