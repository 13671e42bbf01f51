"""Defaults of ResourceClaims.

Source of the semantics: pkg/apis/resource/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final, cast

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.resource_v1 import (
    DeviceSubRequest,
    ExactDeviceRequest,
    ResourceClaim,
    ResourceClaimTemplate,
)

EXACT_COUNT: Final = "ExactCount"
_TOLERATIONS: Final = make_field_defaulter(tolerations=make_field_defaulter(operator="Equal"))
_ALLOCATION_MODE_DEFAULTER: Final = make_field_defaulter(allocation_mode=EXACT_COUNT)


def _apply_device_request_defaults(
    request: ExactDeviceRequest | DeviceSubRequest,
) -> ExactDeviceRequest | DeviceSubRequest:
    request = cast("ExactDeviceRequest | DeviceSubRequest", _ALLOCATION_MODE_DEFAULTER(_TOLERATIONS(request)))
    return request if request.count or request.allocation_mode != EXACT_COUNT else replace(request, count=1)


_REQUEST: Final = make_field_defaulter(
    exactly=_apply_device_request_defaults, first_available=_apply_device_request_defaults
)
_SPEC: Final = make_field_defaulter(devices=make_field_defaulter(requests=_REQUEST))

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        ResourceClaim: make_field_defaulter(
            spec=_SPEC,
            status=make_field_defaulter(
                allocation=make_field_defaulter(devices=make_field_defaulter(results=_TOLERATIONS))
            ),
        ),
        ResourceClaimTemplate: make_field_defaulter(spec=make_field_defaulter(spec=_SPEC)),
    }
)
