"""Validates Leases.

Source of the semantics: pkg/apis/coordination/validation, KEP-4355 (strategies).
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.coordination_v1 import Lease, LeaseSpec
from kube.api.validation.rules import KindValidators
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_STRATEGIES: Final = ("OldestEmulationVersion",)


def validate_lease(lease: Lease, field: Field) -> None:
    validate_object_meta(lease.metadata, True, names.name_is_dns_subdomain, field, any_finalizer=True)
    _validate_spec(lease.spec, field.child("spec"))


def validate_lease_update(new: Lease, old: Lease, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    _validate_spec(new.spec, field.child("spec"))


def _validate_spec(spec: LeaseSpec, field: Field) -> None:
    duration = spec.lease_duration_seconds
    if duration is not None and duration <= 0:
        field.child("leaseDurationSeconds").report_invalid(duration, "must be greater than 0")
    field.child("leaseTransitions").check_non_negative(spec.lease_transitions)
    strategy = spec.strategy
    if strategy is not None:
        at = field.child("strategy", "strategy")
        if "/" in strategy:
            at.check(strategy, names.check_label_key)
        elif strategy not in _STRATEGIES:
            at.add_not_supported_error(strategy, _STRATEGIES)
    if spec.preferred_holder and not strategy:
        field.child("preferredHolder").forbidden("may only be specified if `strategy` is defined")


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {Lease: KindValidators(validate_lease, validate_lease_update)}
)
