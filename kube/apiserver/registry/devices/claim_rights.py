"""Checks the permissions that a ResourceClaim status update needs in addition to ``resourceclaims/status``.

Changing the allocation requires ``resourceclaims/binding``. Changing a driver's device status requires
``resourceclaims/driver`` for that driver's name. Source of the semantics: pkg/registry/resource (utils.go).
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kube.api.types.core_v1 import NodeSelector
from kube.api.types.resource_v1 import AllocatedDeviceStatus, AllocationResult, ResourceClaimStatus
from kube.api.validation_base.equality import semantic_equal
from kube.api.validation_base.field import Field
from kube.apiserver.authentication.interface import NODE_NAME, SERVICE_ACCOUNT_PREFIX
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    build_forbidden_error,
    retry_while_authorization_pending,
)
from kube.apiserver.registry.context import RequestContext

_ASSOCIATED_NODE_VERB_PREFIX: Final = "associated-node:"
_ARBITRARY_NODE_VERB_PREFIX: Final = "arbitrary-node:"


async def authorize_status_update(
    ctx: RequestContext,
    authorizer: Authorizer,
    new: ResourceClaimStatus,
    old: ResourceClaimStatus,
    field: Field,
) -> None:
    """Adds an error to ``field``, the path of the status, for each permission that the user lacks."""
    asked = Attributes(
        user=ctx.user,
        verb=ctx.verb,
        api_group=ctx.resource.group,
        api_version=ctx.resource.version,
        resource=ctx.resource.plural,
    )
    if not (
        semantic_equal(new.allocation, old.allocation) and semantic_equal(new.reserved_for, old.reserved_for)
    ):
        why = await _denial_message(authorizer, replace(asked, subresource="binding"), [ctx.verb])
        if why:
            field.child("allocation").forbidden(
                "changing status.allocation or status.reservedFor requires"
                f' resource="resourceclaims/binding", verb="{ctx.verb}" permission: {why}'
            )
    if new.allocation is None:
        return
    verbs = [_ARBITRARY_NODE_VERB_PREFIX + ctx.verb]
    if _is_caller_on_allocated_node(ctx, new.allocation):
        verbs.insert(0, _ASSOCIATED_NODE_VERB_PREFIX + ctx.verb)
    for driver in drivers_with_changed_device_status(new.devices, old.devices):
        of_driver = replace(asked, subresource="driver", namespace=ctx.namespace, name=driver)
        why = await _denial_message(authorizer, of_driver, verbs)
        if why:
            field.child("devices").forbidden(
                'changing status.devices requires resource="resourceclaims/driver",'
                f' verb="[{" ".join(verbs)}]" permission: {why}'
            )


async def _denial_message(authorizer: Authorizer, asked: Attributes, verbs: Sequence[str]) -> str:
    """Returns "" if the user is authorized for any of the verbs, otherwise the denial message for the first verb."""
    refusals: list[str] = []
    for verb in verbs:
        asked = replace(asked, verb=verb)
        verdict = await retry_while_authorization_pending(partial(authorizer.authorize, asked))
        if verdict.decision is Decision.ALLOW:
            return ""
        reason = ": ".join(filter(None, (verdict.error, verdict.reason)))
        refusals.append(build_forbidden_error(asked, reason).message)
    return refusals[0]


def drivers_with_changed_device_status(
    new: Sequence[AllocatedDeviceStatus], old: Sequence[AllocatedDeviceStatus]
) -> list[str]:
    """The drivers of the devices whose status was added, changed or removed, in alphabetical order."""
    before, after = (
        {(each.driver, each.pool, each.device, each.share_id or ""): each for each in devices}
        for devices in (old, new)
    )
    differing = (key for key in {**before, **after} if not semantic_equal(before.get(key), after.get(key)))
    return sorted({driver for driver, *_ in differing})


def _is_caller_on_allocated_node(ctx: RequestContext, allocation: AllocationResult) -> bool:
    """Returns whether the user is a service account whose pod runs on the single node that the allocation selects."""
    node = _single_selected_node(allocation.node_selector)
    is_account = ctx.user.username.startswith(SERVICE_ACCOUNT_PREFIX)
    return bool(node) and is_account and tuple(ctx.user.extra.get(NODE_NAME, ())) == (node,)


def _single_selected_node(selector: NodeSelector | None) -> str:
    """Returns the node name if the selector selects exactly one node by name, otherwise ""."""
    if selector is None or len(selector.node_selector_terms) != 1:
        return ""
    term = selector.node_selector_terms[0]
    if term.match_expressions or len(term.match_fields) != 1:
        return ""
    (wanted,) = term.match_fields
    is_name = (wanted.key, wanted.operator) == ("metadata.name", "In") and len(wanted.values) == 1
    return wanted.values[0] if is_name else ""
