"""The rules of APIServices.

Source of the semantics: kube-aggregator's pkg/apis/apiregistration/validation.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.types.apiregistration_v1 import APIService, APIServiceSpec, ServiceReference
from kube.api.validation.rules import KindValidators, make_update_validator_from_create
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import Complaints

MAX_GROUP_PRIORITY: Final = 20000
MAX_VERSION_PRIORITY: Final = 1000

_STATUSES: Final = ("True", "False", "Unknown")


def validate_api_service(api_service: APIService, field: Field) -> None:
    spec = api_service.spec
    wanted = f"{spec.version}.{spec.group}"

    def check_name(name: str, prefix: bool) -> Complaints:
        if complaints := names.check_path_segment_name(name, prefix):
            return complaints
        return () if name == wanted else (f'must be `spec.version+"."+spec.group`: {quote(wanted)}',)

    validate_object_meta(api_service.metadata, False, check_name, field, any_finalizer=True)
    _validate_group_version(spec, field.child("spec"))
    if spec.service is None:
        _validate_local_api_service(spec, field.child("spec"))
    else:
        _validate_service(spec.service, field.child("spec", "service"))
        if spec.insecure_skip_tls_verify and spec.ca_bundle:
            detail = "may not be true if caBundle is present"
            field.child("spec", "insecureSkipTLSVerify").report_invalid(True, detail)


def _validate_group_version(spec: APIServiceSpec, field: Field) -> None:
    at = field.child("group")
    if spec.group:
        at.check(spec.group, names.check_dns1123_subdomain)
    elif spec.version != "v1":
        at.required("only v1 may have an empty group and it better be legacy kube")
    field.child("version").check(spec.version, names.check_dns1035_label)
    for name, priority, most in (
        ("groupPriorityMinimum", spec.group_priority_minimum, MAX_GROUP_PRIORITY),
        ("versionPriority", spec.version_priority, MAX_VERSION_PRIORITY),
    ):
        if not 0 < priority <= most:
            field.child(name).report_invalid(priority, f"must be positive and less than {most}")


def _validate_local_api_service(spec: APIServiceSpec, field: Field) -> None:
    if spec.ca_bundle:
        detail = "local APIServices may not have a caBundle"
        field.child("caBundle").report_invalid(f"{len(spec.ca_bundle)} bytes", detail)
    if spec.insecure_skip_tls_verify:
        detail = "local APIServices may not have insecureSkipTLSVerify"
        field.child("insecureSkipTLSVerify").report_invalid(True, detail)


def _validate_service(service: ServiceReference, field: Field) -> None:
    field.require_attributes(service, "namespace", "name")
    field.child("port").check_with_single_joined_error(
        service.port or 0, names.check_port_number, "port is not valid: "
    )


def validate_api_service_status_update(new: APIService, old: APIService, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field, any_finalizer=True)
    for at, condition in field.child("status", "conditions").iter_items(new.status.conditions):
        if condition.status not in _STATUSES:
            at.child("status").add_not_supported_error(condition.status, _STATUSES)


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        APIService: KindValidators(
            validate_api_service,
            make_update_validator_from_create(validate_api_service, any_finalizer=True),
            {"status": validate_api_service_status_update},
        ),
    }
)
