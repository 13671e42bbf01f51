"""Validates Ingresses and IngressClasses.

Source of the semantics: pkg/apis/networking/validation, KEP-1453, KEP-2365 (namespaced parameters).
"""

from collections.abc import Sequence
from typing import Final

from kube.api.helpers.default_class import INGRESS_CLASS_ANNOTATION
from kube.api.types import networking_v1
from kube.api.validation import checks
from kube.api.validation.domain_path import validate_domain_prefixed_path
from kube.api.validation.service import validate_hostname
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery import names

_CONTROLLER_MAX: Final = 250
_PATH_TYPES: Final = ("Exact", "ImplementationSpecific", "Prefix")
_SCOPES: Final = ("Cluster", "Namespace")
_BAD_SEQUENCES: Final = ("//", "/./", "/../", "%2f", "%2F")
_BAD_SUFFIXES: Final = ("/..", "/.")


def validate_ingress(ingress: networking_v1.Ingress, field: Field) -> None:
    validate_object_meta(ingress.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(ingress.spec, None, field.child("spec"))
    annotation = ingress.metadata.annotations.get(INGRESS_CLASS_ANNOTATION)
    if annotation is not None and ingress.spec.ingress_class_name not in (None, annotation):
        at = field.child("annotations").child(INGRESS_CLASS_ANNOTATION)
        at.report_invalid(annotation, "must match `ingressClassName` when both are specified")


def validate_ingress_update(new: networking_v1.Ingress, old: networking_v1.Ingress, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    validate_object_meta(new.metadata, True, names.name_is_dns_subdomain, field)
    _validate_spec(new.spec, old.spec, field.child("spec"))


def _validate_spec(
    spec: networking_v1.IngressSpec, old: networking_v1.IngressSpec | None, field: Field
) -> None:
    """Validates an Ingress spec. An update tolerates two kinds of errors if the old Ingress already had them:
    invalid TLS secret names, and invalid paths under a wildcard host.
    """
    if not spec.rules and spec.default_backend is None:
        field.report_invalid(spec.rules, "either `defaultBackend` or `rules` must be specified")
    if spec.default_backend is not None:
        _validate_backend(spec.default_backend, field.child("defaultBackend"))
    lenient = old is not None and _has_invalid_wildcard_rule(old.rules)
    for at, rule in field.child("rules").iter_items(spec.rules):
        if rule.host:
            if checks.parse_ip(rule.host) is not None:
                at.child("host").report_invalid(rule.host, "must be a DNS name, not an IP address")
            _validate_host(rule.host, at.child("host"))
        if not (lenient and "*" in rule.host):
            _validate_paths(rule, at)
    lenient = old is not None and any(_secret_name_errors(tls) for tls in old.tls)
    for at, tls in field.child("tls").iter_items(spec.tls):
        _validate_tls(tls, lenient, at)
    field.check_attributes_if_set(spec, ingress_class_name=names.name_is_dns_subdomain)


def _secret_name_errors(tls: networking_v1.IngressTLS) -> Sequence[str]:
    return names.name_is_dns_subdomain(tls.secret_name, False) if tls.secret_name else ()


def _has_invalid_wildcard_rule(rules: Sequence[networking_v1.IngressRule]) -> bool:
    field = Field()
    for rule in rules:
        if "*" in rule.host:
            _validate_paths(rule, field)
    return bool(field.errors)


def _validate_host(host: str, field: Field) -> None:
    check = names.check_wildcard_subdomain if "*" in host else names.check_dns1123_subdomain
    field.check(host, check)


def _validate_tls(tls: networking_v1.IngressTLS, lenient: bool, field: Field) -> None:
    field.child("hosts").validate_each(tls.hosts, _validate_host)
    if not lenient:
        field.child("secretName").report_invalid(tls.secret_name, *_secret_name_errors(tls))


def _validate_paths(rule: networking_v1.IngressRule, field: Field) -> None:
    if rule.http is None:
        return
    at = field.child("http", "paths")
    if not rule.http.paths:
        at.required()
    at.validate_each(rule.http.paths, _validate_path)


def _validate_path(http_path: networking_v1.HTTPIngressPath, field: Field) -> None:
    kind, text, at = http_path.path_type, http_path.path, field.child("path")
    if kind is None:
        field.child("pathType").required("pathType must be specified")
        return
    if kind not in _PATH_TYPES:
        field.child("pathType").add_not_supported_error(kind, _PATH_TYPES)
    elif not text.startswith("/") and (text or kind != "ImplementationSpecific"):
        at.report_invalid(text, "must be an absolute path")
    if kind in ("Exact", "Prefix"):
        for sequence in _BAD_SEQUENCES:
            if sequence in text:
                at.report_invalid(text, f"must not contain '{sequence}'")
        for suffix in _BAD_SUFFIXES:
            if text.endswith(suffix):
                at.report_invalid(text, f"cannot end with '{suffix}'")
    _validate_backend(http_path.backend, field.child("backend"))


def _validate_backend(backend: networking_v1.IngressBackend, field: Field) -> None:
    resource, service = backend.resource, backend.service
    if resource is not None and service is not None:
        field.report_invalid("", "cannot set both resource and service backends")
    elif resource is not None:
        _validate_reference(resource.api_group, resource.kind, resource.name, field.child("resource"))
    elif service is not None:
        _validate_service(service, field)
    else:
        field.report_invalid("", "resource or service backend is required")


def _validate_service(service: networking_v1.IngressServiceBackend, field: Field) -> None:
    at = field.child("service", "name")
    at.check_required(service.name, checks.get_service_name_validator(field))
    name, number = service.port.name, service.port.number
    if name and number:
        field.report_invalid("", "cannot set both port name & port number")
    elif name:
        field.child("service", "port", "name").check(name, names.check_port_name)
    elif number:
        field.child("service", "port", "number").check(number, names.check_port_number)
    else:
        field.required("port name or number is required")


def _validate_reference(group: str | None, kind: str, name: str, field: Field) -> None:
    if group is not None:
        field.child("apiGroup").check(group, names.check_dns1123_subdomain)
    for wire, value in (("kind", kind), ("name", name)):
        field.child(wire).check_required(value, names.check_path_segment_name)


def validate_ingress_status_update(
    new: networking_v1.Ingress, old: networking_v1.Ingress, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    for at, ingress in field.child("status", "loadBalancer", "ingress").iter_items(
        new.status.load_balancer.ingress
    ):
        at.check_attributes_if_set(ingress, ip=checks.make_legacy_ip_validator(field))
        if ingress.hostname:
            validate_hostname(ingress.hostname, at.child("hostname"))


def validate_ingress_class(ingress_class: networking_v1.IngressClass, field: Field) -> None:
    validate_object_meta(ingress_class.metadata, False, names.name_is_dns_subdomain, field)
    controller, at = ingress_class.spec.controller, field.child("spec", "controller")
    at.check_max_bytes(controller, _CONTROLLER_MAX)
    validate_domain_prefixed_path(controller, at)
    if ingress_class.spec.parameters is not None:
        _validate_parameters(ingress_class.spec.parameters, field.child("spec", "parameters"))


def validate_ingress_class_update(
    new: networking_v1.IngressClass, old: networking_v1.IngressClass, field: Field
) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec").check_immutable(new.spec, old.spec, "controller")
    validate_ingress_class(new, field)


def _validate_parameters(parameters: networking_v1.IngressClassParametersReference, field: Field) -> None:
    _validate_reference(parameters.api_group, parameters.kind, parameters.name, field)
    scope, namespace, at = parameters.scope, parameters.namespace, field.child("namespace")
    if scope is None:
        field.child("scope").required()
    elif scope not in _SCOPES:
        field.child("scope").add_not_supported_error(scope, _SCOPES, named=False)
    elif scope == "Cluster":
        if namespace is not None:
            at.forbidden("`parameters.scope` is set to 'Cluster'")
    elif namespace is None:
        at.required("`parameters.scope` is set to 'Namespace'")
    else:
        at.check(namespace, names.name_is_dns_label)
