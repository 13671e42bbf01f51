"""Validates environment variables and downward API field references.

Source of the semantics: pkg/apis/core/validation, KEP-4369 (names), KEP-3721 (env files).
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation import checks
from kube.api.validation_base.field import Field
from kube.apimachinery import names
from kube.apimachinery.quantity import Quantity, parse_quantity

ENV_FIELDS: Final = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
VOLUME_FIELDS: Final = (
    "metadata.annotations",
    "metadata.labels",
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
)
_LABELS: Final = (
    *ENV_FIELDS,
    *VOLUME_FIELDS,
    "spec.host",
    "spec.restartPolicy",
    "spec.schedulerName",
    "status.phase",
)
_CONTAINER_RESOURCES: Final = (
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
)
_HUGE_PAGES: Final = ("limits.hugepages-", "requests.hugepages-")
_CPU_DIVISORS: Final = ("1m", "1")
_BYTE_DIVISORS: Final = ("1", *(f"1{unit}" for unit in "kMGTPE"), *(f"1{unit}i" for unit in "KMGTPE"))


def _select_env_var_name_validator(field: Field) -> Callable[[str], Sequence[str]]:
    is_relaxed = "RelaxedEnvironmentVariableValidation" in field.features
    return names.check_env_var_name if is_relaxed else names.check_strict_env_var_name


def validate_env(variables: Sequence[v1.EnvVar], volumes: Mapping[str, v1.Volume], field: Field) -> None:
    """Validates a container's environment variables. ``volumes`` holds the pod's volumes, by name."""
    check_name = _select_env_var_name_validator(field)
    for variable_field, variable in field.iter_items(variables):
        if not variable.name:
            variable_field.child("name").required()
        elif complaints := check_name(variable.name):
            variable_field.child("name").report_invalid(variable.name, *complaints)
        if variable.value_from is not None:
            at = variable_field.child("valueFrom")
            _validate_source(variable.value_from, variable.value, at)
            if variable.value_from.file_key_ref is not None:
                _require_env_file_in_empty_dir(variable.value_from.file_key_ref.volume_name, volumes, at)


def _validate_source(source: v1.EnvVarSource, value: str, field: Field) -> None:
    given = field.non_null_attributes_with_paths(source, *source.__struct_fields__)
    for at, reference in given:
        match reference:
            case v1.ObjectFieldSelector():
                validate_field_ref(reference, ENV_FIELDS, at)
            case v1.ResourceFieldSelector():
                validate_resource_field_ref(reference, at, volume=False)
            case v1.FileKeySelector():
                _validate_file_key_ref(reference, at)
            case _:
                _validate_key_ref(reference, at)
    if not given:
        detail = "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
        field.report_invalid("", detail)
    elif value:
        field.report_invalid("", "may not be specified when `value` is not empty")
    elif len(given) > 1:
        field.report_invalid("", "may not have more than one field specified at a time")


def split_subscript(field_path: str) -> tuple[str, str] | None:
    """Splits ``metadata.labels['app']`` into path and subscript. Returns None if there is no subscript."""
    path, bracket, subscript = field_path.removesuffix("']").partition("['")
    return (path, subscript) if field_path.endswith("']") and bracket and path else None


def validate_field_ref(selector: v1.ObjectFieldSelector, fields: tuple[str, ...], field: Field) -> None:
    """Validates a fieldRef. Its path must be one of ``fields``, or name one label or annotation, as in
    ``metadata.labels['app']``.
    """
    api_version, field_path = selector.api_version, selector.field_path
    if api_version == "v1" and field_path in fields:
        return
    if not api_version:
        field.child("apiVersion").required()
    elif not field_path:
        field.child("fieldPath").required()
    elif fault := _field_path_conversion_error(api_version, field_path):
        field.child("fieldPath").report_invalid(field_path, f"error converting fieldPath: {fault}")
    elif (parts := split_subscript(field_path)) is not None:
        field.check(
            parts[1].lower() if parts[0] == "metadata.annotations" else parts[1], names.check_label_key
        )
    elif (internal := "spec.nodeName" if field_path == "spec.host" else field_path) not in fields:
        field.child("fieldPath").add_not_supported_error(internal, fields, named=False)


def _field_path_conversion_error(api_version: str, field_path: str) -> str:
    if api_version != "v1":
        return f"unsupported pod version: {api_version}"
    if (parts := split_subscript(field_path)) is not None:
        if parts[0] in ("metadata.annotations", "metadata.labels"):
            return ""
        return f"field label does not support subscript: {field_path}"
    if field_path in _LABELS:
        return ""
    return f"field label not supported: {field_path}"


def validate_resource_field_ref(selector: v1.ResourceFieldSelector, field: Field, *, volume: bool) -> None:
    resource = selector.resource
    if volume and not selector.container_name:
        field.child("containerName").required()
    elif not resource:
        field.child("resource").required()
    elif resource not in _CONTAINER_RESOURCES and not resource.startswith(_HUGE_PAGES):
        field.child("resource").add_not_supported_error(resource, _CONTAINER_RESOURCES, named=False)
    _validate_divisor(resource, selector.divisor, field.child("divisor"))


def _validate_divisor(resource: str, divisor: Quantity, field: Field) -> None:
    if parse_quantity(divisor) == 0:
        return
    if resource in ("limits.cpu", "requests.cpu"):
        if divisor not in _CPU_DIVISORS:
            field.report_invalid(
                resource, "only divisor's values 1m and 1 are supported with the cpu resource"
            )
        return
    of = _memory_or_storage_display_name(resource)
    if of and divisor not in _BYTE_DIVISORS:
        detail = f"only divisor's values {', '.join(_BYTE_DIVISORS)} are supported with the {of} resource"
        field.report_invalid(resource, detail)


def _memory_or_storage_display_name(resource: str) -> str:
    if resource in ("limits.memory", "requests.memory"):
        return "memory"
    if resource in ("limits.ephemeral-storage", "requests.ephemeral-storage"):
        return "local ephemeral storage"
    return "hugepages" if resource.startswith(_HUGE_PAGES) else ""


def _validate_key_ref(selector: v1.ConfigMapKeySelector | v1.SecretKeySelector, field: Field) -> None:
    field.child("name").check(selector.name, names.name_is_dns_subdomain)
    field.child("key").check_required(selector.key, names.check_config_map_key)


def _validate_file_key_ref(selector: v1.FileKeySelector, field: Field) -> None:
    field.child("key").check_required(selector.key, names.check_env_var_name)
    field.child("volumeName").check_required(selector.volume_name, names.check_dns1123_label)
    if not selector.path:
        field.child("path").required()
    else:
        checks.validate_local_non_reserved_path(selector.path, field.child("path"))


def _require_env_file_in_empty_dir(name: str, volumes: Mapping[str, v1.Volume], field: Field) -> None:
    """Requires that an env file is in an emptyDir volume."""
    at = field.child("fileKeyRef", "volumeName")
    if name not in volumes:
        at.not_found(name)
    elif volumes[name].empty_dir is None:
        at.report_invalid(name, "referenced volume must be of type emptyDir")


def validate_env_from(sources: Sequence[v1.EnvFromSource], field: Field) -> None:
    for at, source in field.iter_items(sources):
        if source.prefix and (complaints := _select_env_var_name_validator(field)(source.prefix)):
            at.child("prefix").report_invalid(source.prefix, *complaints)
        given = at.non_null_attributes_with_paths(source, "config_map_ref", "secret_ref")
        for place, reference in given:
            place.child("name").check_required(
                reference.name, partial(names.name_is_dns_subdomain, prefix=True)
            )
        if not given:
            field.report_invalid("", "must specify one of: `configMapRef` or `secretRef`")
        elif len(given) > 1:
            field.report_invalid("", "may not have more than one field specified at a time")
