"""Access reviews ask the authorizer about any user or about the caller. Invalid questions are refused."""

import pytest
from msgspec.structs import replace

from kube.api.releases.features import EnabledFeatureGates
from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.authorization_v1 import (
    FieldSelectorAttributes,
    LabelSelectorAttributes,
    LocalSubjectAccessReview,
    NonResourceAttributes,
    ResourceAttributes,
    SelfSubjectAccessReview,
    SelfSubjectAccessReviewSpec,
    SelfSubjectRulesReview,
    SelfSubjectRulesReviewSpec,
    SubjectAccessReview,
    SubjectAccessReviewSpec,
)
from kube.api.types.rbac_v1 import ClusterRoleBinding, RoleRef, Subject
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import FieldSelectorRequirement, LabelSelectorRequirement, ObjectMeta
from kube.apiserver.authorization.default_roles import default_rbac_objects
from kube.apiserver.authorization.interface import (
    AuthorizationVerdict,
    Decision,
    PrivilegedGroupAuthorizer,
    UnionAuthorizer,
)
from kube.apiserver.authorization.rbac import RbacPolicy
from kube.apiserver.registry.auth.access_reviews import build_access_review_handlers
from kube.apiserver.registry.context import RequestContext
from kube.base.chance import SeededRandom
from kube.base.concurrency.offload import offload

TABLE = build_builtin_resource_table()
JANE = UserInfo(username="jane", groups=("system:authenticated",))
LIST_PODS = ResourceAttributes(verb="list", resource="pods", namespace="ns")
HEALTH = NonResourceAttributes(verb="get", path="/healthz")


@pytest.fixture
def policy():
    policy = RbacPolicy(default_rbac_objects())
    policy.set(
        ClusterRoleBinding(
            metadata=ObjectMeta(name="viewers"),
            role_ref=RoleRef(api_group="rbac.authorization.k8s.io", kind="ClusterRole", name="view"),
            subjects=(Subject(kind="User", name="jane"), Subject(kind="Group", name="viewers")),
        )
    )
    return policy


@pytest.fixture
def ask(policy):
    reviews = build_access_review_handlers(
        UnionAuthorizer(PrivilegedGroupAuthorizer("system:masters"), policy),
        policy,
        offload=offload,
    )

    async def ask(review, *, user=JANE, namespace="", validated=None):
        row = next(row for row in TABLE if row.kind == review.kind)
        ctx, action = (
            RequestContext(user, row, 0.0, SeededRandom(1), namespace=namespace),
            reviews[row.group, row.plural],
        )
        checked = await action.validate_body(ctx, review)
        if validated is not None:
            validated.append(checked)
        result = await action.create(ctx, checked)
        assert result.created
        return result.object

    return ask


def about(user="", groups=(), resource=LIST_PODS, path=None, **metadata):
    spec = SubjectAccessReviewSpec(
        user=user, groups=groups, resource_attributes=resource, non_resource_attributes=path
    )
    return SubjectAccessReview(metadata=ObjectMeta(**metadata), spec=spec)


@pytest.mark.parametrize(
    ("review", "allowed"),
    [
        (about("jane"), True),
        (about("joe"), False),
        (about("joe", ("viewers",)), True),
        (about("", ("viewers",)), True),
        (about("root", ("system:masters",)), True),
        (about("jane", resource=ResourceAttributes(verb="delete", resource="pods", namespace="ns")), False),
        (about("jane", resource=ResourceAttributes(verb="get", group="apps", resource="deployments", subresource="scale")), True),
        (about("jane", resource=None, path=HEALTH), False),
        (about("x", ("system:authenticated",), resource=None, path=HEALTH), True),
    ],
)  # fmt: skip
async def test_a_subject_access_review_reports_the_decision(ask, review, allowed):
    validated = []
    answer = await ask(review, validated=validated)
    assert answer.status.allowed is allowed
    assert answer.status.denied is False
    assert validated == [review]


async def test_a_review_reports_the_reason(ask):
    answer = await ask(about("jane"))
    assert (
        answer.status.reason
        == 'RBAC: allowed by ClusterRoleBinding "viewers" of ClusterRole "view" to User "jane"'
    )


async def test_a_self_subject_access_review_checks_the_caller(ask):
    def mine(**spec):
        return SelfSubjectAccessReview(spec=SelfSubjectAccessReviewSpec(**spec))

    assert (await ask(mine(resource_attributes=LIST_PODS))).status.allowed
    assert not (await ask(mine(resource_attributes=LIST_PODS), user=UserInfo(username="joe"))).status.allowed
    assert (await ask(mine(non_resource_attributes=HEALTH))).status.allowed


async def test_a_local_subject_access_review_checks_one_namespace(ask):
    review = LocalSubjectAccessReview(
        metadata=ObjectMeta(namespace="ns"),
        spec=SubjectAccessReviewSpec(user="jane", resource_attributes=LIST_PODS),
    )
    assert (await ask(review, namespace="ns")).status.allowed
    with pytest.raises(ApiError) as caught:
        await ask(review, namespace="other")
    assert caught.value.message == "spec.resourceAttributes.namespace must match namespace: other"


async def test_a_self_subject_rules_review_lists_the_callers_rules(ask, policy):
    def mine(namespace):
        return SelfSubjectRulesReview(spec=SelfSubjectRulesReviewSpec(namespace=namespace))

    status = (await ask(mine("ns"))).status
    assert any("pods" in rule.resources and "list" in rule.verbs for rule in status.resource_rules)
    assert any("/version" in rule.non_resource_urls for rule in status.non_resource_rules)
    assert (status.incomplete, status.evaluation_error) == (False, "")
    with pytest.raises(ApiError, match="no namespace on request"):
        await ask(mine(""))
    policy.remove(next(obj for obj in default_rbac_objects() if obj.metadata.name == "view"))
    status = (await ask(mine("ns"))).status
    assert (status.incomplete, status.evaluation_error) == (
        True,
        'clusterrole.rbac.authorization.k8s.io "view" not found',
    )


@pytest.mark.parametrize(
    ("review", "message"),
    [
        (about("jane", resource=None), "spec.resourceAttributes: Invalid value: null: exactly one of nonResourceAttributes or resourceAttributes must be specified"),
        (about("jane", path=HEALTH), "cannot be specified in combination with resourceAttributes"),
        (about(), 'spec.user: Invalid value: "": at least one of user or group must be specified'),
        (about(groups=("g",) * 10_001), "spec.groups: Too many: 10001: must have at most 10000 items"),
        (about("jane", name="x"), "must be empty"),
        (SelfSubjectAccessReview(), "exactly one of"),
        (SelfSubjectAccessReview(metadata=ObjectMeta(labels={"a": "b"}), spec=SelfSubjectAccessReviewSpec(resource_attributes=LIST_PODS)), "must be empty"),
        (LocalSubjectAccessReview(spec=SubjectAccessReviewSpec(user="jane", resource_attributes=LIST_PODS)), 'spec.resourceAttributes.namespace: Invalid value: "ns": must match metadata.namespace'),
        (LocalSubjectAccessReview(spec=SubjectAccessReviewSpec(user="jane", non_resource_attributes=HEALTH)), "disallowed on this kind of request"),
    ],
)  # fmt: skip
async def test_invalid_access_reviews_are_rejected(ask, review, message):
    with pytest.raises(ApiError) as caught:
        await ask(review)
    assert caught.value.code == 422
    assert message in caught.value.message
    assert caught.value.message.startswith('.authorization.k8s.io "" is invalid: ')


def narrowed(**selectors):
    return SelfSubjectAccessReview(
        spec=SelfSubjectAccessReviewSpec(resource_attributes=replace(LIST_PODS, **selectors))
    )


IN = LabelSelectorRequirement(key="a", operator="In", values=("b",))


@pytest.mark.parametrize(
    ("selectors", "message"),
    [
        ({"label_selector": LabelSelectorAttributes()}, "labelSelector.requirements: Required value: when spec.resourceAttributes.labelSelector is specified, requirements or rawSelector is required"),
        ({"label_selector": LabelSelectorAttributes(raw_selector="a", requirements=(IN,))}, 'labelSelector.rawSelector: Invalid value: "a": may not specified at the same time as requirements'),
        ({"label_selector": LabelSelectorAttributes(requirements=(replace(IN, values=()),))}, "labelSelector.requirements[0].values: Required value: must be specified when `operator` is 'In' or 'NotIn'"),
        ({"field_selector": FieldSelectorAttributes(requirements=(FieldSelectorRequirement(operator="Exists"),))}, "fieldSelector.requirements[0].key: Required value: must be specified"),
    ],
)  # fmt: skip
async def test_invalid_selectors_are_rejected(ask, selectors, message):
    with pytest.raises(ApiError) as caught:
        await ask(narrowed(**selectors))
    assert f"spec.resourceAttributes.{message}" in caught.value.message


async def test_the_parsed_selector_counts_and_the_rest_is_ignored():
    seen = []

    class Judge:
        def authorize(self, attributes):
            seen.append((attributes.label_selector, attributes.field_selector))
            return AuthorizationVerdict(Decision.ALLOW)

    reviews = build_access_review_handlers(Judge(), RbacPolicy(()), offload=offload)
    row = next(row for row in TABLE if row.kind == "SelfSubjectAccessReview")

    async def error(**selectors):
        ctx = RequestContext(user=JANE, resource=row, now=0.0, chance=SeededRandom(1))
        return (
            await reviews[row.group, row.plural].create(ctx, narrowed(**selectors))
        ).object.status.evaluation_error

    node = FieldSelectorRequirement(key="spec.nodeName", operator="In", values=("n",))
    fields = FieldSelectorAttributes(requirements=(node, replace(node, operator="Exists", values=())))
    where = "spec.resourceAttributes"
    assert await error(label_selector=LabelSelectorAttributes(requirements=(IN,))) == ""
    assert await error(field_selector=fields) == f"{where}.fieldSelector partially ignored due to parse error"
    raw = LabelSelectorAttributes(raw_selector="a=,(")
    assert await error(label_selector=raw) == f"{where}.labelSelector ignored due to parse error"
    assert seen == [("a in (b)", ""), ("", "spec.nodeName=n"), ("", "")]


async def test_an_explicit_denial_differs_from_no_opinion():
    class Never:
        def authorize(self, attributes):
            return AuthorizationVerdict(Decision.DENY, f"no {attributes.verb}")

    reviews = build_access_review_handlers(Never(), RbacPolicy(), offload=offload)
    row = TABLE.get("authorization.k8s.io", "v1", "subjectaccessreviews")
    ctx = RequestContext(user=JANE, resource=row, now=0.0, chance=SeededRandom(1))
    status = (await reviews[row.group, row.plural].create(ctx, about("jane"))).object.status
    assert (status.allowed, status.denied, status.reason) == (False, True, "no list")


FIELD = FieldSelectorRequirement(key="no label key", operator="In", values=("b",))


@pytest.mark.parametrize(
    ("selector", "is_ignored"),
    [
        (FieldSelectorAttributes(raw_selector="a=b"), False),
        (FieldSelectorAttributes(requirements=(FIELD,)), False),
        (FieldSelectorAttributes(requirements=(replace(FIELD, operator="Future"),)), True),
        (FieldSelectorAttributes(requirements=(replace(FIELD, values=("b", "c")),)), True),
    ],
)
async def test_a_valid_field_selector_is_ignored_if_no_request_could_have_it(ask, selector, is_ignored):
    assert bool((await ask(narrowed(field_selector=selector))).status.evaluation_error) is is_ignored


async def test_an_empty_label_key_is_invalid_rather_than_required(ask):
    with pytest.raises(ApiError, match=r"key: Invalid value") as caught:
        await ask(narrowed(label_selector=LabelSelectorAttributes(requirements=(replace(IN, key=""),))))
    assert "Required value" not in caught.value.message


async def test_a_review_of_a_path_needs_no_gate_for_selectors(policy):
    row = TABLE.get("authorization.k8s.io", "v1", "subjectaccessreviews")
    handler = build_access_review_handlers(policy, policy, offload=offload)[row.group, row.plural]
    ctx = RequestContext(JANE, row, 0.0, SeededRandom(1), features=EnabledFeatureGates())
    review = about("jane", resource=None, path=HEALTH)
    assert await handler.validate_body(ctx, review) == review
