"""Defaults of APIServices: the port of the server behind them.

Source of the semantics: kube-aggregator's pkg/apis/apiregistration/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.apiregistration_v1 import APIService

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {APIService: make_field_defaulter(spec=make_field_defaulter(service=make_field_defaulter(port=443)))}
)
