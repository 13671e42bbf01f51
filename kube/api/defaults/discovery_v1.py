"""Defaults of EndpointSlices.

Source of the semantics: pkg/apis/discovery/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.discovery_v1 import EndpointSlice

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {EndpointSlice: make_field_defaulter(ports=make_field_defaulter(name="", protocol="TCP"))}
)
