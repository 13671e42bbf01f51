"""Defaults of PodGroups. Source of the semantics: the default markers in k8s.io/api/scheduling/v1beta1."""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.scheduling_v1beta1 import DisruptionMode, PodGroup, PodGroupSpec, SingleDisruptionMode


def _default_disruption_mode(spec: PodGroupSpec) -> PodGroupSpec:
    return (
        spec
        if spec.disruption_mode is not None
        else replace(spec, disruption_mode=DisruptionMode(single=SingleDisruptionMode()))
    )


DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {PodGroup: make_field_defaulter(spec=_default_disruption_mode)}
)
