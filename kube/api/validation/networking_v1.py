"""Maps each networking.k8s.io/v1 type to its validation rules."""

from collections.abc import Mapping
from typing import Final

from kube.api.types import networking_v1
from kube.api.validation import ingress, network_policy, service_cidr
from kube.api.validation.rules import (
    KindValidators,
    chain_create_and_update_validators,
    validate_metadata_only,
)

RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        networking_v1.Ingress: KindValidators(
            ingress.validate_ingress,
            ingress.validate_ingress_update,
            {"status": ingress.validate_ingress_status_update},
        ),
        networking_v1.IngressClass: KindValidators(
            ingress.validate_ingress_class, ingress.validate_ingress_class_update
        ),
        networking_v1.IPAddress: KindValidators(
            service_cidr.validate_ip_address,
            chain_create_and_update_validators(
                service_cidr.validate_ip_address, service_cidr.validate_ip_address_update
            ),
        ),
        networking_v1.NetworkPolicy: KindValidators(
            network_policy.validate_network_policy, network_policy.validate_network_policy_update
        ),
        networking_v1.ServiceCIDR: KindValidators(
            service_cidr.validate_service_cidr,
            service_cidr.validate_service_cidr_update,
            {"status": validate_metadata_only},
        ),
    }
)
