"""MutatingAdmissionPolicies and their bindings."""

import pytest

from kube.api.types.admissionregistration_v1 import MutatingAdmissionPolicy, MutatingAdmissionPolicyBinding

META = {"name": "p", "resourceVersion": "1"}
RULE = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}
MATCH = {"matchPolicy": "Exact", "namespaceSelector": {}, "objectSelector": {}, "resourceRules": [RULE]}
APPLY = {"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": "Object{}"}}
POLICY = {
    "metadata": META,
    "spec": {
        "failurePolicy": "Fail",
        "matchConstraints": MATCH,
        "mutations": [APPLY],
        "reinvocationPolicy": "Never",
    },
}
BINDING = {"metadata": META, "spec": {"policyName": "p"}}
M = "spec.mutations[0]"
DELETE = {**MATCH, "resourceRules": [{**RULE, "operations": ["DELETE"]}]}
OPERATIONS = 'Unsupported value: "DELETE": supported values: "*", "CONNECT", "CREATE", "UPDATE"'


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"metadata.finalizers": ["odd"]}, []),
        (
            {"spec": {}},
            [
                "spec.matchConstraints: Required value",
                "spec.mutations: Required value: mutations must contain at least one item",
                "spec.reinvocationPolicy: Required value",
            ],
        ),
        (
            {"spec.matchConstraints": DELETE},
            [f"spec.matchConstraints.resourceRules.operations: {OPERATIONS}"],
        ),
        (
            {"spec.mutations": [{**APPLY, "patchType": "JSONPatch"}]},
            [
                f"{M}.jsonPatch: Required value: must be specified when patchType is JSONPatch",
                (
                    f'{M}.applyConfiguration: Invalid value: "{{applyConfiguration}}": '
                    "must not be specified when patchType is JSONPatch"
                ),
            ],
        ),
        (
            {"spec.mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": " "}}]},
            [f"{M}.jsonPatch.expression: Required value"],
        ),
        (
            {"spec.mutations": [{"patchType": "X"}]},
            [f'{M}.patchType: Unsupported value: "X": supported values: "ApplyConfiguration", "JSONPatch"'],
        ),
        (
            {"spec.variables": [{"name": "in", "expression": "1"}]},
            ['spec.variables[0].name: Invalid value: "in": must be a valid CEL identifier'],
        ),
    ],
)
def test_mutating_policies_are_validated(changes, expected, faults, update_faults):
    assert faults(MutatingAdmissionPolicy, POLICY, changes) == expected
    assert update_faults(MutatingAdmissionPolicy, POLICY, {}, changes) == expected


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, []),
        ({"spec.policyName": ""}, ["spec.policyName: Required value"]),
        (
            {"spec.paramRef": {"parameterNotFoundAction": "Deny"}},
            ["spec.paramRef: Required value: one of name or selector must be specified"],
        ),
        ({"spec.matchResources": DELETE}, [f"spec.matchResources.resourceRules.operations: {OPERATIONS}"]),
    ],
)
def test_mutating_policy_bindings_are_validated(changes, expected, faults, update_faults):
    assert faults(MutatingAdmissionPolicyBinding, BINDING, changes) == expected
    assert update_faults(MutatingAdmissionPolicyBinding, BINDING, {}, changes) == expected
