"""The permission to approve, sign or attest for a certificate signer (pkg/certauthorization)."""

from functools import partial

from msgspec.structs import replace

from kube.api.types.authentication_v1 import UserInfo
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)


async def is_authorized_for_signer(authorizer: Authorizer, user: UserInfo, verb: str, signer: str) -> bool:
    """A permission for the signer's whole domain, such as ``example.com/*``, counts too."""
    asked = Attributes(
        user=user, verb=verb, api_group="certificates.k8s.io", api_version="*", resource="signers"
    )
    for name in (signer, f"{signer.partition('/')[0]}/*"):
        verdict = await retry_while_authorization_pending(
            partial(authorizer.authorize, replace(asked, name=name))
        )
        if verdict.decision is Decision.ALLOW:
            return True
    return False
