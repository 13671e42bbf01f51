"""Validates Nodes.

Source of the semantics: pkg/apis/core/validation; the API page "Nodes".
"""

import re
from collections.abc import Sequence
from typing import Final

import msgspec

from kube.api.types.core_v1 import Node, NodeConfigSource
from kube.api.validation import checks
from kube.api.validation.resources import validate_resource_quantity
from kube.api.validation.scheduling import validate_taints
from kube.api.validation_base import metadata
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import DNS1123_SUBDOMAIN_MAX

_FEATURE: Final = re.compile(r"[A-Z][a-zA-Z0-9]*(/[a-zA-Z][a-zA-Z0-9]*)*")
_FEATURE_NAME_ERROR: Final = (
    "must start with an UpperCamelCase segment, with subsequent segments separated by '/' (e.g., MyFeature or "
    "MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
)


class _InternalNodeAddress(msgspec.Struct, frozen=True, rename="pascal"):
    """A node address, with the field names that upstream uses in error messages."""

    type: str
    address: str


def validate_node(node: Node, field: Field) -> None:
    metadata.validate_object_meta(node.metadata, False, names.name_is_dns_subdomain, field)
    validate_taints(node.spec.taints, field.child("metadata", "taints"))
    _validate_resources(node, field.child("status"))
    _validate_features(node.status.declared_features, field.child("status", "declaredFeatures"))
    cidrs, at = node.spec.pod_cidrs, field.child("spec", "podCIDRs")
    before = len(field.errors)
    at.validate_each_item(cidrs, checks.make_legacy_cidr_validator(field))
    if len(cidrs) > 1 and len(field.errors) == before:
        if len(cidrs) > 2 or not checks.is_dual_stack(cidrs):
            at.report_invalid(cidrs, "may specify no more than one CIDR for each IP family")
        for i, cidr in enumerate(cidrs):
            if cidr in cidrs[:i]:
                at.index(i).duplicate(cidr)


def _validate_resources(node: Node, field: Field) -> None:
    for at, quantities in field.iter_attribute_paths_and_values(node.status, "capacity", "allocatable"):
        for resource, quantity in quantities.items():
            validate_resource_quantity(resource, quantity, at.child(resource))


def _validate_features(features: Sequence[str], field: Field) -> None:
    """Requires feature names to be well formed, sorted and unique."""
    for i, feature in enumerate(features):
        if len(feature) > DNS1123_SUBDOMAIN_MAX:
            detail = f"must be no more than {DNS1123_SUBDOMAIN_MAX} characters"
        else:
            detail = "" if _FEATURE.fullmatch(feature) else _FEATURE_NAME_ERROR
        if i and features[i - 1] == feature:
            field.index(i).duplicate(feature)
        elif i and features[i - 1] > feature:
            field.index(i).report_invalid(feature, "list must be sorted alphabetically")
        if detail:
            field.index(i).report_invalid(feature, f"invalid feature name {quote(feature)}: {detail}")


def validate_node_update(new: Node, old: Node, field: Field) -> None:
    """Validates an update of the object or of its status.

    In the spec, taints and ``unschedulable`` may change freely. Other spec fields may only be set once.
    """
    metadata.validate_object_meta_update(new.metadata, old.metadata, field)
    _validate_resources(new, field.child("status"))
    _validate_features(new.status.declared_features, field.child("status", "declaredFeatures"))
    addresses = new.status.addresses
    for i, address in enumerate(addresses):
        if address in addresses[:i]:
            field.child("status", "addresses").index(i).duplicate(
                _InternalNodeAddress(address.type, address.address)
            )
    spec, before = new.spec, old.spec
    if before.pod_cidrs and spec.pod_cidrs != before.pod_cidrs:
        detail = 'node updates may not change podCIDR except from "" to valid'
        field.child("spec", "podCIDRs").forbidden(detail)
    if before.provider_id and spec.provider_id != before.provider_id:
        detail = 'node updates may not change providerID except from "" to valid'
        field.child("spec", "providerID").forbidden(detail)
    if spec.config_source is not None:
        _validate_config_source(spec.config_source, False, field.child("spec", "configSource"))
    if new.status.config is not None:
        config = field.child("status", "config")
        for at, source in config.non_null_attributes_with_paths(
            new.status.config, "assigned", "active", "last_known_good"
        ):
            _validate_config_source(source, True, at)
    validate_taints(spec.taints, field.child("metadata", "taints"))
    if spec.external_id != before.external_id:
        field.child("spec", "externalID").forbidden("may not be updated")


def _validate_config_source(source: NodeConfigSource, in_status: bool, field: Field) -> None:
    config_map = source.config_map
    if config_map is None:
        field.report_invalid(source, "exactly one reference subfield must be non-nil")
        return
    at = field.child("configMap")
    for name, value in (("uid", config_map.uid), ("resourceVersion", config_map.resource_version)):
        if in_status and not value:
            at.child(name).required(f"{name} must be set in status")
        elif not in_status and value:
            at.child(name).forbidden(f"{name} must not be set in spec")
    at.child("namespace").check_required(
        config_map.namespace, names.name_is_dns_label, "namespace must be set"
    )
    at.child("name").check_required(config_map.name, names.name_is_dns_subdomain, "name must be set")
    key = config_map.kubelet_config_key
    at.child("kubeletConfigKey").check_required(
        key, names.check_config_map_key, "kubeletConfigKey must be set"
    )
