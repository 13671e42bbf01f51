"""Validates Endpoints.

Source of the semantics: pkg/apis/core/validation.
"""

from kube.api.types.core_v1 import EndpointAddress, EndpointPort, Endpoints
from kube.api.validation import checks
from kube.api.validation.containers import PROTOCOLS
from kube.api.validation_base.field import Field, passes_validation
from kube.api.validation_base.metadata import validate_object_meta
from kube.apimachinery import names
from kube.base.cache import memoize


def validate_endpoints(endpoints: Endpoints, field: Field) -> None:
    validate_object_meta(endpoints.metadata, True, names.name_is_dns_subdomain, field)
    for at, subset in field.child("subsets").iter_items(endpoints.subsets):
        if not subset.addresses and not subset.not_ready_addresses:
            at.required("must specify `addresses` or `notReadyAddresses`")
        at.child("addresses").validate_each(subset.addresses, _validate_address)
        at.child("notReadyAddresses").validate_each(subset.not_ready_addresses, _validate_address)
        for port_field, port in at.child("ports").iter_items(subset.ports):
            _validate_port(port, len(subset.ports) > 1, port_field)


def _validate_address(address: EndpointAddress, field: Field) -> None:
    if not _is_valid_address(address.ip, address.hostname, address.node_name):
        _report_address_errors(address, field)


@memoize(16384)
def _is_valid_address(ip: str, hostname: str, node_name: str | None) -> bool:
    """The result is cached, because every update of Endpoints repeats their addresses. It holds for all
    feature gates, because the default ones are the strictest.
    """
    address = EndpointAddress(ip=ip, hostname=hostname, node_name=node_name)
    return passes_validation(_report_address_errors, address)


def _report_address_errors(address: EndpointAddress, field: Field) -> None:
    field.child("ip").check(address.ip, checks.make_legacy_ip_validator(field))
    field.check_attributes_if_set(
        address, hostname=names.check_dns1123_label, node_name=names.name_is_dns_subdomain
    )
    checks.validate_non_special_ip(address.ip, field.child("ip"))


def _validate_port(port: EndpointPort, require_name: bool, field: Field) -> None:
    if require_name and not port.name:
        field.child("name").required()
    elif port.name:
        field.child("name").check(port.name, names.check_dns1123_label)
    field.child("port").check(port.port, names.check_port_number)
    field.child("protocol").require_one_of(port.protocol, PROTOCOLS)
    field.check_attributes_if_set(port, app_protocol=names.check_label_key)
