"""The ``serviceaccounts/token`` subresource: issues tokens, optionally bound to a pod, node, Secret or
webhook configuration.

Source of the semantics: pkg/registry/core/serviceaccount/storage/token.go; the TokenRequest API.
"""

from collections.abc import Callable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.authentication_v1 import (
    BoundObjectReference,
    TokenRequest,
    TokenRequestSpec,
    TokenRequestStatus,
)
from kube.api.types.core_v1 import Pod, ServiceAccount
from kube.api.validation.projections import validate_token_lifetime
from kube.api.validation_base.field import Field
from kube.apimachinery.errors import ApiError, bad_request, conflict, forbidden, is_not_found
from kube.apimachinery.errors import invalid as invalid_object
from kube.apimachinery.field import Path, invalid
from kube.apimachinery.gofmt import quote
from kube.apimachinery.names import check_dns1123_subdomain
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.apimachinery.version import GroupResource
from kube.apiserver.authentication.interface import service_account_user
from kube.apiserver.authentication.service_account_claims import (
    ATTESTED_GROUPS,
    POD_TOKEN_SECONDS,
    ClaimReference,
    TokenBinding,
    TokenIssuer,
)
from kube.apiserver.authorization.interface import Attributes, Authorizer, authorize_or_raise
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import CreateOnlyRestHandler, ObjectResult
from kube.apiserver.registry.store import RegistryStore

KIND: Final = "TokenRequest.authentication.k8s.io"
EXTENDED_TOKEN_LIFETIME: Final = 365 * 86400
"""The lifetime of the service account tokens that pods mount by default. It is long, so that clients that
never reload their token keep working.
"""

_RESOURCE_BY_BOUND_KIND: Final = frozendict({"Pod": "pods", "Node": "nodes", "Secret": "secrets"})
_WEBHOOK_GROUP: Final = "admissionregistration.k8s.io"
_WEBHOOK_KINDS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_WEBHOOK_TOKEN_SECONDS: Final = 600


class TokenRest(CreateOnlyRestHandler):
    """Serves TokenRequests. ``store_of`` looks up a registry store by group and resource."""

    def __init__(
        self, issuer: TokenIssuer, store_of: Callable[[str, str], RegistryStore], authorizer: Authorizer
    ) -> None:
        self._authorizer = authorizer
        self._issuer = issuer
        self._store_of = store_of

    async def validate_body(self, ctx: RequestContext, request: TokenRequest) -> TokenRequest:
        """Validates the request and fills in its service account's identity. Raises ApiError 404 if the
        account is missing, or 409 on a UID mismatch.
        """
        meta, name = request.metadata, ctx.name
        if meta.name not in ("", name):
            why = "must match the service account name if specified"
            raise invalid_object(KIND, name, [invalid(Path("metadata").child("name"), meta.name, why)])
        account: ServiceAccount = await self._get_object(ctx, "serviceaccounts", name)
        uid = account.metadata.uid
        if meta.uid not in ("", uid):
            why = f"the UID in the token request ({meta.uid}) does not match the UID of the service account ({uid})"
            if "TokenRequestServiceAccountUIDValidation" in ctx.features:
                raise _conflict_error("authentication.k8s.io", "TokenRequest", name, why)
            if "1.34" in ctx.features:
                ctx.warn(
                    f"{why} but TokenRequestServiceAccountUIDValidation is not enabled. "
                    "In the future, this will return a conflict error"
                )
        meta = replace(
            meta,
            name=name,
            namespace=ctx.namespace,
            uid=uid,
            creation_timestamp=time_from_unix_seconds(ctx.now),
        )
        spec = replace(request.spec, audiences=request.spec.audiences or self._issuer.audiences)
        field = Field().child("spec")
        validate_token_lifetime(spec.expiration_seconds or 0, field.child("expirationSeconds"))
        if "1.37" in ctx.features:
            _validate_attestations(spec, field)
        if field.errors:
            raise invalid_object(KIND, "", field.errors)
        return replace(request, metadata=meta, spec=spec, status=TokenRequestStatus())

    async def create(self, ctx: RequestContext, request: TokenRequest) -> ObjectResult:
        """Issues the token. Raises ApiError 404 if the bound object is missing, or 409 on a UID mismatch."""
        spec, longest = request.spec, self._issuer.max_seconds
        audiences, seconds = spec.audiences, spec.expiration_seconds or 0
        account = ClaimReference.from_metadata(request.metadata)
        if _is_bound_to_webhook(spec) and "1.37" in ctx.features:
            binding = await self._resolve_webhook_binding(ctx, account, spec)
            seconds = min(seconds, _WEBHOOK_TOKEN_SECONDS)
            request = replace(request, spec=replace(spec, expiration_seconds=seconds))
        else:
            binding = await self._resolve_token_binding(ctx, account, spec.bound_object_ref)
        if 0 < longest < seconds:
            ctx.warn(f"requested expiration of {seconds} seconds shortened to {longest} seconds")
            seconds = longest
            request = replace(request, spec=replace(spec, expiration_seconds=seconds))
        valid_for = seconds
        if binding.pod and seconds == POD_TOKEN_SECONDS and set(audiences) <= set(self._issuer.audiences):
            binding, valid_for = replace(binding, warnafter=int(ctx.now) + seconds), EXTENDED_TOKEN_LIFETIME
        token_id = ctx.chance.uid()
        token = self._issuer.issue(binding, audiences, ctx.now, valid_for, token_id)
        ctx.annotate("authentication.kubernetes.io/issued-credential-id", f"JTI={token_id}")
        status = TokenRequestStatus(
            token=token, expiration_timestamp=time_from_unix_seconds(ctx.now + seconds)
        )
        return ObjectResult(replace(request, status=status), created=True)

    async def _get_object(self, ctx: RequestContext, plural: str, name: str, group: str = "") -> Any:
        """Returns the named object, from the request's namespace if it is namespaced. Raises ApiError (404)."""
        store = self._store_of(group, plural)
        namespace = ctx.namespace if store.resource.namespaced else ""
        inner = replace(ctx, resource=store.resource, subresource="", namespace=namespace, name=name)
        return (await store.get(inner)).object

    async def _resolve_token_binding(
        self, ctx: RequestContext, account: ClaimReference, wanted: BoundObjectReference | None
    ) -> TokenBinding:
        binding = TokenBinding(namespace=ctx.namespace, serviceaccount=account)
        if wanted is None:
            return binding
        group, _, version = wanted.api_version.rpartition("/")
        plural = "" if group else _RESOURCE_BY_BOUND_KIND.get(wanted.kind, "")
        if not plural:
            shown = f"{group}/{version}, Kind={wanted.kind}"
            raise bad_request(f"cannot bind token to object of type {shown}")
        found = await self._get_object(ctx, plural, wanted.name)
        node: ClaimReference | None = None
        if isinstance(found, Pod):
            if found.spec.service_account_name != ctx.name:
                raise bad_request(
                    f"cannot bind token for serviceaccount {quote(ctx.name)} to pod running with different "
                    "serviceaccount name."
                )
            node = await self._get_node_reference(ctx, found.spec.node_name)
        _check_bound_uid(wanted, found.metadata.uid)
        bound = {"node": node, wanted.kind.lower(): ClaimReference.from_metadata(found.metadata)}
        return replace(binding, **bound)

    async def _resolve_webhook_binding(
        self, ctx: RequestContext, account: ClaimReference, spec: TokenRequestSpec
    ) -> TokenBinding:
        wanted, audience, group = (
            spec.bound_object_ref,
            spec.audiences[0],
            spec.attestations[ATTESTED_GROUPS][0],
        )
        assert wanted is not None
        if "APIServerWebhookAuthenticationToken" not in ctx.features:
            shown = f"{wanted.api_version}, Kind={wanted.kind}"
            raise bad_request(
                f"cannot bind token to object of type {shown} (feature gate APIServerWebhookAuthenticationToken is disabled)"
            )
        if audience in self._issuer.audiences:
            raise bad_request("api server audiences are invalid for webhook token requests")
        asked = Attributes(
            user=service_account_user(ctx.namespace, account.name, account.uid),
            verb="attest",
            api_group="authentication.k8s.io",
            api_version="*",
            resource=ATTESTED_GROUPS,
            name=group,
        )
        await authorize_or_raise(self._authorizer, asked)
        # Use the same error for every failure below, so that it reveals nothing about the webhook
        # configuration.
        denied = forbidden(GroupResource("", "serviceaccounts/token"), account.name, "token request denied")
        try:
            found = await self._get_object(ctx, f"{wanted.kind.lower()}s", wanted.name, _WEBHOOK_GROUP)
        except ApiError:
            raise denied from None
        deleted = found.metadata.deletion_timestamp
        is_matched = group == "*" or any(_webhook_matches(each, audience, group) for each in found.webhooks)
        if not is_matched or (deleted is not None and to_seconds(deleted) < ctx.now):
            raise denied
        _check_bound_uid(wanted, found.metadata.uid)
        binding = TokenBinding(
            namespace=ctx.namespace, serviceaccount=account, attestations=dict(spec.attestations)
        )
        return replace(binding, **{wanted.kind.lower(): ClaimReference.from_metadata(found.metadata)})

    async def _get_node_reference(self, ctx: RequestContext, name: str) -> ClaimReference | None:
        """Returns a reference to a pod's node. It has no UID if the Node has been deleted."""
        if not name:
            return None
        try:
            return ClaimReference.from_metadata((await self._get_object(ctx, "nodes", name)).metadata)
        except ApiError as error:
            if not is_not_found(error):
                raise
            return ClaimReference(name)


def _is_bound_to_webhook(spec: TokenRequestSpec) -> bool:
    bound = spec.bound_object_ref
    return bound is not None and bound.kind in _WEBHOOK_KINDS and bound.api_version == f"{_WEBHOOK_GROUP}/v1"


def _validate_attestations(spec: TokenRequestSpec, field: Field) -> None:
    given, at = dict(spec.attestations), field.child("attestations")
    if not _is_bound_to_webhook(spec):
        if given:
            at.report_invalid(
                given, "attestations may only be specified with a webhook bound object reference"
            )
        return
    if len(spec.audiences) != 1:
        field.child("audiences").report_invalid(
            spec.audiences, "must be length 1 when bound to a webhook config"
        )
    if len(given) != 1:
        at.report_invalid(
            given or None, f"webhook bound requests require exactly one {ATTESTED_GROUPS} attestation"
        )
        return
    [(key, values)] = given.items()
    if key != ATTESTED_GROUPS:
        at.key(key).add_not_supported_error(key, (ATTESTED_GROUPS,), named=False)
    elif len(values) != 1:
        at.key(key).report_invalid(values, "must specify a single value")
    elif not values[0]:
        at.key(key).report_invalid("", "may not be an empty string")
    elif values[0] != "*":
        for why in check_dns1123_subdomain(values[0]):
            at.key(key).report_invalid(values[0], f"must specify a valid API Group: {why}")


def _webhook_matches(webhook: Any, audience: str, group: str) -> bool:
    """Returns whether the token audience equals the webhook's URL and one of the webhook's rules covers the
    API group.
    """
    url = webhook.client_config.url
    if (service := webhook.client_config.service) is not None:
        url = f"https://{service.name}.{service.namespace}.svc:{service.port or 443}{service.path or '/'}"
    return url == audience and any({"*", group} & set(rule.api_groups) for rule in webhook.rules)


def _check_bound_uid(wanted: BoundObjectReference, uid: str) -> None:
    if wanted.uid not in ("", uid):
        why = (
            f"the UID in the bound object reference ({wanted.uid}) does not match the UID in record. "
            "The object might have been deleted and then recreated"
        )
        raise _conflict_error(wanted.api_version.rpartition("/")[0], wanted.kind, wanted.name, why)


def _conflict_error(group: str, kind: str, name: str, why: str) -> ApiError:
    """Builds a conflict error that names the kind instead of the resource, as upstream does for tokens."""
    return conflict(GroupResource(group, kind), name, why)
