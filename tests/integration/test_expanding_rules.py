"""Schemas and policies that nest or refer to each other don't double the work with each level."""

import pytest

from kube import ApiError, Cluster
from tests.integration.bombs import _crd
from tests.work import record_calls

pytestmark = pytest.mark.long

RULE = {"x-kubernetes-validations": [{"rule": "self == self"}]}
LEVELS = {
    "items": lambda schema, value: ({"type": "array", "maxItems": 1, "items": schema, **RULE}, [value]),
    "properties": lambda schema, value: (
        {"type": "object", "properties": {"a": schema}, "default": {}, **RULE},
        {"a": value},
    ),
    "additionalProperties": lambda schema, value: (
        {"type": "object", "maxProperties": 1, "additionalProperties": schema, **RULE},
        {"a": value},
    ),
    "allOf": lambda schema, value: ({"allOf": [schema, {"minLength": 1}]}, value),
    "anyOf": lambda schema, value: ({"anyOf": [{"maxLength": 0}, schema]}, value),
    "oneOf": lambda schema, value: ({"oneOf": [schema, {"maxLength": 0}]}, value),
    "not": lambda schema, value: ({"not": {"not": schema}}, value),
}


@pytest.mark.parametrize("keyword", LEVELS)
async def test_the_work_for_a_schema_does_not_double_with_each_level(keyword):
    async def count_calls(depth):
        is_structural = keyword in ("items", "properties", "additionalProperties")
        schema, value = {"type": "string"} if is_structural else {"minLength": 1}, "a"
        for _ in range(depth):
            schema, value = LEVELS[keyword](schema, value)
        name = f"levels{depth}"
        with record_calls() as calls:
            await client.create(_crd(name, {"type": "string", **schema}))
            await client.wait_for("crd", f"{name}.example.com", "Established")
            await client.create(
                {
                    "apiVersion": "example.com/v1",
                    "kind": name.title(),
                    "metadata": {"name": "a"},
                    "spec": value,
                }
            )
        return len(calls)

    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await count_calls(1)
        assert await count_calls(16) < 5 * await count_calls(8)


async def test_a_patch_that_repeats_a_list_millions_of_times_is_refused():
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": "a"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}
    patch = "[JSONPatch{op: 'add', path: '/x', value: [[variables.v20]]" + ".map(a, [a, a])" * 21 + "}]"
    variables = [{"name": f"v{n + 1}", "expression": f"variables.v{n} + variables.v{n}"} for n in range(20)]
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "reinvocationPolicy": "Never",
        "variables": [{"name": "v0", "expression": "1"}, *variables],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}],
    }
    async with Cluster(nodes=0) as cluster:
        client = cluster.client
        await client.create({**head, "kind": "MutatingAdmissionPolicy", "spec": spec})
        await client.create({**head, "kind": "MutatingAdmissionPolicyBinding", "spec": {"policyName": "a"}})

        async def create_until_refused():
            for _ in range(1000):
                await client.create({"apiVersion": "v1", "kind": "Secret", "metadata": {"generateName": "a"}})

        with pytest.raises(ApiError, match="the patch is too large"):
            await create_until_refused()
