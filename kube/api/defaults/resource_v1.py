"""Defaults of ResourceClaims.

Source of the semantics: pkg/apis/resource/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types.resource_v1 import (
    DeviceSubRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimTemplate,
)

EXACT_COUNT: Final = "ExactCount"
_TOLERATIONS: Final = field_defaults(tolerations=field_defaults(operator="Equal"))
_EXACT: Final = field_defaults(allocation_mode=EXACT_COUNT)


def _default_request(request: ExactDeviceRequest | DeviceSubRequest) -> ExactDeviceRequest | DeviceSubRequest:
    request = _EXACT(_TOLERATIONS(request))
    return request if request.count or request.allocation_mode != EXACT_COUNT else replace(request, count=1)


_REQUEST: Final = field_defaults(exactly=_default_request, first_available=_default_request)
_SPEC: Final = field_defaults(devices=field_defaults(requests=_REQUEST))

DEFAULTS: Final[Mapping[type, Default]] = {
    ResourceClaim: field_defaults(
        spec=_SPEC,
        status=field_defaults(allocation=field_defaults(devices=field_defaults(results=_TOLERATIONS))),
    ),
    ResourceClaimTemplate: field_defaults(spec=field_defaults(spec=_SPEC)),
}
