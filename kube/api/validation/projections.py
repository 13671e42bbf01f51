"""Validates volumes that project Secrets, ConfigMaps, the downward API, tokens or certificates into files.

Source of the semantics: pkg/apis/core/validation; the API page "Projected Volumes"; KEP-3257, KEP-4317.
"""

from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation import checks, signers
from kube.api.validation.env import VOLUME_FIELDS, validate_field_ref, validate_resource_field_ref
from kube.api.validation.selectors import validate_label_selector
from kube.api.validation_base.field import Field, passes_validation
from kube.base.cache import memoize

_SOURCES: Final = (
    "secret",
    "config_map",
    "downward_api",
    "service_account_token",
    "cluster_trust_bundle",
    "pod_certificate",
)
_DUPLICATE_PATH_MESSAGE: Final = "conflicting duplicate paths"
_KEY_TYPES: Final = ("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")


def validate_secret(source: v1.SecretVolumeSource, field: Field) -> None:
    field.require_attributes(source, "secret_name")
    _validate_default_mode_and_items(source, field)


def validate_config_map(source: v1.ConfigMapVolumeSource, field: Field) -> None:
    field.require_attributes(source, "name")
    _validate_default_mode_and_items(source, field)


def _validate_default_mode_and_items(
    source: v1.SecretVolumeSource | v1.ConfigMapVolumeSource, field: Field
) -> None:
    checks.validate_file_mode(source.default_mode, field.child("defaultMode"))
    field.child("items").validate_each(source.items, _validate_key_to_path)


def _validate_key_to_path(item: v1.KeyToPath, field: Field) -> None:
    field.require_attributes(item, "key", "path")
    checks.validate_local_non_reserved_path(item.path, field.child("path"))
    checks.validate_file_mode(item.mode, field.child("mode"))


def validate_downward_api(source: v1.DownwardAPIVolumeSource, field: Field) -> None:
    checks.validate_file_mode(source.default_mode, field.child("defaultMode"))
    for item in source.items:
        _validate_downward_file(item, field)


def _validate_downward_file(item: v1.DownwardAPIVolumeFile, field: Field) -> None:
    field.require_attributes(item, "path")
    checks.validate_local_non_reserved_path(item.path, field.child("path"))
    if item.field_ref is not None:
        validate_field_ref(item.field_ref, VOLUME_FIELDS, field.child("fieldRef"))
        if item.resource_field_ref is not None:
            field.report_invalid(
                "resource", "fieldRef and resourceFieldRef can not be specified simultaneously"
            )
    elif item.resource_field_ref is not None:
        validate_resource_field_ref(item.resource_field_ref, field.child("resourceFieldRef"), volume=True)
    else:
        field.required("one of fieldRef and resourceFieldRef is required")
    checks.validate_file_mode(item.mode, field.child("mode"))


def validate_projected(source: v1.ProjectedVolumeSource, field: Field) -> None:
    try:
        sound = _is_valid_projected_volume(source)
    except TypeError:  # the source contains an unhashable map, so the cache can't be used
        sound = False
    if not sound:
        _validate_sources(source, field)


@memoize(256)
def _is_valid_projected_volume(source: v1.ProjectedVolumeSource) -> bool:
    """Returns whether a projected volume is valid. Cached, because nearly all pods have the same token volume."""
    return passes_validation(_validate_sources, source)


def _validate_sources(source: v1.ProjectedVolumeSource, field: Field) -> None:
    checks.validate_file_mode(source.default_mode, field.child("defaultMode"))
    taken: set[str] = set()
    for at, projection in field.child("sources").iter_items(source.sources):
        given = at.non_null_attributes_with_paths(projection, *_SOURCES)
        for place, part in given:
            _validate_projection(part, place, field, taken)
        if len(given) > 1:
            at.forbidden("may not specify more than 1 volume type per source")


def _validate_projection(source: object, field: Field, volume: Field, taken: set[str]) -> None:
    """Validates one source of a projected volume. ``taken`` collects the file paths of all sources, to detect
    duplicates.
    """
    match source:
        case v1.SecretProjection() | v1.ConfigMapProjection():
            field.require_attributes(source, "name")
            for at, item in field.child("items").iter_items(source.items):
                _validate_key_to_path(item, at)
                _register_unique_volume_path(item.path, source.name, volume, taken)
        case v1.DownwardAPIProjection():
            for file in source.items:
                _validate_downward_file(file, field)
                _register_unique_volume_path(file.path, file.path, volume, taken)
        case v1.ServiceAccountTokenProjection():
            _validate_token(source, field, volume)
        case v1.ClusterTrustBundleProjection():
            _validate_trust_bundle(source, field)
            _register_unique_volume_path(source.path, source.path, volume, taken)
        case v1.PodCertificateProjection():
            _validate_certificate(source, field, volume, taken)


def _register_unique_volume_path(target: str, bad_value: str, field: Field, taken: set[str]) -> None:
    if not target:
        return
    if target in taken:
        field.report_invalid(bad_value, _DUPLICATE_PATH_MESSAGE)
    taken.add(target)


def validate_token_lifetime(seconds: int, field: Field) -> None:
    if seconds < 600:
        field.report_invalid(seconds, "may not specify a duration less than 10 minutes")
    if seconds > 2**32:
        field.report_invalid(seconds, "may not specify a duration larger than 2^32 seconds")


def _validate_token(token: v1.ServiceAccountTokenProjection, field: Field, volume: Field) -> None:
    validate_token_lifetime(token.expiration_seconds or 0, field.child("expirationSeconds"))
    if not token.path:
        volume.child("path").required()
    else:
        checks.validate_local_non_reserved_path(token.path, volume.child("path"))


def _validate_trust_bundle(bundle: v1.ClusterTrustBundleProjection, field: Field) -> None:
    name, signer = bundle.name, bundle.signer_name
    if name is not None and signer is not None:
        field.report_invalid(bundle, "only one of name and signerName may be used")
    elif name is not None:
        if not name:
            field.child("name").required("must be a valid object name")
        for complaint in signers.trust_bundle_name_errors(name, signers.parse_signer_from_bundle_name(name)):
            field.child("name").report_invalid(name, f"not a valid clustertrustbundlename: {complaint}")
        if bundle.label_selector is not None:
            detail = "labelSelector must be unset if name is specified"
            field.child("labelSelector").report_invalid(bundle.label_selector, detail)
    elif signer is not None:
        if not signer:
            field.child("signerName").required("must be a valid signer name")
        signers.validate_signer_name(signer, field.child("signerName"))
        validate_label_selector(bundle.label_selector, field.child("labelSelector"))
    else:
        field.required("either name or signerName must be specified")
    field.require_attributes(bundle, "path")
    checks.validate_local_non_reserved_path(bundle.path, field.child("path"))


def _validate_certificate(
    certificate: v1.PodCertificateProjection, field: Field, volume: Field, taken: set[str]
) -> None:
    signer, seconds = certificate.signer_name, certificate.max_expiration_seconds
    signers.validate_signer_name(signer, field.child("signerName"))
    signers.validate_user_annotations(certificate.user_annotations, field.child("userAnnotations"))
    field.check_enum_attributes(certificate, named=False, key_type=_KEY_TYPES)
    if seconds is not None:
        at = field.child("maxExpirationSeconds")
        most = signers.get_max_lifetime_seconds(signer)
        if seconds < signers.MIN_LIFETIME_SECONDS:
            at.report_invalid(
                seconds, f"if provided, maxExpirationSeconds must be >= {signers.MIN_LIFETIME_SECONDS}"
            )
        elif seconds > most:
            at.report_invalid(seconds, f"if provided, maxExpirationSeconds must be <= {most}")
    targets = (
        ("credentialBundlePath", certificate.credential_bundle_path),
        ("keyPath", certificate.key_path),
        ("certificateChainPath", certificate.certificate_chain_path),
    )
    for name, target in targets:
        if target:
            checks.validate_local_non_reserved_path(target, field.child(name))
            _register_unique_volume_path(target, target, volume, taken)
    if not any(target for _, target in targets):
        field.required("specify at least one of credentialBundlePath, keyPath, and certificateChainPath")
