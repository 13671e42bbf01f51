"""Validates PodCertificateRequests, and the certificates that signers write to their status.

Source of the semantics: pkg/apis/certificates/validation, KEP-4317.
"""

import re
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from kube.api.defaults import apply_defaults
from kube.api.types.certificates_v1 import (
    PodCertificateRequest,
    PodCertificateRequestSpec,
    PodCertificateRequestStatus,
)
from kube.api.validation import signers
from kube.api.validation.conditions import validate_conditions
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.apimachinery.field import OMITTED
from kube.apimachinery.names import name_is_dns_subdomain
from kube.apimachinery.time import to_seconds
from kube.base.wire.certificates import X509_ERRORS, iter_pem_blocks, parse_certificate

_OUTCOMES: Final = ("Issued", "Denied", "Failed")
_MAX_UID_BYTES: Final = 128
_MAX_REQUEST_BYTES: Final = 10 * 1024
_MAX_CHAIN_BYTES: Final = 100 * 1024
_MAX_CLOCK_SKEW: Final = 300
_REFRESH_MARGIN: Final = 600
_ATOMS: Final = r"[\w!#$%&'*+/=?^`{|}~-]++(?:\.[\w!#$%&'*+/=?^`{|}~-]++)*+"
_EMAIL: Final = re.compile(rf'([^<>]*+<)?(?:{_ATOMS}|"[^"]++")@(?:{_ATOMS}|\[[\w.:]++\])(?(1)>)')


def validate_request(request: PodCertificateRequest, field: Field) -> None:
    validate_object_meta(request.metadata, True, name_is_dns_subdomain, field)
    spec, field = request.spec, field.child("spec")
    signers.validate_signer_name(spec.signer_name, field.child("signerName"))
    signers.validate_user_annotations(
        spec.unverified_user_annotations, field.child("unverifiedUserAnnotations")
    )
    for owner, name, uid in (
        ("pod", spec.pod_name, spec.pod_uid),
        ("serviceAccount", spec.service_account_name, spec.service_account_uid),
        ("node", spec.node_name, spec.node_uid),
    ):
        field.child(f"{owner}Name").check(name, name_is_dns_subdomain)
        if not uid:
            field.child(f"{owner}UID").report_invalid(uid, "must not be empty")
        field.child(f"{owner}UID").check_max_bytes(uid, _MAX_UID_BYTES)
    seconds = spec.max_expiration_seconds or 0
    least, most = signers.MIN_LIFETIME_SECONDS, signers.get_max_lifetime_seconds(spec.signer_name)
    if not least <= seconds <= most:
        field.child("maxExpirationSeconds").report_invalid(seconds, f"must be in the range [{least}, {most}]")
    if spec.stub_pkcs10_request:
        _validate_pkcs10(spec.stub_pkcs10_request, field.child("stubPKCS10Request"))
    else:
        field.report_invalid(
            OMITTED, "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set"
        )


def _validate_pkcs10(der: bytes, field: Field) -> None:
    if len(der) > _MAX_REQUEST_BYTES:
        field.too_long(_MAX_REQUEST_BYTES)
        return
    try:
        request = x509.load_der_x509_csr(der)
        key, is_signed = request.public_key(), request.is_signature_valid
    except X509_ERRORS:
        field.report_invalid(OMITTED, "must be a valid PKCS#10 CSR")
        return
    match key:
        case ec.EllipticCurvePublicKey() if key.curve.name not in ("secp256r1", "secp384r1", "secp521r1"):
            curve = "P-224" if key.curve.name == "secp224r1" else key.curve.name
            field.report_invalid(f"curve {curve}", "elliptic public keys must use curve P256, P384, or P521")
        case rsa.RSAPublicKey() if key.key_size not in (3072, 4096):
            field.report_invalid(
                f"{key.key_size}-bit modulus", "RSA keys must have modulus size 3072 or 4096"
            )
        case ec.EllipticCurvePublicKey() | rsa.RSAPublicKey() | ed25519.Ed25519PublicKey():
            if not is_signed:
                field.report_invalid(OMITTED, "invalid signature")
        case _:
            field.report_invalid(
                OMITTED, "unknown public key type; supported types are Ed25519, ECDSA, and RSA"
            )


def validate_request_update(new: PodCertificateRequest, old: PodCertificateRequest, field: Field) -> None:
    validate_object_meta_update(new.metadata, old.metadata, field)
    # Earlier releases stored requests without their default.
    field.child("spec").check_immutable(apply_defaults(new).spec, apply_defaults(old).spec)


def validate_status_update(
    new: PodCertificateRequest, old: PodCertificateRequest, field: Field, *, now: float | None = None
) -> None:
    """If ``now`` is given, an issued certificate must become valid at about that time."""
    validate_object_meta_update(new.metadata, old.metadata, field)
    status, field = new.status, field.child("status")
    _validate_outcome(status, field.child("conditions"))
    if field.errors or status == old.status:
        return
    if any(each.type in _OUTCOMES and each.status == "True" for each in old.status.conditions):
        field.report_invalid(OMITTED, "immutable after PodCertificateRequest is issued, denied, or failed")
    elif not status.conditions:
        field.report_invalid(
            OMITTED, 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"'
        )
    elif status.conditions[0].type == "Issued":
        _validate_issued(apply_defaults(old).spec, status, field, now)
    elif status != PodCertificateRequestStatus(conditions=status.conditions):
        field.report_invalid(
            OMITTED,
            "non-condition status fields must be empty when denying or failing the PodCertificateRequest",
        )


def _validate_outcome(status: PodCertificateRequestStatus, field: Field) -> None:
    is_decided = False
    for index, condition in enumerate(status.conditions):
        at = field.child(f"[{index}]")  # upstream's path has a dot before the index
        if condition.type not in _OUTCOMES:
            at.child("type").add_not_supported_error(condition.type, _OUTCOMES)
            continue
        if is_decided:
            detail = 'There may be at most one condition with type "Issued", "Denied", or "Failed"'
            at.child("type").report_invalid(condition.type, detail)
        if condition.status != "True":
            at.child("status").add_not_supported_error(condition.status, ("True",))
        is_decided = True
    validate_conditions(status.conditions, field)


def _validate_issued(
    spec: PodCertificateRequestSpec, status: PodCertificateRequestStatus, field: Field, now: float | None
) -> None:
    chain, at = status.certificate_chain, field.child("certificateChain")
    if len(chain.encode()) > _MAX_CHAIN_BYTES:
        at.too_long(_MAX_CHAIN_BYTES)
        return
    try:
        leaf = _parse_leaf(chain)
    except ValueError as error:
        at.report_invalid(chain, str(error))
        return
    _validate_alternative_names(leaf, at)
    if _has_requested_key(leaf, spec.stub_pkcs10_request):
        _validate_times(leaf, spec.max_expiration_seconds or 0, status, field, now)
    else:
        at.report_invalid(chain, "leaf certificate was not issued to the requested public key")


def _parse_leaf(chain: str) -> x509.Certificate:
    """Returns the first certificate. Raises ValueError if any part of the chain is malformed."""
    certificates: list[x509.Certificate] = []
    for block in iter_pem_blocks(chain):
        if block.type != "CERTIFICATE":
            raise ValueError("issued certificate chain must consist entirely of CERTIFICATE PEM blocks")
        certificate = parse_certificate(block.der)
        if certificate is None:
            role = "intermediate" if certificates else "leaf"
            raise ValueError(f"{role} certificate does not parse as valid X.509")
        certificates.append(certificate)
    if not certificates:
        raise ValueError("issued certificate chain must contain at least one certificate")
    return certificates[0]


def _has_requested_key(leaf: x509.Certificate, request: bytes) -> bool:
    try:
        return leaf.public_key() == x509.load_der_x509_csr(request).public_key()
    except X509_ERRORS:
        return False


def _validate_alternative_names(leaf: x509.Certificate, field: Field) -> None:
    try:
        names = leaf.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return
    for name in names.get_values_for_type(x509.DNSName):
        if not name:
            field.report_invalid(name, "leaf certificate should not contain empty DNSName")
        if ".." in name:
            field.report_invalid(name, "leaf certificate's DNSName should not contain '..'")
        if name != name.strip("."):
            field.report_invalid(name, "leaf certificate's DNSName should not start or end with '.'")
    for address in names.get_values_for_type(x509.RFC822Name):
        if not _EMAIL.fullmatch(address):
            field.report_invalid(address, "leaf certificate should not contain invalid EmailAddress")


def _validate_times(
    leaf: x509.Certificate,
    max_lifetime: int,
    status: PodCertificateRequestStatus,
    field: Field,
    now: float | None,
) -> None:
    for at, time in field.iter_attribute_paths_and_values(status, "not_before", "not_after"):
        if time is None:
            at.required("must be present and consistent with the issued certificate")
    if status.begin_refresh_at is None:
        field.child("beginRefreshAt").required(
            "must be present and in the range [notbefore+10min, notafter-10min]"
        )
    if field.errors or not (status.not_before and status.not_after and status.begin_refresh_at):
        return
    start, refresh, end = map(to_seconds, (status.not_before, status.begin_refresh_at, status.not_after))
    values = {
        "notBefore": status.not_before,
        "beginRefreshAt": status.begin_refresh_at,
        "notAfter": status.not_after,
        "certificateChain": int(end - start) * 10**9,  # Go prints a duration in nanoseconds
    }
    if start != leaf.not_valid_before_utc.timestamp():
        name, detail = "notBefore", "must be set to the NotBefore time encoded in the leaf certificate"
    elif now is not None and abs(start - now) >= _MAX_CLOCK_SKEW:
        name, detail = "notBefore", "must be set to within 5 minutes of kube-apiserver's current time"
    elif end != leaf.not_valid_after_utc.timestamp():
        name, detail = "notAfter", "must be set to the NotAfter time encoded in the leaf certificate"
    elif end - start < signers.MIN_LIFETIME_SECONDS:
        name, detail = "certificateChain", "leaf certificate lifetime must be >= 1 hour"
    elif end - start > max_lifetime:
        name = "certificateChain"
        detail = f"leaf certificate lifetime must be <= spec.maxExpirationSeconds ({max_lifetime})"
    elif refresh < start + _REFRESH_MARGIN:
        name, detail = "beginRefreshAt", "must be at least 10 minutes after status.notBefore"
    elif refresh > end - _REFRESH_MARGIN:
        name, detail = "beginRefreshAt", "must be at least 10 minutes before status.notAfter"
    else:
        return
    field.child(name).report_invalid(values[name], detail)
