"""Defaults of NetworkPolicies and IngressClasses.

Source of the semantics: pkg/apis/networking/v1/defaults.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, field_defaults
from kube.api.types.networking_v1 import IngressClass, NetworkPolicy, NetworkPolicySpec

_PORTS: Final = field_defaults(ports=field_defaults(protocol="TCP"))


def _default_policy_types(spec: NetworkPolicySpec) -> NetworkPolicySpec:
    if spec.policy_types:
        return spec
    return replace(spec, policy_types=("Ingress", "Egress") if spec.egress else ("Ingress",))


_RULES: Final = field_defaults(ingress=_PORTS, egress=_PORTS)

DEFAULTS: Final[Mapping[type, Default]] = {
    IngressClass: field_defaults(spec=field_defaults(parameters=field_defaults(scope="Cluster"))),
    NetworkPolicy: field_defaults(spec=lambda spec: _RULES(_default_policy_types(spec))),
}
