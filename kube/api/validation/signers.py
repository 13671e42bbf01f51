"""Validates the names of certificate signers and ClusterTrustBundles, and what pods may ask of a signer.

Source of the semantics: pkg/apis/certificates/validation, KEP-3257.
"""

from collections.abc import Mapping
from typing import Final

from kube.api.validation_base.field import COST_PER_ITEM, Field
from kube.api.validation_base.metadata import TOTAL_ANNOTATIONS_SIZE
from kube.apimachinery import names
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import DNS1123_LABEL_MAX, DNS1123_SUBDOMAIN_MAX
from kube.base.concurrency.cost import charge_loop_work_budget

MIN_LIFETIME_SECONDS: Final = 3600
_SIGNER_MAX: Final = 2 * DNS1123_SUBDOMAIN_MAX + DNS1123_LABEL_MAX + 2


def validate_signer_name(name: str, field: Field) -> None:
    """Requires the form ``example.com/signer-name``."""
    if not name:
        field.required()
        return
    segments = name.split("/")
    if len(segments) != 2:
        field.report_invalid(
            name, "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        )
        return
    domain, signer = segments
    field.check_max_bytes(domain, DNS1123_SUBDOMAIN_MAX)
    labels = domain.split(".")
    for label in labels:
        if complaints := names.check_dns1123_label(label):
            _report_label_errors(field, domain, label, complaints)
            break
    if len(labels) < 2:
        field.report_invalid(domain, "should be a domain with at least two segments separated by dots")
    for label in signer.split("."):
        if complaints := names.check_dns1123_subdomain(label):
            _report_label_errors(field, signer, label, complaints)
            break
    field.check_max_bytes(name, _SIGNER_MAX)


def _report_label_errors(field: Field, value: str, label: str, complaints: tuple[str, ...]) -> None:
    for complaint in complaints:
        field.report_invalid(value, f"validating label {quote(label)}: {complaint}")


def parse_signer_from_bundle_name(name: str) -> str:
    """Returns the signer encoded in a ClusterTrustBundle's name, or an empty string."""
    return name.rpartition(":")[0].replace(":", "/")


def trust_bundle_name_errors(name: str, signer: str, is_prefix: bool = False) -> tuple[str, ...]:
    """Returns the errors in a bundle's name, which must start with ``domain:signer:`` if the bundle has a signer."""
    if not signer:
        if ":" in name:
            return ('ClusterTrustBundle without signer name must not have ":" in its name',)
        return names.name_is_dns_subdomain(name, is_prefix)
    wanted = f"{signer.replace('/', ':')}:"
    if not name.startswith(wanted):
        return (f"ClusterTrustBundle for signerName {signer} must be named with prefix {wanted}",)
    return names.name_is_dns_subdomain(name.removeprefix(wanted), is_prefix)


def get_max_lifetime_seconds(signer: str) -> int:
    is_kubernetes = f".{signer.partition('/')[0]}".endswith(".kubernetes.io")
    return 86400 if is_kubernetes else 91 * 86400


def validate_user_annotations(annotations: Mapping[str, str], field: Field) -> None:
    charge_loop_work_budget(COST_PER_ITEM * len(annotations))
    for key in map(str.lower, annotations):
        field.check_required(key, _check_domain_prefixed_key)
    if sum(len(f"{key}{value}".encode()) for key, value in annotations.items()) > TOTAL_ANNOTATIONS_SIZE:
        field.too_long(TOTAL_ANNOTATIONS_SIZE)


def _check_domain_prefixed_key(key: str) -> tuple[str, ...]:
    if complaints := names.check_label_key(key):
        return complaints
    return () if "/" in key else ('must be a domain-prefixed key (such as "acme.io/foo")',)
