"""Validates domain-prefixed paths such as ``acme.io/foo``.

Source of the semantics: k8s.io/apimachinery/pkg/util/validation (IsDomainPrefixedPath).
"""

from kube.api.validation_base.field import Field
from kube.apimachinery import names


def validate_domain_prefixed_path(text: str, field: Field) -> None:
    if not text:
        field.required()
        return
    host, _, rest = text.partition("/")
    if not host or not rest:
        field.report_invalid(text, 'must be a domain-prefixed path (such as "acme.io/foo")')
        return
    field.check(host, names.check_dns1123_subdomain)
    field.check(rest, names.check_http_path)
