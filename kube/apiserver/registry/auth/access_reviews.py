"""Access reviews: create-only resources that return the authorizer's decision.

Source of the semantics: k8s.io/api/authorization/v1, and the validation and REST objects of upstream's
authorization registry.
"""

from collections.abc import Awaitable, Callable
from typing import Any, Final

from msgspec.structs import replace

from kube.api.types import authorization_v1 as v1
from kube.api.types.authentication_v1 import UserInfo
from kube.api.validation_base.field import Field, collect_errors
from kube.apimachinery.errors import bad_request
from kube.apimachinery.errors import invalid as invalid_object
from kube.apimachinery.field import Path, aggregate_error_messages, invalid
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authorization.interface import (
    Attributes,
    Authorizer,
    Decision,
    retry_while_authorization_pending,
)
from kube.apiserver.authorization.rbac import RbacPolicy
from kube.apiserver.registry.auth.review_selectors import selectors_to_strings, validate_selectors
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.rest import CreateOnlyRestHandler, ObjectResult

GROUP: Final = "authorization.k8s.io"
MAX_GROUPS: Final = 10_000
"""The maximum number of groups in a review. Upstream has no limit, but each group is looked up, and a huge
list would block other requests.
"""

Offload = Callable[..., Awaitable[Any]]
"""A function that runs a slow computation in a thread (``kube.base.concurrency.offload.offload``). It is passed in
because the registry must not import modules that need an event loop.
"""


class SubjectAccessReviewHandler(CreateOnlyRestHandler):
    """Serves SubjectAccessReviews, which check whether a user may perform an action."""

    def __init__(self, authorizer: Authorizer, offload: Offload) -> None:
        self._authorizer = authorizer
        self._offload = offload

    async def validate_body(self, ctx: RequestContext, obj: Any) -> Any:
        obj = _drop_disabled_selectors(ctx, obj)
        await self._offload(_validate_or_raise, _validate_review, obj)
        return obj

    async def create(self, _: RequestContext, obj: Any) -> ObjectResult:
        return await self._evaluate_review(obj, _user_from_spec(obj.spec), obj.spec)

    async def _evaluate_review(
        self, obj: Any, user: UserInfo, spec: v1.SubjectAccessReviewSpec
    ) -> ObjectResult:
        attributes, error = await self._offload(_attributes_from_spec, user, spec)
        verdict = await retry_while_authorization_pending(lambda: self._authorizer.authorize(attributes))
        status = v1.SubjectAccessReviewStatus(
            allowed=verdict.decision is Decision.ALLOW,
            denied=verdict.decision is Decision.DENY,
            reason=verdict.reason,
            evaluation_error="; ".join(filter(None, (verdict.error, error))),
        )
        return ObjectResult(replace(obj, status=status), created=True)


class LocalSubjectAccessReviewHandler(SubjectAccessReviewHandler):
    """Serves LocalSubjectAccessReviews, which check a user's access within one namespace."""

    async def validate_body(
        self, ctx: RequestContext, obj: v1.LocalSubjectAccessReview
    ) -> v1.LocalSubjectAccessReview:
        obj = _drop_disabled_selectors(ctx, obj)
        await self._offload(_validate_or_raise, _validate_local_review, obj)
        asked = obj.spec.resource_attributes
        assert asked is not None  # validation requires it
        if asked.namespace != ctx.namespace:
            raise bad_request(f"spec.resourceAttributes.namespace must match namespace: {ctx.namespace}")
        return obj


class SelfSubjectAccessReviews(SubjectAccessReviewHandler):
    """Serves SelfSubjectAccessReviews, which check the caller's own access."""

    async def validate_body(
        self, ctx: RequestContext, obj: v1.SelfSubjectAccessReview
    ) -> v1.SelfSubjectAccessReview:
        obj = _drop_disabled_selectors(ctx, obj)
        await self._offload(_validate_or_raise, _validate_self_review, obj)
        return obj

    async def create(self, ctx: RequestContext, obj: v1.SelfSubjectAccessReview) -> ObjectResult:
        return await self._evaluate_review(obj, ctx.user, _spec_from_self_review(obj))


class SelfSubjectRulesReviews(CreateOnlyRestHandler):
    """Lists the caller's permissions in a namespace. The ``gap`` callback returns the reason why a user's
    list may be incomplete, or "" if it is complete.
    """

    def __init__(self, rules: RbacPolicy, gap: Callable[[UserInfo], str]) -> None:
        self._rules = rules
        self._gap = gap

    async def validate_body(
        self, _: RequestContext, obj: v1.SelfSubjectRulesReview
    ) -> v1.SelfSubjectRulesReview:
        if not obj.spec.namespace:
            raise bad_request("no namespace on request")
        return obj

    async def create(self, ctx: RequestContext, obj: v1.SelfSubjectRulesReview) -> ObjectResult:
        found = self._rules.rules_for(ctx.user, obj.spec.namespace)
        error = aggregate_error_messages(filter(None, (self._gap(ctx.user), found.error)))
        status = v1.SubjectRulesReviewStatus(
            resource_rules=tuple(
                v1.ResourceRule(verbs=verbs, api_groups=groups, resources=resources, resource_names=names)
                for verbs, groups, resources, names in found.resources
            ),
            non_resource_rules=tuple(
                v1.NonResourceRule(verbs=verbs, non_resource_urls=urls) for verbs, urls in found.paths
            ),
            incomplete=bool(error),
            evaluation_error=error,
        )
        return ObjectResult(v1.SelfSubjectRulesReview(status=status), created=True)


def build_access_review_handlers(
    authorizer: Authorizer,
    rules: RbacPolicy,
    gap: Callable[[UserInfo], str] = lambda _: "",
    *,
    offload: Offload,
) -> dict[tuple[str, str], Any]:
    """Returns the REST handlers of `authorization.k8s.io`, keyed by group and resource."""
    return {
        (GROUP, "subjectaccessreviews"): SubjectAccessReviewHandler(authorizer, offload),
        (GROUP, "localsubjectaccessreviews"): LocalSubjectAccessReviewHandler(authorizer, offload),
        (GROUP, "selfsubjectaccessreviews"): SelfSubjectAccessReviews(authorizer, offload),
        (GROUP, "selfsubjectrulesreviews"): SelfSubjectRulesReviews(rules, gap),
    }


def _drop_disabled_selectors[
    R: (v1.SubjectAccessReview, v1.LocalSubjectAccessReview, v1.SelfSubjectAccessReview)
](ctx: RequestContext, review: R) -> R:
    asked = review.spec.resource_attributes
    if asked is None or "AuthorizeWithSelectors" in ctx.features:
        return review
    asked = replace(asked, field_selector=None, label_selector=None)
    return replace(review, spec=replace(review.spec, resource_attributes=asked))


def _user_from_spec(spec: v1.SubjectAccessReviewSpec) -> UserInfo:
    return UserInfo(username=spec.user, uid=spec.uid, groups=spec.groups, extra=spec.extra)


def _spec_from_self_review(obj: v1.SelfSubjectAccessReview) -> v1.SubjectAccessReviewSpec:
    return v1.SubjectAccessReviewSpec(
        resource_attributes=obj.spec.resource_attributes,
        non_resource_attributes=obj.spec.non_resource_attributes,
    )


def _attributes_from_spec(user: UserInfo, spec: v1.SubjectAccessReviewSpec) -> tuple[Attributes, str]:
    """Returns the authorization attributes described by a review, and a message about any ignored parts."""
    asked = spec.resource_attributes
    if asked is not None:
        return _parse_resource_attributes(user, asked)
    path: v1.NonResourceAttributes | None = spec.non_resource_attributes
    assert path is not None  # validation requires one of the two
    return Attributes(user=user, verb=path.verb, path=path.path, resource_request=False), ""


def _parse_resource_attributes(user: UserInfo, asked: v1.ResourceAttributes) -> tuple[Attributes, str]:
    field_selector, label_selector, error = selectors_to_strings(asked)
    attributes = Attributes(
        user=user,
        verb=asked.verb,
        namespace=asked.namespace,
        api_group=asked.group,
        api_version=asked.version or "*",
        resource=asked.resource,
        subresource=asked.subresource,
        name=asked.name,
        label_selector=label_selector,
        field_selector=field_selector,
    )
    return attributes, error


def _validate_or_raise(validate: Callable[[Any, Field], None], obj: Any) -> None:
    """Runs ``validate`` on the object, and raises ApiError (422) if it reports errors."""
    if errors := collect_errors(validate, obj):
        raise invalid_object(f".{GROUP}", "", errors)  # upstream's error has an empty kind here


def _validate_review(obj: v1.SubjectAccessReview, field: Field) -> None:
    _validate_spec(obj.spec, field.child("spec"))
    _validate_metadata(obj.metadata, field)


def _validate_self_review(obj: v1.SelfSubjectAccessReview, field: Field) -> None:
    _validate_spec(_spec_from_self_review(obj), field.child("spec"), has_subject=False)
    _validate_metadata(obj.metadata, field)


def _validate_local_review(obj: v1.LocalSubjectAccessReview, field: Field) -> None:
    at, asked, path = field.child("spec"), obj.spec.resource_attributes, obj.spec.non_resource_attributes
    _validate_spec(obj.spec, at)
    _validate_metadata(replace(obj.metadata, namespace=""), field)
    if asked is not None and asked.namespace != obj.metadata.namespace:
        at.child("resourceAttributes", "namespace").report_invalid(
            asked.namespace, "must match metadata.namespace"
        )
    if path is not None:
        at.child("nonResourceAttributes").report_invalid(
            _path_attributes_as_go_struct(path), "disallowed on this kind of request"
        )


def _validate_metadata(meta: ObjectMeta, field: Field) -> None:
    if replace(meta, managed_fields=()) != ObjectMeta():
        field.add_error(invalid(Path("metadata"), meta, "must be empty"))


def _validate_spec(spec: v1.SubjectAccessReviewSpec, field: Field, *, has_subject: bool = True) -> None:
    resource, path = spec.resource_attributes, spec.non_resource_attributes
    if resource is not None and path is not None:
        why = "cannot be specified in combination with resourceAttributes"
        field.child("nonResourceAttributes").report_invalid(_path_attributes_as_go_struct(path), why)
    if resource is None and path is None:
        why = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
        field.child("resourceAttributes").report_invalid(None, why)
    if has_subject and not spec.user and not spec.groups:
        field.child("user").report_invalid(spec.user, "at least one of user or group must be specified")
    field.child("groups").check_max_items(spec.groups, MAX_GROUPS)
    if resource is not None:
        validate_selectors(resource, field.child("resourceAttributes"))


def _path_attributes_as_go_struct(path: v1.NonResourceAttributes) -> dict[str, str]:
    """Returns the attributes as Go prints them, with field names instead of JSON names."""
    return {"Path": path.path, "Verb": path.verb}
