"""Validates CertificateSigningRequests, and lists the rules of the whole group.

Source of the semantics: pkg/apis/certificates/validation, KEP-1513.
"""

from collections.abc import Mapping
from functools import partial
from typing import Final

from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    ClusterTrustBundle,
    PodCertificateRequest,
)
from kube.api.validation import pod_certificate_request, trust_bundle
from kube.api.validation.diff import format_object_diff
from kube.api.validation.rules import KindValidators
from kube.api.validation.signers import validate_signer_name
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import Complaints
from kube.base.wire.certificate_request import parse_certificate_request
from kube.base.wire.certificates import iter_pem_blocks

MIN_EXPIRATION_SECONDS: Final = 600
_LEGACY_SIGNER: Final = "kubernetes.io/legacy-unknown"
_STATUSES: Final = ("False", "True", "Unknown")
_FINAL_CONDITIONS: Final = ("Approved", "Denied", "Failed")
"""Conditions that can only be True, and that cannot be removed."""
USAGES: Final = tuple(
    sorted(
        (
            *("signing", "digital signature", "content commitment", "key encipherment", "key agreement"),
            *("data encipherment", "cert sign", "crl sign", "encipher only", "decipher only", "any"),
            *("server auth", "client auth", "code signing", "email protection", "s/mime"),
            *("ipsec end system", "ipsec tunnel", "ipsec user", "timestamping", "ocsp signing"),
            *("microsoft sgc", "netscape sgc"),
        )
    )
)


def _allow_any_name(_name: str, _prefix: bool) -> Complaints:
    return ()


def _pem_block_types(data: bytes) -> list[str]:
    """Returns the types of the decodable PEM blocks, in order."""
    return [block.type for block in iter_pem_blocks(data.decode(errors="replace"))]


def validate_request(request: CertificateSigningRequest, field: Field) -> None:
    _validate_csr(request, None, field)


def _validate_pkcs10(pem: bytes, field: Field) -> None:
    try:
        parse_certificate_request(pem, allow_sha1=True)
    except ValueError as error:
        field.report_invalid(pem, str(error))


def _validate_csr(
    request: CertificateSigningRequest, old: CertificateSigningRequest | None, field: Field
) -> None:
    validate_object_meta(request.metadata, False, _allow_any_name, field)
    spec, at = request.spec, field.child("spec", "request")
    if _pem_block_types(spec.request)[:1] != ["CERTIFICATE REQUEST"]:
        at.report_invalid(spec.request or None, "PEM block type must be CERTIFICATE REQUEST")
    elif old is None:  # the spec is immutable
        _validate_pkcs10(spec.request, at)
    _validate_usages(spec.usages, () if old is None else old.spec.usages, field.child("spec", "usages"))
    at = field.child("spec", "signerName")
    if spec.signer_name == _LEGACY_SIGNER and (old is None or old.spec.signer_name != _LEGACY_SIGNER):
        at.report_invalid(spec.signer_name, "the legacy signerName is not allowed via this API version")
    else:
        validate_signer_name(spec.signer_name, at)
    seconds = spec.expiration_seconds
    if seconds is not None and seconds < MIN_EXPIRATION_SECONDS:
        detail = "may not specify a duration less than 600 seconds (10 minutes)"
        field.child("spec", "expirationSeconds").report_invalid(seconds, detail)
    _validate_conditions(
        request, () if old is None else old.status.conditions, field.child("status", "conditions")
    )
    certificate = request.status.certificate
    if certificate and (old is None or certificate != old.status.certificate):
        _validate_certificate(certificate, field.child("status", "certificate"))


def _validate_usages(usages: tuple[str, ...], stored: tuple[str, ...], field: Field) -> None:
    """Rejects unknown and duplicate key usages in a CSR."""
    if not usages:
        field.required()
    # On an update, skip a check if the ``stored`` usages already fail it.
    if all(usage in USAGES for usage in stored):
        for usage_field, usage in field.iter_items(usages):
            usage_field.check_enum(usage, USAGES)
    if len(set(stored)) == len(stored):
        for i, usage in enumerate(usages):
            if usage in usages[:i]:
                field.index(i).duplicate(usage)


Conditions = tuple[CertificateSigningRequestCondition, ...]


def _validate_conditions(request: CertificateSigningRequest, stored: Conditions, field: Field) -> None:
    had = [condition.type for condition in stored]
    seen: list[str] = []
    for at, condition in field.iter_items(request.status.conditions):
        if not condition.type and "" not in had:
            at.child("type").required()
        allowed = ("True",) if condition.type in _FINAL_CONDITIONS else _STATUSES
        at.child("status").require_one_of(condition.status, allowed)
        opposite = {"Approved": "Denied", "Denied": "Approved"}.get(condition.type)
        if opposite in seen and not {"Approved", "Denied"}.issubset(had):
            field.report_invalid(condition.type, "Approved and Denied conditions are mutually exclusive")
        if condition.type in seen and len(set(had)) == len(had):
            at.child("type").duplicate(condition.type)
        seen.append(condition.type)


def _validate_certificate(certificate: bytes, field: Field) -> None:
    types = _pem_block_types(certificate)
    other = next((kind for kind in types if kind != "CERTIFICATE"), None)
    if other is not None:
        field.report_invalid(
            "<certificate data>", f"only CERTIFICATE PEM blocks are allowed, found {quote(other)}"
        )
    elif not types:
        field.report_invalid("<certificate data>", "must contain at least one CERTIFICATE PEM block")


def _validate_update(
    new: CertificateSigningRequest,
    old: CertificateSigningRequest,
    field: Field,
    *,
    approval: bool = False,
    certificate: bool = False,
) -> None:
    """Validates a CSR update. ``approval`` allows changes to the Approved and Denied conditions.
    ``certificate`` allows setting ``status.certificate`` if it is still empty.
    """
    _validate_csr(new, old, field)
    for kind in _FINAL_CONDITIONS:
        if len(_conditions_of_type(new, kind)) < len(_conditions_of_type(old, kind)):
            detail = f"updates may not remove a condition of type {quote(kind)}"
            field.child("status", "conditions").forbidden(detail)
    if not approval:
        for kind in ("Approved", "Denied"):
            _validate_conditions_unchanged(
                _conditions_of_type(new, kind),
                _conditions_of_type(old, kind),
                kind,
                field.child("status", "conditions"),
            )
    if new.status.certificate != old.status.certificate:
        if not certificate:
            field.child("status", "certificate").forbidden("updates may not set certificate content")
        elif old.status.certificate:
            field.child("status", "certificate").forbidden(
                "updates may not modify existing certificate content"
            )
    validate_object_meta_update(new.metadata, old.metadata, field)


def _conditions_of_type(request: CertificateSigningRequest, kind: str) -> Conditions:
    return tuple(condition for condition in request.status.conditions if condition.type == kind)


def _validate_conditions_unchanged(new: Conditions, old: Conditions, kind: str, field: Field) -> None:
    if len(new) > len(old):
        field.forbidden(f"updates may not add a condition of type {quote(kind)}")
    elif len(new) == len(old) and new != old:
        field.forbidden(
            f"updates may not modify a condition of type {quote(kind)}\n{format_object_diff(old, new)}"
        )


RULES: Final[Mapping[type, KindValidators]] = frozendict(
    {
        CertificateSigningRequest: KindValidators(
            validate_request,
            _validate_update,
            {
                "status": partial(_validate_update, certificate=True),
                "approval": partial(_validate_update, approval=True),
            },
        ),
        ClusterTrustBundle: KindValidators(trust_bundle.validate_bundle, trust_bundle.validate_bundle_update),
        PodCertificateRequest: KindValidators(
            pod_certificate_request.validate_request,
            pod_certificate_request.validate_request_update,
            {"status": pod_certificate_request.validate_status_update},
        ),
    }
)
