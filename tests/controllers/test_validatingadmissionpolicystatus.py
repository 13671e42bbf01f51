"""New policies get the warnings of the type checker, again after each change."""

import threading

from msgspec import convert
from msgspec.structs import replace
from running import held, start

from kube.api.admission import type_checking
from kube.api.types.admissionregistration_v1 import (
    MatchResources,
    NamedRuleWithOperations,
    ValidatingAdmissionPolicy,
    ValidatingAdmissionPolicySpec,
    Validation,
)
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.controllers.validatingadmissionpolicystatus import ValidatingAdmissionPolicyStatusController


def spec(expression, group="apps", resource="deployments"):
    rule = NamedRuleWithOperations(
        api_groups=(group,), api_versions=("v1",), resources=(resource,), operations=("CREATE",)
    )
    return ValidatingAdmissionPolicySpec(
        match_constraints=MatchResources(resource_rules=(rule,)),
        validations=(Validation(expression=expression),),
    )


async def test_a_policy_is_checked_after_each_change(cluster):
    await start(cluster, validatingadmissionpolicy_status=ValidatingAdmissionPolicyStatusController)
    find = held(cluster, ValidatingAdmissionPolicy, "few", None)
    policy = ValidatingAdmissionPolicy(
        metadata=ObjectMeta(name="few"), spec=spec("object.spec.replicas < '5'")
    )
    await cluster.client.create(policy)

    async def checked():
        found = await find()
        return found if found.status.observed_generation == found.metadata.generation else None

    found = await cluster.until(checked)
    assert "apps/v1, Kind=Deployment" in found.status.type_checking.expression_warnings[0].warning
    await cluster.client.update(replace(found, spec=spec("object.spec.replicas < 5")))
    found = await cluster.until(checked)
    assert found.status.type_checking.expression_warnings == ()


async def test_a_policy_about_custom_resources_is_checked_against_their_crd(cluster):
    size = {"type": "object", "properties": {"size": {"type": "integer"}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": size}}
    names = {"kind": "Widget", "plural": "widgets"}
    wanted = {"group": "example.com", "names": names, "scope": "Cluster", "versions": [version]}
    definition = convert(
        {"metadata": {"name": "widgets.example.com"}, "spec": wanted}, CustomResourceDefinition
    )
    await cluster.client.create(definition)
    await start(cluster, validatingadmissionpolicy_status=ValidatingAdmissionPolicyStatusController)
    policy = ValidatingAdmissionPolicy(
        metadata=ObjectMeta(name="small"), spec=spec("object.size < '5'", "example.com", "widgets")
    )
    await cluster.client.create(policy)
    find = held(cluster, ValidatingAdmissionPolicy, "small", None)

    async def checked():
        return (await find()).status.type_checking

    found = await cluster.until(checked)
    assert "example.com/v1, Kind=Widget" in found.expression_warnings[0].warning


async def test_a_long_policy_is_checked_outside_of_the_event_loop(cluster, monkeypatch):
    threads, check = set(), type_checking.type_check_policy
    monkeypatch.setattr(
        "kube.controllers.validatingadmissionpolicystatus.type_check_policy",
        lambda *given: threads.add(threading.current_thread()) or check(*given),
    )
    await start(cluster, validatingadmissionpolicy_status=ValidatingAdmissionPolicyStatusController)
    long = replace(spec("true"), validations=(Validation(expression="object.spec.replicas < 5"),) * 200)
    await cluster.client.create(ValidatingAdmissionPolicy(metadata=ObjectMeta(name="long"), spec=long))
    find = held(cluster, ValidatingAdmissionPolicy, "long", None)

    async def checked():
        return (await find()).status.type_checking

    await cluster.until(checked)
    assert threads - {threading.main_thread()}
