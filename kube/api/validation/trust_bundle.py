"""Validates ClusterTrustBundles.

Source of the semantics: pkg/apis/certificates/validation, KEP-3257.
"""

from collections import defaultdict
from typing import Final

from kube.api.types.certificates_v1 import ClusterTrustBundle
from kube.api.validation.signers import trust_bundle_name_errors, validate_signer_name
from kube.api.validation_base.field import Field
from kube.api.validation_base.metadata import validate_object_meta, validate_object_meta_update
from kube.base.wire.certificates import PemBlock, is_ca, iter_pem_blocks, parse_certificate

_MAX_BYTES: Final = 1024 * 1024


def validate_bundle(bundle: ClusterTrustBundle, field: Field) -> None:
    _validate_names(bundle, field)
    _validate_anchors(bundle.spec.trust_bundle, field.child("spec", "trustBundle"))


def validate_bundle_update(new: ClusterTrustBundle, old: ClusterTrustBundle, field: Field) -> None:
    # Only what changes is checked, because earlier releases stored any bundle.
    if new.spec.signer_name != old.spec.signer_name:
        _validate_names(new, field)
    if new.spec.trust_bundle != old.spec.trust_bundle:
        _validate_anchors(new.spec.trust_bundle, field.child("spec", "trustBundle"))
    validate_object_meta_update(new.metadata, old.metadata, field)
    field.child("spec").check_immutable(new.spec, old.spec, "signer_name")


def _validate_names(bundle: ClusterTrustBundle, field: Field) -> None:
    signer = bundle.spec.signer_name
    validate_object_meta(
        bundle.metadata,
        False,
        lambda name, is_prefix: trust_bundle_name_errors(name, signer, is_prefix),
        field,
    )
    if signer:
        validate_signer_name(signer, field.child("spec", "signerName"))


def _validate_anchors(text: str, field: Field) -> None:
    if len(text.encode()) > _MAX_BYTES:
        field.too_long(_MAX_BYTES)
        return
    blocks = list(iter_pem_blocks(text))
    problems = [f"entry {index} {why}" for index, why in enumerate(map(_find_problem, blocks)) if why]
    if not blocks:
        problems.append("at least one trust anchor must be provided")
    for problem in problems or _describe_duplicates(blocks):
        field.report_invalid("<value omitted>", problem)


def _find_problem(block: PemBlock) -> str:
    if block.type != "CERTIFICATE":
        return f"has bad block type: {block.type}"
    if block.has_headers:
        return "has PEM block headers"
    certificate = parse_certificate(block.der)
    if certificate is None:
        return "does not parse as X.509"
    return "" if is_ca(certificate) else "does not have the CA bit set"


def _describe_duplicates(blocks: list[PemBlock]) -> list[str]:
    indices = defaultdict(list)
    for index, block in enumerate(blocks):
        indices[block.der].append(str(index))
    return [
        f"duplicate trust anchor (indices [{' '.join(each)}])" for each in indices.values() if len(each) > 1
    ]
