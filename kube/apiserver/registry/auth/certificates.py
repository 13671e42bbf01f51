# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""Strategies for CertificateSigningRequests and PodCertificateRequests.

Source of the semantics: pkg/registry/certificates.
"""

from functools import partial
from typing import Any, ClassVar, Final

from msgspec.structs import replace

from kube.api.types.certificates_v1 import (
    CertificateSigningRequest,
    CertificateSigningRequestCondition,
    CertificateSigningRequestStatus,
)
from kube.api.validation.pod_certificate_request import validate_status_update
from kube.api.validation_base.field import collect_errors
from kube.apimachinery.field import FieldError
from kube.apimachinery.gofmt import quote
from kube.apimachinery.time import Time, time_from_unix_seconds
from kube.apiserver.authorization.interface import Authorizer
from kube.apiserver.authorization.signers import is_authorized_for_signer
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy

Conditions = tuple[CertificateSigningRequestCondition, ...]

_APPROVAL_CONDITION_TYPES: Final = ("Approved", "Denied")


class CertificateStrategy(RegistryStrategy):
    def prepare_for_create(
        self, ctx: RequestContext, obj: CertificateSigningRequest
    ) -> CertificateSigningRequest:
        user = ctx.user
        spec = replace(obj.spec, username=user.username, uid=user.uid, groups=user.groups, extra=user.extra)
        return replace(obj, spec=spec, status=CertificateSigningRequestStatus())

    def prepare_for_update(
        self, ctx: RequestContext, new: CertificateSigningRequest, old: CertificateSigningRequest
    ) -> CertificateSigningRequest:
        """Updates can change only the metadata."""
        return replace(new, spec=old.spec, status=old.status)


class CertificateStatusStrategy(StatusStrategy):
    """Lets signers update the status, except the Approved and Denied conditions."""

    def prepare_for_update(
        self, ctx: RequestContext, new: CertificateSigningRequest, old: CertificateSigningRequest
    ) -> CertificateSigningRequest:
        conditions = new.status.conditions
        for decision in _APPROVAL_CONDITION_TYPES:
            conditions = _restore_stored_conditions(conditions, old.status.conditions, decision)
        conditions = _fill_condition_timestamps(conditions, old, time_from_unix_seconds(ctx.now))
        return replace(old, metadata=new.metadata, status=replace(new.status, conditions=conditions))


class CertificateApprovalStrategy(StatusStrategy):
    """Lets approvers update only the conditions, through the ``approval`` subresource."""

    subresource: ClassVar[str] = "approval"

    def prepare_for_update(
        self, ctx: RequestContext, new: CertificateSigningRequest, old: CertificateSigningRequest
    ) -> CertificateSigningRequest:
        conditions = _fill_condition_timestamps(new.status.conditions, old, time_from_unix_seconds(ctx.now))
        return replace(old, metadata=new.metadata, status=replace(old.status, conditions=conditions))


class PodCertificateStatusStrategy(StatusStrategy):
    """Lets only the signer that a PodCertificateRequest names answer it."""

    def __init__(self, parent: RegistryStrategy, authorizer: Authorizer) -> None:
        super().__init__(parent)
        self._authorizer = authorizer

    async def check_permissions(self, ctx: RequestContext, new: Any, old: Any) -> None:
        if old is None or new.status == old.status:
            return
        signer = old.spec.signer_name
        if not await is_authorized_for_signer(self._authorizer, ctx.user, "sign", signer):
            why = f'User {quote(ctx.user.username)} is not permitted to "sign" for signer {quote(signer)}'
            raise self.forbid_spec_field(old, "signerName", why)

    def validate_update(self, ctx: RequestContext, new: Any, old: Any) -> list[FieldError]:
        return collect_errors(partial(validate_status_update, now=ctx.now), new, old, features=ctx.features)


def _restore_stored_conditions(new: Conditions, old: Conditions, kind: str) -> Conditions:
    """Returns ``new`` with its conditions of type ``kind`` replaced by those from ``old``."""
    stored = [each for each in old if each.type == kind]
    if sum(each.type == kind for each in new) != len(stored):
        # A condition was added or removed. Leave that for validation to reject.
        return new
    return tuple(stored.pop(0) if each.type == kind else each for each in new)


def _fill_condition_timestamps(
    conditions: tuple[CertificateSigningRequestCondition, ...], old: CertificateSigningRequest, now: Time
) -> tuple[CertificateSigningRequestCondition, ...]:
    before = {each.type: each for each in old.status.conditions}
    filled = []
    for condition in conditions:
        held = before.get(condition.type)
        since = held.last_transition_time if held is not None and held.status == condition.status else now
        filled.append(
            replace(
                condition,
                last_update_time=condition.last_update_time or now,
                last_transition_time=condition.last_transition_time or since or now,
            )
        )
    return tuple(filled)
