"""Defaults of PriorityClasses.

Source of the semantics: pkg/apis/scheduling/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.scheduling_v1 import PriorityClass

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        PriorityClass: make_field_defaulter(preemption_policy="PreemptLowerPriority"),
    }
)
