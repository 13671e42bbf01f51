"""Defaults of token requests.

Source of the semantics: pkg/apis/authentication/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.authentication_v1 import TokenRequest

TOKEN_LIFETIME: Final = 3600
"""The default token lifetime, in seconds."""

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {TokenRequest: make_field_defaulter(spec=make_field_defaulter(expiration_seconds=TOKEN_LIFETIME))}
)
