"""The ``serviceaccounts/token`` subresource: issues tokens, optionally bound to a pod, node or Secret.

Source of the semantics: pkg/registry/core/serviceaccount/storage/token.go; the TokenRequest API.
"""

from collections.abc import Callable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types.authentication_v1 import BoundObjectReference, TokenRequest, TokenRequestStatus
from kube.api.types.core_v1 import Pod, ServiceAccount
from kube.api.validation.projections import validate_token_lifetime
from kube.api.validation_base.field import Field
from kube.apimachinery.errors import ApiError, bad_request, conflict, is_not_found
from kube.apimachinery.errors import invalid as invalid_object
from kube.apimachinery.field import Path, invalid
from kube.apimachinery.gofmt import quote
from kube.apimachinery.time import time_from_unix_seconds
from kube.apimachinery.version import GroupResource
from kube.apiserver.authentication.service_account_claims import (
    POD_TOKEN_SECONDS,
    Reference,
    TokenBinding,
    TokenIssuer,
)
from kube.apiserver.registry.context import Context
from kube.apiserver.registry.rest import CreateOnlyRestHandler, ObjectResult
from kube.apiserver.registry.store import Store

KIND: Final = "TokenRequest.authentication.k8s.io"
EXTENDED_SECONDS: Final = 365 * 86400
"""The lifetime of the service account tokens that admission adds to pods. It exceeds the requested lifetime,
so that clients that never reload their token keep working.
"""

_BOUND: Final = {"Pod": "pods", "Node": "nodes", "Secret": "secrets"}


class TokenRest(CreateOnlyRestHandler):
    """Serves TokenRequests. ``store_of`` looks up a registry store by group and resource."""

    def __init__(self, issuer: TokenIssuer, store_of: Callable[[str, str], Store]) -> None:
        self._issuer = issuer
        self._store_of = store_of

    async def validate_body(self, ctx: Context, request: TokenRequest) -> TokenRequest:
        """Validates the request and fills in its service account's identity. Raises ApiError 404 if the
        account is missing, or 409 on a UID mismatch.
        """
        meta, name = request.metadata, ctx.name
        if meta.name not in ("", name):
            why = "must match the service account name if specified"
            raise invalid_object(KIND, name, [invalid(Path("metadata").child("name"), meta.name, why)])
        account: ServiceAccount = await self._get_core_object(ctx, "serviceaccounts", name)
        uid = account.metadata.uid
        if meta.uid not in ("", uid) and "TokenRequestServiceAccountUIDValidation" in ctx.features:
            why = f"the UID in the token request ({meta.uid}) does not match the UID of the service account ({uid})"
            raise _conflict_error("authentication.k8s.io", "TokenRequest", name, why)
        meta = replace(
            meta,
            name=name,
            namespace=ctx.namespace,
            uid=uid,
            creation_timestamp=time_from_unix_seconds(ctx.now),
        )
        spec = replace(request.spec, audiences=request.spec.audiences or self._issuer.audiences)
        field = Field().child("spec", "expirationSeconds")
        validate_token_lifetime(spec.expiration_seconds or 0, field)
        if field.errors:
            raise invalid_object(KIND, "", field.errors)
        return replace(request, metadata=meta, spec=spec, status=TokenRequestStatus())

    async def create(self, ctx: Context, request: TokenRequest) -> ObjectResult:
        """Issues the token. Raises ApiError 404 if the bound object is missing, or 409 on a UID mismatch."""
        spec, longest = request.spec, self._issuer.max_seconds
        audiences, seconds = spec.audiences, spec.expiration_seconds or 0
        binding = await self._resolve_token_binding(
            ctx, Reference.from_metadata(request.metadata), spec.bound_object_ref
        )
        if 0 < longest < seconds:
            ctx.warn(f"requested expiration of {seconds} seconds shortened to {longest} seconds")
            seconds = longest
            request = replace(request, spec=replace(spec, expiration_seconds=seconds))
        valid_for = seconds
        if binding.pod and seconds == POD_TOKEN_SECONDS and set(audiences) <= set(self._issuer.audiences):
            binding, valid_for = replace(binding, warnafter=int(ctx.now) + seconds), EXTENDED_SECONDS
        token_id = ctx.chance.uid()
        token = self._issuer.issue(binding, audiences, ctx.now, valid_for, token_id)
        ctx.annotate("authentication.kubernetes.io/issued-credential-id", f"JTI={token_id}")
        status = TokenRequestStatus(
            token=token, expiration_timestamp=time_from_unix_seconds(ctx.now + seconds)
        )
        return ObjectResult(replace(request, status=status), created=True)

    async def _get_core_object(self, ctx: Context, plural: str, name: str) -> Any:
        """Fetches an object of the core API group. Raises ApiError (404)."""
        store = self._store_of("", plural)
        namespace = ctx.namespace if store.resource.namespaced else ""
        inner = replace(ctx, resource=store.resource, subresource="", namespace=namespace, name=name)
        return (await store.get(inner)).object

    async def _resolve_token_binding(
        self, ctx: Context, account: Reference, wanted: BoundObjectReference | None
    ) -> TokenBinding:
        binding = TokenBinding(namespace=ctx.namespace, serviceaccount=account)
        if wanted is None:
            return binding
        group, _, version = wanted.api_version.rpartition("/")
        plural = "" if group else _BOUND.get(wanted.kind, "")
        if not plural:
            shown = f"{group}/{version}, Kind={wanted.kind}"
            raise bad_request(f"cannot bind token to object of type {shown}")
        found = await self._get_core_object(ctx, plural, wanted.name)
        node: Reference | None = None
        if isinstance(found, Pod):
            if found.spec.service_account_name != ctx.name:
                raise bad_request(
                    f"cannot bind token for serviceaccount {quote(ctx.name)} to pod running with different "
                    "serviceaccount name."
                )
            node = await self._get_node_reference(ctx, found.spec.node_name)
        uid = found.metadata.uid
        if wanted.uid not in ("", uid):
            why = (
                f"the UID in the bound object reference ({wanted.uid}) does not match the UID in record. "
                "The object might have been deleted and then recreated"
            )
            raise _conflict_error("", wanted.kind, wanted.name, why)
        bound = {"node": node, wanted.kind.lower(): Reference.from_metadata(found.metadata)}
        return replace(binding, **bound)

    async def _get_node_reference(self, ctx: Context, name: str) -> Reference | None:
        """Returns a reference to a pod's node. It has no UID if the Node has been deleted."""
        if not name:
            return None
        try:
            return Reference.from_metadata((await self._get_core_object(ctx, "nodes", name)).metadata)
        except ApiError as error:
            if not is_not_found(error):
                raise
            return Reference(name)


def _conflict_error(group: str, kind: str, name: str, why: str) -> ApiError:
    """Builds a conflict error that names the kind instead of the resource, as upstream does for tokens."""
    return conflict(GroupResource(group, kind), name, why)
