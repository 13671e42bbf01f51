"""Defaults of NetworkPolicies and IngressClasses.

Source of the semantics: pkg/apis/networking/v1/defaults.go.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.types.networking_v1 import IngressClass, NetworkPolicy, NetworkPolicySpec

_PORTS: Final = make_field_defaulter(ports=make_field_defaulter(protocol="TCP"))


def _default_policy_types(spec: NetworkPolicySpec) -> NetworkPolicySpec:
    if spec.policy_types:
        return spec
    return replace(spec, policy_types=("Ingress", "Egress") if spec.egress else ("Ingress",))


_RULES: Final = make_field_defaulter(ingress=_PORTS, egress=_PORTS)

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        IngressClass: make_field_defaulter(
            spec=make_field_defaulter(parameters=make_field_defaulter(scope="Cluster"))
        ),
        NetworkPolicy: make_field_defaulter(spec=lambda spec: _RULES(_default_policy_types(spec))),
    }
)
