"""Defaults of HorizontalPodAutoscalers of autoscaling/v1.

Source of the semantics: pkg/apis/autoscaling/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types.autoscaling_v1 import HorizontalPodAutoscaler

DEFAULTS: Final[Mapping[type, Default]] = {
    HorizontalPodAutoscaler: field_defaults(spec=field_defaults(min_replicas=1))
}
