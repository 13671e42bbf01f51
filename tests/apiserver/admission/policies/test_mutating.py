"""MutatingAdmissionPolicies change objects by expressions."""

from typing import Any

import pytest

from kube.api.types.admissionregistration_v1 import (
    ApplyConfiguration,
    JSONPatch,
    MatchResources,
    MutatingAdmissionPolicy,
    MutatingAdmissionPolicyBinding,
    MutatingAdmissionPolicyBindingSpec,
    MutatingAdmissionPolicySpec,
    Mutation,
    NamedRuleWithOperations,
)
from kube.api.types.core_v1 import ConfigMap, Namespace
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta

RULE = NamedRuleWithOperations(
    operations=("CREATE", "UPDATE"), api_groups=("",), api_versions=("v1",), resources=("configmaps",)
)


def config(**data: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name="c", namespace="default"), data=data)


def apply(expression: str) -> Mutation:
    return Mutation(
        patch_type="ApplyConfiguration", apply_configuration=ApplyConfiguration(expression=expression)
    )


def patch(expression: str) -> Mutation:
    return Mutation(patch_type="JSONPatch", json_patch=JSONPatch(expression=expression))


@pytest.fixture
def bind(webhooks: Any) -> Any:
    """Creates a policy with these mutations, and a binding."""

    async def make(*mutations: Mutation, name: str = "p", **spec: Any) -> None:
        values = {
            "match_constraints": MatchResources(resource_rules=(RULE,)),
            "mutations": mutations,
            "reinvocation_policy": "Never",
        }
        meta = ObjectMeta(name=name)
        await webhooks.api.create(
            MutatingAdmissionPolicy(metadata=meta, spec=MutatingAdmissionPolicySpec(**(values | spec)))
        )
        bound = MutatingAdmissionPolicyBindingSpec(policy_name=name)
        await webhooks.api.create(MutatingAdmissionPolicyBinding(metadata=meta, spec=bound))

    return make


@pytest.mark.parametrize(
    ("mutations", "data"),
    [
        ((apply('Object{data: {"b": object.data.a + "!"}}'),), {"a": "1", "b": "1!"}),
        (
            (patch('[JSONPatch{op: "add", path: "/data/" + jsonpatch.escapeKey("b.c"), value: "2"}]'),),
            {"a": "1", "b.c": "2"},
        ),
        (
            (
                apply('Object{data: {"b": "2"}}'),
                patch('[JSONPatch{op: "copy", from: "/data/b", path: "/data/c"}]'),
            ),
            {"a": "1", "b": "2", "c": "2"},
        ),
        (
            (
                patch(
                    '[JSONPatch{op: "test", path: "/data/a", value: "2"}, JSONPatch{op: "remove", path: "/data"}]'
                ),
            ),
            {"a": "1"},
        ),
    ],
    ids=["apply configuration", "JSON patch", "one after the other", "a failed test"],
)
async def test_a_mutating_policy_changes_the_object(
    webhooks: Any, bind: Any, mutations: Any, data: Any
) -> None:
    await bind(*mutations)
    assert (await webhooks.api.create(config(a="1"))).data == data


async def test_a_policy_with_reinvocation_sees_later_changes(webhooks: Any, bind: Any) -> None:
    count = apply('Object{data: {"n": string(size(object.data))}}')
    await bind(count, name="a", reinvocation_policy="IfNeeded")
    assert (await webhooks.api.create(config(a="1"), dry_run=True)).data == {"a": "1", "n": "2"}
    await bind(apply('Object{data: {"b": "2"}}'), name="b")
    assert (await webhooks.api.create(config(a="1"))).data == {"a": "1", "b": "2", "n": "3"}


@pytest.mark.parametrize(
    ("mutation", "why"),
    [
        (apply("Object{data: object.nothing}"), "no such key: nothing"),
        (
            apply("Object{nothing: 1}"),
            "error applying patch: failed to convert patch object to typed object: ",
        ),
        (
            apply("Object{metadata: Object.spec{}}"),
            'type mismatch: unexpected type name "Object.spec", expected "Object.metadata"',
        ),
        (
            apply("Object{metadata: Object.metadata{managedFields: []}}"),
            "may not mutate atomic arrays, maps or structs: .metadata.managedFields",
        ),
    ],
)
async def test_a_mutation_that_cannot_be_applied_refuses(
    webhooks: Any, bind: Any, mutation: Mutation, why: str
) -> None:
    await bind(mutation)
    with pytest.raises(ApiError) as caught:
        await webhooks.api.create(config(a="1"))
    assert (caught.value.code, caught.value.reason) == (403, "Invalid")
    assert caught.value.message.startswith("policy 'p' with binding 'p' denied request: ")
    assert why in caught.value.message


async def test_a_policy_may_ignore_its_failures(webhooks: Any, bind: Any) -> None:
    await bind(apply("Object{data: object.nothing}"), failure_policy="Ignore")
    assert (await webhooks.api.create(config(a="1"))).data == {"a": "1"}


async def test_a_mutation_sees_the_namespace_of_the_request(webhooks: Any, bind: Any) -> None:
    await webhooks.api.create(Namespace(metadata=ObjectMeta(name="shop")))
    await bind(apply('Object{data: {"in": namespaceObject.metadata.name}}'))
    made = await webhooks.api.create(ConfigMap(metadata=ObjectMeta(name="c")), namespace="shop")
    assert made.data == {"in": "shop"}


async def test_each_failed_policy_is_a_cause_of_the_denial(webhooks: Any, bind: Any) -> None:
    for name in "pq":
        await bind(apply('Object{data: {"a": object.data.absent}}'), name=name)
    with pytest.raises(ApiError) as caught:
        await webhooks.api.create(config(a="1"))
    assert [each.message.split()[1] for each in caught.value.causes] == ["'p'", "'q'"]


async def test_a_patch_that_adds_an_unknown_field_refuses(webhooks: Any, bind: Any) -> None:
    await bind(patch('[JSONPatch{op: "add", path: "/nothing", value: "1"}]'))
    with pytest.raises(ApiError, match='unknown field "nothing"'):
        await webhooks.api.create(config(a="1"))
