"""The warnings of status.typeChecking, as kube-apiserver's type checker writes them."""

import pytest

from kube.api.admission.type_checking import type_check_policy
from kube.api.resources import build_builtin_resource_table
from kube.api.types.admissionregistration_v1 import (
    MatchResources,
    NamedRuleWithOperations,
    ParamKind,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicySpec,
    Validation,
    Variable,
)
from kube.api.types.apiextensions_v1 import (
    CustomResourceDefinition,
    CustomResourceDefinitionNames,
    CustomResourceDefinitionSpec,
    CustomResourceDefinitionVersion,
    CustomResourceValidation,
    JSONSchemaProps,
)

TABLE = build_builtin_resource_table()
NO_OVERLOAD = "found no matching overload for '_{}_' applied to '({})'"


def policy(resource: str, *expressions: str, params: str = "", **variables: str) -> ValidatingAdmissionPolicy:
    group, version, plurals = resource.split("/", 2)
    rule = NamedRuleWithOperations(
        api_groups=(group,), api_versions=(version,), resources=tuple(plurals.split(","))
    )
    return ValidatingAdmissionPolicy(
        spec=ValidatingAdmissionPolicySpec(
            match_constraints=MatchResources(resource_rules=(rule,)),
            param_kind=ParamKind(api_version="v1", kind=params) if params else None,
            validations=tuple(Validation(expression=each) for each in expressions),
            variables=tuple(Variable(name=name, expression=source) for name, source in variables.items()),
        )
    )


@pytest.mark.parametrize(
    ("expression", "column", "fault"),
    [
        ("object.spec.replicas > 1", 0, ""),
        ("object.spec.replicas > '1'", 22, NO_OVERLOAD.format(">", "int, string")),
        ("oldObject.spec.foo", 15, "undefined field 'foo'"),
        ("object.metadata.labels.a == 'b' && object.spec.strategy.rollingUpdate.maxSurge == 1", 0, ""),
        ("object.metadata.creationTimestamp == 'x'", 35, NO_OVERLOAD.format("==", "timestamp, string")),
        ("request.userInfo.username == 1", 27, NO_OVERLOAD.format("==", "string, int")),
        ("params.a", 1, "undeclared reference to 'params' (in container '')"),
        ("variables.labels == 1", 18, NO_OVERLOAD.format("==", "map(string, string), int")),
    ],
)
def test_expressions_about_deployments_are_type_checked(expression: str, column: int, fault: str) -> None:
    found = type_check_policy(
        policy("apps/v1/deployments", expression, labels="object.metadata.labels"), TABLE
    )
    place = f" | {expression}\n | {'.' * (column - 1)}^\n"
    wanted = f"apps/v1, Kind=Deployment: ERROR: <input>:1:{column}: {fault}\n{place}"
    assert [each.warning for each in found] == ([wanted] if fault else [])


def test_each_kind_gets_its_own_type_error() -> None:
    (found,) = type_check_policy(policy("/v1/secrets,configmaps", "true", "object.data.a == 1"), TABLE)
    assert found.field_ref == "spec.validations[1].expression"
    maps, secrets = found.warning.split("\n\n")
    assert maps.startswith("/v1, Kind=ConfigMap: ")
    assert "(string, int)" in maps
    assert secrets.startswith("/v1, Kind=Secret: ")
    assert "(bytes, int)" in secrets


def test_parameters_have_the_type_of_their_kind() -> None:
    (found,) = type_check_policy(
        policy("/v1/pods", "params.data.a == 'b'", "params.x", params="ConfigMap"), TABLE
    )
    assert found.field_ref == "spec.validations[1].expression"


@pytest.mark.parametrize("resource", ["*/v1/pods", "/v1/*", "/v1/pods/status", "example.com/v1/widgets"])
def test_unnamed_and_unknown_resources_are_not_checked(resource: str) -> None:
    assert type_check_policy(policy(resource, "object.nothing"), TABLE) == ()


def crontabs(**properties: str) -> CustomResourceDefinition:
    spec = JSONSchemaProps(
        type="object", properties={name: JSONSchemaProps(type=kind) for name, kind in properties.items()}
    )
    schema = CustomResourceValidation(
        open_api_v3_schema=JSONSchemaProps(type="object", properties={"spec": spec})
    )
    return CustomResourceDefinition(
        spec=CustomResourceDefinitionSpec(
            group="stable.example.com",
            names=CustomResourceDefinitionNames(plural="crontabs", kind="CronTab"),
            versions=(CustomResourceDefinitionVersion(name="v1", schema=schema),),
        )
    )


def test_custom_resources_have_the_types_of_their_crd() -> None:
    expressions = (
        "object.spec.replicas > 1 && object.metadata.labels.a == 'b' && object.kind == 'CronTab'",
        "object.spec.replicas > '1'",
        "object.spec.maxRetries < 10",
    )
    about = policy("stable.example.com/v1/crontabs", *expressions)
    assert type_check_policy(about, TABLE) == ()
    first, second = type_check_policy(about, TABLE, [crontabs(replicas="integer")])
    assert "stable.example.com/v1, Kind=CronTab" in first.warning
    assert NO_OVERLOAD.format(">", "int, string") in first.warning
    assert "undefined field 'maxRetries'" in second.warning
