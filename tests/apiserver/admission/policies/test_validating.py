"""ValidatingAdmissionPolicies refuse writes that break their expressions."""

import threading
from collections import Counter
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from kube.api.types.admissionregistration_v1 import (
    AuditAnnotation,
    MatchCondition,
    MatchResources,
    NamedRuleWithOperations,
    ParamKind,
    ParamRef,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicyBinding,
    ValidatingAdmissionPolicyBindingSpec,
    ValidatingAdmissionPolicySpec,
    Validation,
    Variable,
)
from kube.api.types.core_v1 import ConfigMap, Namespace, Secret
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import LabelSelector, ManagedFieldsEntry, ObjectMeta, OwnerReference
from kube.apiserver.admission.policies.invocations import PolicyInvocationResolver
from kube.apiserver.admission.policies.validator import CompiledValidatingPolicy
from kube.cel.environment import Program

RULE = NamedRuleWithOperations(
    operations=("CREATE", "UPDATE"), api_groups=("",), api_versions=("v1",), resources=("configmaps",)
)


def config(name: str = "a", namespace: str = "default", **data: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace=namespace, labels={"l": "1"}), data=data)


@pytest.fixture
def bind(webhooks: Any) -> Any:
    """Creates a policy with these validations, and a binding."""

    async def make(*validations: Any, binding: Any = None, name: str = "p", **spec: Any) -> None:
        api = webhooks.api
        parts = tuple(Validation(expression=v) if isinstance(v, str) else v for v in validations)
        spec = {"match_constraints": MatchResources(resource_rules=(RULE,)), "validations": parts} | spec
        meta = ObjectMeta(name=name)
        await api.create(ValidatingAdmissionPolicy(metadata=meta, spec=ValidatingAdmissionPolicySpec(**spec)))
        bound = {"policy_name": name, "validation_actions": ("Deny",)} | (binding or {})
        await api.create(
            ValidatingAdmissionPolicyBinding(
                metadata=ObjectMeta(name=f"{name}-b"), spec=ValidatingAdmissionPolicyBindingSpec(**bound)
            )
        )

    return make


async def denied(api: Any, obj: Any) -> str:
    with pytest.raises(ApiError) as caught:
        await api.create(obj, namespace=obj.metadata.namespace)
    message = caught.value.message
    prefix = f"configmaps \"{obj.metadata.name}\" is forbidden: ValidatingAdmissionPolicy 'p' "
    assert message.startswith(prefix)
    return message.removeprefix(prefix)


async def test_a_false_expression_denies_the_request_with_its_reason(webhooks: Any, bind: Any) -> None:
    api = webhooks.api
    await bind("object.data.size() < 2")
    assert (await api.create(config(a="1"))).metadata.uid
    with pytest.raises(ApiError) as caught:
        await api.create(config("b", a="1", b="2"))
    error = caught.value
    said = "ValidatingAdmissionPolicy 'p' with binding 'p-b' denied request: failed expression: object.data.size() < 2"
    assert (error.code, error.reason) == (422, "Invalid")
    assert error.message == f'configmaps "b" is forbidden: {said}'
    assert [cause.message for cause in error.causes] == [said]
    labels = 'enforcement_action="deny",error_type="invalid_error",policy="p",policy_binding="p-b"'
    counted = f"apiserver_validating_admission_policy_check_total{{{labels}}} 1.0"
    assert counted in webhooks.metrics.render().decode()


async def test_the_deletion_of_a_collection_is_denied_without_a_name(webhooks: Any, bind: Any) -> None:
    api = webhooks.api
    rule = replace(RULE, operations=("DELETE",))
    await bind("false", match_constraints=MatchResources(resource_rules=(rule,)))
    await api.create(config())
    with pytest.raises(ApiError, match=r'^configmaps "Unknown" is forbidden: ValidatingAdmissionPolicy'):
        await api.call("deletecollection", ConfigMap)


@pytest.mark.parametrize(
    ("validation", "message"),
    [
        ({"message": "no"}, "no"),
        ({"message": "no", "message_expression": "'has ' + string(object.data.size())"}, "has 1"),
        ({"message": "no", "message_expression": "string(object.nothing)"}, "no"),
        ({"message": "no", "message_expression": "'a\\nb'"}, "no"),
    ],
)
async def test_the_message_is_the_first_usable_one(
    webhooks: Any, bind: Any, validation: Any, message: str
) -> None:
    await bind(Validation(expression="false", reason="Forbidden", **validation))
    text = await denied(webhooks.api, config(a="1"))
    assert text == f"with binding 'p-b' denied request: {message}"


async def test_expressions_see_variables_namespaces_old_objects_and_the_request(
    webhooks: Any, bind: Any
) -> None:
    await bind(
        "variables.sum == 3",
        "namespaceObject.metadata.name == 'default' && oldObject == null",
        "request.userInfo.username == 'admin' && request.operation == 'CREATE'",
        variables=(
            Variable(name="one", expression="int(object.data.a)"),
            Variable(name="sum", expression="variables.one + 2"),
        ),
    )
    assert (await webhooks.api.create(config(a="1"))).metadata.uid
    assert "variables.sum == 3" in await denied(webhooks.api, config("b", a="2"))


@pytest.mark.parametrize(("policy", "allowed"), [("Fail", False), ("Ignore", True)])
async def test_an_expression_without_a_value_follows_the_failure_policy(
    webhooks: Any, bind: Any, policy: str, allowed: bool
) -> None:
    await bind("object.missing == 1", failure_policy=policy)
    if allowed:
        assert (await webhooks.api.create(config())).metadata.uid
    else:
        text = "expression 'object.missing == 1' resulted in error: no such key: missing"
        assert text in await denied(webhooks.api, config())


async def test_match_conditions_select_requests(webhooks: Any, bind: Any) -> None:
    await bind(
        "false", match_conditions=(MatchCondition(name="b", expression="object.metadata.name == 'b'"),)
    )
    assert (await webhooks.api.create(config("a"))).metadata.uid
    await denied(webhooks.api, config("b"))


@pytest.mark.parametrize(
    ("ref", "outcome"),
    [
        ({"name": "limits"}, "too many"),
        ({"selector": LabelSelector(match_labels={"l": "1"})}, "too many"),
        ({"name": "other"}, "no params found for policy binding with `Deny` parameterNotFoundAction"),
    ],
    ids=["by name", "by labels", "missing"],
)
async def test_parameters_come_from_objects(webhooks: Any, bind: Any, ref: Any, outcome: str) -> None:
    await webhooks.api.create(config("limits", most="1"))
    await bind(
        Validation(expression="object.data.size() <= int(params.data.most)", message="too many"),
        param_kind=ParamKind(api_version="v1", kind="ConfigMap"),
        binding={"param_ref": ParamRef(parameter_not_found_action="Deny", **ref)},
    )
    assert outcome in await denied(webhooks.api, config("b", a="1", b="2"))


async def test_an_unknown_kind_of_parameters_is_a_fault_of_the_policy(webhooks: Any, bind: Any) -> None:
    await bind(
        "true",
        param_kind=ParamKind(api_version="a.example/v1", kind="Limit"),
        binding={"param_ref": ParamRef(name="x", parameter_not_found_action="Deny")},
    )
    text = await denied(webhooks.api, config())
    why = "failed to find resource referenced by paramKind: 'a.example/v1, Kind=Limit'"
    assert text == f"denied request: failed to configure policy: {why}"


async def test_a_binding_warns_instead(webhooks: Any, bind: Any) -> None:
    await bind("false", binding={"validation_actions": ("Warn", "Audit")})
    assert (await webhooks.api.create(config())).metadata.uid
    text = "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'p-b': failed expression: false"
    assert webhooks.api.warnings == [text]


async def test_a_binding_narrows_the_requests(webhooks: Any, bind: Any) -> None:
    api = webhooks.api
    await api.create(Namespace(metadata=ObjectMeta(name="strict", labels={"strict": "1"})))
    selector = LabelSelector(match_labels={"strict": "1"})
    await bind("false", binding={"match_resources": MatchResources(namespace_selector=selector)})
    assert (await api.create(config())).metadata.uid
    assert (
        await api.create(Secret(metadata=ObjectMeta(name="s", namespace="strict")), namespace="strict")
    ).kind
    await denied(api, config(namespace="strict"))


async def test_expressions_ask_what_the_user_may_do(webhooks: Any, bind: Any) -> None:
    await bind(
        "authorizer.group('apps').resource('deployments').namespace('a').check('create').allowed()",
        "authorizer.requestResource.check('delete').allowed()",
        "!authorizer.path('/healthz').check('get').allowed()",
    )
    assert "failed expression: !authorizer.path" in await denied(webhooks.api, config())


async def test_an_audit_annotation_without_a_value_denies(webhooks: Any, bind: Any) -> None:
    await bind(audit_annotations=(AuditAnnotation(key="k", value_expression="string(object.missing)"),))
    assert "no such key: missing" in await denied(webhooks.api, config())


@pytest.mark.parametrize(
    ("check", "goes_on"), [("", True), ("authorizer.path('/').check('get').allowed() && ", False)]
)
async def test_the_loop_keeps_running_during_long_expressions_that_call_no_authorizer(
    webhooks: Any, bind: Any, monkeypatch: pytest.MonkeyPatch, check: str, goes_on: bool
) -> None:
    await bind(f"{check}object.data.all(k, object.data.all(l, l.size() > 0))")
    costs: Counter[bool] = Counter()  # by whether they arose outside of the loop's thread
    evaluate = Program.evaluate

    def counted(*arguments: Any, **options: Any) -> Any:
        value, cost = evaluate(*arguments, **options)
        costs[threading.current_thread() is not threading.main_thread()] += cost
        return value, cost

    monkeypatch.setattr(Program, "evaluate", counted)
    assert (await webhooks.api.create(config(**{f"k{i}": "" for i in range(250)}))).metadata.uid
    assert costs[goes_on] > 250 * 250
    assert costs[not goes_on] == 0


async def test_a_policy_sees_the_parameters_and_the_namespace_of_the_request(
    webhooks: Any, bind: Any
) -> None:
    api = webhooks.api
    for name in ("shop", "third"):
        await api.create(Namespace(metadata=ObjectMeta(name=name)))
    for name in ("default", "shop", "third"):
        await api.create(config("limits", name, owner=name), namespace=name)
    await bind(
        "params.data.owner == 'shop' && namespaceObject.metadata.name == 'shop'",
        param_kind=ParamKind(api_version="v1", kind="ConfigMap"),
        binding={"param_ref": ParamRef(name="limits", parameter_not_found_action="Deny")},
    )
    await api.create(config("a", "shop"), namespace="shop")
    assert "failed expression: params" in await denied(api, config("a", "third"))


async def test_the_audit_annotation_says_which_expression_has_failed(webhooks: Any, bind: Any) -> None:
    await bind("true", "object.absent == 1", binding={"validation_actions": ("Audit",)})
    webhooks.api.annotations = audit = {}
    await webhooks.api.create(config())
    text, _ = audit["validation.policy.admission.k8s.io/validation_failure"]
    assert text.endswith('"policy":"p","binding":"p-b","expressionIndex":1,"validationActions":["Audit"]}]')


def test_a_message_expression_cannot_ask_the_authorizer() -> None:
    validation = Validation(
        expression="false", message_expression="authorizer.path('/').check('get').reason()"
    )
    policy = ValidatingAdmissionPolicy(spec=ValidatingAdmissionPolicySpec(validations=(validation,)))
    assert not CompiledValidatingPolicy(policy).uses_authorizer


async def test_the_namespace_of_an_expression_lacks_the_fields_that_upstream_leaves_out() -> None:
    hidden = {
        "self_link": "/a",
        "managed_fields": (ManagedFieldsEntry(),),
        "owner_references": (OwnerReference(),),
    }
    read = AsyncMock(return_value=Namespace(metadata=ObjectMeta(name="shop", **hidden)))
    resolver = SimpleNamespace(_matcher=SimpleNamespace(get_namespace=read))
    subject = SimpleNamespace(namespace="shop", kind=("", "v1", "ConfigMap"))
    assert (await PolicyInvocationResolver.get_namespace_object(resolver, subject))["metadata"] == {
        "name": "shop"
    }
