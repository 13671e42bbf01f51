"""Defaults of APIServices: the port of the server behind them.

Source of the semantics: kube-aggregator's pkg/apis/apiregistration/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types.apiregistration_v1 import APIService

DEFAULTS: Final[Mapping[type, Default]] = {
    APIService: field_defaults(spec=field_defaults(service=field_defaults(port=443)))
}
