"""Validates pod status updates.

Source of the semantics: pkg/apis/core/validation; KEP-753 (sidecars).
"""

from collections.abc import Collection, Sequence
from typing import Final

from kube.api.helpers.restarts import has_restart_all_containers_rule, should_restart
from kube.api.types import core_v1 as v1
from kube.api.validation import checks, container_statuses
from kube.api.validation.pod_annotations import validate_pod_annotations_update
from kube.api.validation_base.field import Field, passes_validation
from kube.api.validation_base.metadata import validate_object_meta_update
from kube.apimachinery import names
from kube.base.cache import memoize_recent_calls

_SYSTEM_CONDITIONS: Final = frozenset({"PodScheduled", "Ready", "Initialized"})
_NEGATIVE: Final = "must be a non-negative integer"


def validate_pod_status_update(new: v1.Pod, old: v1.Pod, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_pod_annotations_update(new, old, field.child("metadata", "annotations"))
    status, before = new.status, old.status
    if not _are_conditions_valid(status.conditions):
        _validate_conditions(status.conditions, field.child("status", "conditions"))
    if new.spec.node_name != old.spec.node_name:
        field.child("status", "nodeName").forbidden("may not be changed directly")
    nominated = status.nominated_node_name
    if nominated and nominated != before.nominated_node_name:
        at = field.child("status", "nominatedNodeName")
        at.check(nominated, names.name_is_dns_subdomain)
        if old.spec.node_name and "ClearingNominatedNodeNameAfterBinding" in field.features:
            at.forbidden("may not be set on pods that are already bound to a node")
    if status.observed_generation < 0:
        field.child("status", "observedGeneration").report_invalid(status.observed_generation, _NEGATIVE)
    if before.qos_class:  # qosClass may be set if it is missing, as in a pod restored from a cluster dump.
        field.child("status", "qosClass").check_immutable(status.qos_class, before.qos_class)
    _validate_container_transitions(new, old, field.child("status"))
    if status.resource_claim_statuses:
        at = field.child("status", "resourceClaimStatuses")
        container_statuses.validate_claim_statuses(status.resource_claim_statuses, new.spec, at)
    if status.extended_resource_claim_status is not None:
        at = field.child("status", "extendedResourceClaimStatus")
        container_statuses.validate_extended_resource_claim(
            status.extended_resource_claim_status, new.spec, at
        )
    _validate_ips(
        [each.ip for each in status.pod_ips],
        [each.ip for each in before.pod_ips],
        field.child("status", "podIPs"),
    )
    _validate_host_ips(status, before, field.child("status", "hostIPs"))
    container_statuses.validate_container_statuses(new, field.child("status"))


def _validate_conditions(conditions: Sequence[v1.PodCondition], field: Field) -> None:
    for at, condition in field.iter_items(conditions):
        if condition.observed_generation < 0:
            at.child("observedGeneration").report_invalid(condition.observed_generation, _NEGATIVE)
        if condition.type not in _SYSTEM_CONDITIONS and (complaints := names.check_label_key(condition.type)):
            at.child("Type").report_invalid(condition.type, *complaints)


@memoize_recent_calls
def _are_conditions_valid(conditions: Sequence[v1.PodCondition]) -> bool:
    """Returns whether the conditions are valid. The result is cached, because pods that start together on a
    kubelet have identical conditions.
    """
    return passes_validation(_validate_conditions, conditions)


def _validate_container_transitions(new: v1.Pod, old: v1.Pod, field: Field) -> None:
    """Rejects a status that restarts a terminated container against its restart policy."""
    spec, after, before = old.spec, new.status, old.status
    if not (
        before.container_statuses or before.init_container_statuses or before.ephemeral_container_statuses
    ):
        return  # No container has run yet.
    for name, now, then, containers in (
        ("containerStatuses", after.container_statuses, before.container_statuses, spec.containers),
        (
            "initContainerStatuses",
            after.init_container_statuses,
            before.init_container_statuses,
            spec.init_containers,
        ),
        (
            "ephemeralContainerStatuses",
            after.ephemeral_container_statuses,
            before.ephemeral_container_statuses,
            (),
        ),
    ):
        if now is then:
            continue
        for status_field, status in field.child(name).iter_items(then):
            if status.state.terminated is not None and not _is_transition_allowed(
                status, now, containers, spec
            ):
                status_field.child("state").forbidden("may not be transitioned to non-terminated state")


def _is_transition_allowed(
    status: v1.ContainerStatus,
    now: Sequence[v1.ContainerStatus],
    containers: Sequence[v1.Container],
    spec: v1.PodSpec,
) -> bool:
    """Returns whether a terminated container may change from ``status`` to its new status in ``now``."""
    found = next((each for each in now if each.name == status.name), None)
    if found is None or found.state.terminated is not None:
        return True
    # ``containers`` is empty for ephemeral containers, which never restart.
    if containers and has_restart_all_containers_rule(spec):
        return True
    terminated = status.state.terminated
    container = next((each for each in containers if each.name == status.name), None)
    return (
        container is not None
        and terminated is not None
        and should_restart(container, spec, terminated.exit_code)
    )


def _validate_host_ips(new: v1.PodStatus, old: v1.PodStatus, field: Field) -> None:
    addresses = [each.ip for each in new.host_ips]
    if addresses and new.host_ip != addresses[0]:
        field.index(0).child("ip").report_invalid(addresses[0], "must be equal to `hostIP`")
    _validate_ips(addresses, [each.ip for each in old.host_ips], field)


def _validate_ips(addresses: Sequence[str], before: Collection[str], field: Field) -> None:
    """Validates the IP addresses in a pod's status. The format is not checked for addresses that are already
    in ``before``.
    """
    for at, address in field.iter_items(addresses):
        if address not in before:
            at.check(address, checks.make_legacy_ip_validator(field))
    if len(addresses) > 1 and (len(addresses) > 2 or not checks.is_dual_stack(addresses)):
        detail = "may specify no more than one IP for each IP family"
        field.report_invalid([{"IP": address} for address in addresses], detail)
