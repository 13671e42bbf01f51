"""Webhooks change and refuse writes. The error of a webhook that fails has its name in it."""

import asyncio
import base64
import json
from contextlib import nullcontext
from typing import Any

import pytest
from msgspec.structs import replace

from kube.api.types.admissionregistration_v1 import MatchCondition, RuleWithOperations, WebhookClientConfig
from kube.api.types.autoscaling_v2 import (
    CrossVersionObjectReference,
    HorizontalPodAutoscaler,
    HorizontalPodAutoscalerSpec,
)
from kube.api.types.core_v1 import ConfigMap, Namespace
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import LabelSelector, ObjectMeta
from kube.apiserver.admission.webhooks import caller
from tests.apiserver.webhook.servers import answer


def config(name: str = "a", **data: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="default"), data=data)


def patch(*operations: Any) -> dict[str, Any]:
    return {"patchType": "JSONPatch", "patch": base64.b64encode(json.dumps(operations).encode()).decode()}


def adds(key: str, value: str = "") -> Any:
    """A webhook that adds a key to the data."""

    async def handle(request: dict[str, Any]) -> Any:
        held = request["object"].get("data") or {}
        return patch({"op": "add", "path": "/data", "value": {**held, key: value or ",".join(sorted(held))}})

    return handle


def answers(**response: Any) -> Any:
    async def handle(_: Any) -> Any:
        return response

    return handle


async def test_mutating_webhooks_run_in_name_order_and_see_earlier_changes(webhooks: Any) -> None:
    await webhooks.mutating("/b", adds("b"))
    await webhooks.mutating("/a", adds("a"))
    made = await webhooks.api.create(config(x="1"))
    assert made.data == {"x": "1", "a": "x", "b": "a,x"}


async def test_a_webhook_with_reinvocation_sees_later_changes(webhooks: Any) -> None:
    await webhooks.mutating("/a", adds("a"), reinvocation_policy="IfNeeded")
    await webhooks.mutating("/b", adds("b"))
    made = await webhooks.api.create(config(x="1"))
    assert [path for path, _ in webhooks.requests] == ["/a", "/b", "/a"]
    assert made.data == {"x": "1", "a": "a,b,x", "b": "a,x"}


async def test_the_admission_review_has_the_exact_objects_and_options(webhooks: Any) -> None:
    await webhooks.validating("/v")
    api = webhooks.api
    made = await api.create(config(x="1"), field_manager="me")
    await api.update(replace(made, data={"x": "2"}))
    await api.delete(ConfigMap, "a", grace_period_seconds=3)
    create, update, delete = (request for _, request in webhooks.requests)
    assert (create["operation"], create["oldObject"]) == ("CREATE", None)
    assert create["object"]["metadata"]["uid"] == made.metadata.uid
    assert create["options"] == {
        "kind": "CreateOptions",
        "apiVersion": "meta.k8s.io/v1",
        "fieldManager": "me",
    }
    assert create["userInfo"] == {"username": "admin", "groups": ["system:masters"]}
    assert create["kind"] == create["requestKind"] == {"group": "", "version": "v1", "kind": "ConfigMap"}
    assert (create["name"], create["namespace"], create["dryRun"]) == ("a", "default", False)
    assert (update["oldObject"]["data"], update["object"]["data"]) == ({"x": "1"}, {"x": "2"})
    assert (delete["object"], delete["oldObject"]["data"]) == (None, {"x": "2"})
    assert delete["options"]["gracePeriodSeconds"] == 3


@pytest.mark.parametrize(
    ("status", "code", "message"),
    [
        ({"message": "no"}, 400, "denied the request: no"),
        ({"reason": "Forbidden", "code": 403}, 403, "denied the request: Forbidden"),
        ({"code": 200}, 400, "denied the request without explanation"),
        (None, 400, "denied the request without explanation"),
    ],
)
async def test_a_denial_has_the_status_of_the_webhook(
    webhooks: Any, status: Any, code: int, message: str
) -> None:
    await webhooks.validating("/v", answers(allowed=False, status=status))
    with pytest.raises(ApiError) as caught:
        await webhooks.api.create(config())
    assert (caught.value.code, caught.value.message) == (code, f'admission webhook "v.example.com" {message}')


async def _hang(_: Any) -> Any:
    await asyncio.sleep(60)


FAULTS: dict[str, tuple[Any, str]] = {
    "hangs": (_hang, "context deadline exceeded"),
    "redirects": (
        answer(b"", "307 Temporary", "Location: https://127.0.0.1:1/"),
        "the server responded with the status code 307 but did not return more information",
    ),
    "lies": ({"uid": "other"}, 'received invalid webhook response: expected response.uid="'),
    "fails": (
        answer(b"oh", "500 Internal", "Content-Type: text/plain"),
        'an error on the server ("oh") has prevented the request from succeeding',
    ),
    "babbles": (answer(b"hello"), "couldn't get version/kind; json parse error"),
    "says nothing": (
        answer(b"", "200 OK", "Content-Type: text/plain"),
        "0-length response with status code: 200 and content type: text/plain",
    ),
    "answers another question": (
        answer(b'{"kind": "Pod", "apiVersion": "v1"}'),
        'no kind "Pod" is registered for version "v1"',
    ),
    "patches nonsense": (
        {"patchType": "JSONPatch", "patch": "bm8="},
        "received undecodable patch in webhook response: ",
    ),
}


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_faulty_webhook_fails_the_request_unless_its_failure_policy_ignores_it(
    fault: str, webhooks: Any
) -> None:
    """The request fails with the webhook's name, unless the failurePolicy ignores it. Other requests go on."""
    reply, text = FAULTS[fault]

    async def handle(request: Any) -> Any:
        return await reply(request) if callable(reply) else reply

    await webhooks.mutating("/m", handle, timeout_seconds=1 if fault == "hangs" else 30)
    failing = asyncio.create_task(webhooks.api.create(config()))
    assert (await webhooks.api.create(Namespace(metadata=ObjectMeta(name="other")))).metadata.uid
    with pytest.raises(ApiError) as caught:
        await failing
    said = 'Internal error occurred: failed calling webhook "m.example.com": '
    assert caught.value.code == 500
    assert caught.value.message.startswith(said)
    assert text in caught.value.message
    if fault == "hangs":
        return
    held = await webhooks.api.get(type(await webhooks.mutating("/n")), "m")
    await webhooks.api.update(replace(held, webhooks=(replace(held.webhooks[0], failure_policy="Ignore"),)))
    assert (await webhooks.api.create(config())).metadata.uid


async def test_a_patch_cannot_make_another_kind_of_object(webhooks: Any) -> None:
    await webhooks.mutating("/m", answers(**patch({"op": "replace", "path": "/kind", "value": "Secret"})))
    with pytest.raises(ApiError, match=r"converting \(v1.Secret\) to \(v1.ConfigMap\): unknown conversion"):
        await webhooks.api.create(config())


async def test_an_unusable_ca_bundle_is_reported(webhooks: Any) -> None:
    config_of = WebhookClientConfig(url=f"{webhooks.server.url}/m", ca_bundle=b"not a certificate")
    await webhooks.mutating("/m", client_config=config_of)
    why = "could not get REST client: unable to load root certificates: unable to parse bytes as PEM block"
    with pytest.raises(ApiError, match=f'failed calling webhook "m.example.com": {why}'):
        await webhooks.api.create(config())


async def test_a_webhook_is_notified_of_a_dry_run(webhooks: Any) -> None:
    await webhooks.validating("/v")
    assert (await webhooks.api.create(config(), dry_run=True)).metadata.uid
    (_, request) = webhooks.requests[0]
    assert (request["dryRun"], request["options"]["dryRun"]) == (True, ["All"])


async def test_warnings_reach_the_client(webhooks: Any) -> None:
    await webhooks.validating("/v", answers(warnings=["mind the gap"]))
    await webhooks.api.create(config())
    assert webhooks.api.warnings == ["mind the gap"]


async def test_selectors_choose_objects_and_namespaces(webhooks: Any) -> None:
    api = webhooks.api
    red = LabelSelector(match_labels={"colour": "red"})
    await webhooks.validating("/object", object_selector=red)
    await webhooks.validating("/namespace", namespace_selector=red)
    await api.create(Namespace(metadata=ObjectMeta(name="red", labels={"colour": "red"})))
    await api.create(config())
    assert webhooks.requests == []
    await api.create(ConfigMap(metadata=ObjectMeta(name="b", namespace="default", labels={"colour": "red"})))
    await api.create(ConfigMap(metadata=ObjectMeta(name="c", namespace="red")), namespace="red")
    assert [(path, request["name"]) for path, request in webhooks.requests] == [
        ("/object", "b"),
        ("/namespace", "c"),
    ]


async def test_a_rule_for_another_version_gets_the_objects_in_that_version(webhooks: Any) -> None:
    """And its patch is applied to them, before they are converted back."""
    rule = RuleWithOperations(
        operations=("*",), api_groups=("autoscaling",), api_versions=("v1",), resources=("*",)
    )
    more = patch({"op": "replace", "path": "/spec/targetCPUUtilizationPercentage", "value": 70})
    await webhooks.mutating("/m", answers(**more), rules=(rule,), admission_review_versions=("v1beta1",))
    await webhooks.validating("/exact", rules=(rule,), match_policy="Exact")
    target = CrossVersionObjectReference(kind="Deployment", name="d", api_version="apps/v1")
    spec = HorizontalPodAutoscalerSpec(scale_target_ref=target, max_replicas=3)
    made = await webhooks.api.create(
        HorizontalPodAutoscaler(metadata=ObjectMeta(name="a", namespace="default"), spec=spec)
    )
    ((path, request),) = webhooks.requests
    assert (path, request["kind"]["version"], request["requestKind"]["version"]) == ("/m", "v1", "v2")
    assert request["object"]["apiVersion"] == "autoscaling/v1"
    assert made.spec.metrics[0].resource.target.average_utilization == 70


async def test_no_webhook_sees_the_configurations_of_webhooks(webhooks: Any) -> None:
    """So a broken one can always be removed."""
    everything = replace(
        webhooks.webhook("/v", dict)["rules"][0], api_groups=("*",), api_versions=("*",), resources=("*/*",)
    )
    held = await webhooks.validating("/v", answers(allowed=False), rules=(everything,))
    with pytest.raises(ApiError):
        await webhooks.api.create(config())
    await webhooks.api.delete(type(held), "v")
    assert (await webhooks.api.create(config())).metadata.uid


async def test_calls_are_counted_by_name(webhooks: Any) -> None:
    await webhooks.validating("/v")
    await webhooks.api.create(config())
    labels = 'code="200",name="v.example.com",operation="CREATE",rejected="false",type="validating"'
    assert f"apiserver_admission_webhook_request_total{{{labels}}} 1.0" in webhooks.metrics.render().decode()


async def test_a_webhook_learns_its_timeout_and_its_patch_is_audited(webhooks: Any) -> None:
    await webhooks.mutating("/m", adds("a", "1"), timeout_seconds=25)
    webhooks.api.annotations = audit = {}
    await webhooks.api.create(config())
    [received] = webhooks.server.received
    assert (received.target, received.headers["content-type"]) == ("/m?timeout=25s", "application/json")
    names, operations = (
        '"configuration":"m","webhook":"m.example.com"',
        '[{"op":"add","path":"/data","value":{"a":"1"}}]',
    )
    assert audit == {
        "mutation.webhook.admission.k8s.io/round_0_index_0": (f'{{{names},"mutated":true}}', "Metadata"),
        "patch.webhook.admission.k8s.io/round_0_index_0": (
            f'{{{names},"patch":{operations},"patchType":"JSONPatch"}}',
            "Request",
        ),
    }


async def test_a_response_above_the_limit_is_a_failure(webhooks: Any, monkeypatch: Any) -> None:
    monkeypatch.setattr(caller, "MAX_BYTES", 1000)
    await webhooks.validating("/v", answers(warnings=["x" * 1000]))
    with pytest.raises(ApiError, match="failed calling webhook"):
        await webhooks.api.create(config())


@pytest.mark.parametrize("policy", ["Fail", "Ignore"])
async def test_the_failure_policy_decides_if_a_condition_fails(webhooks: Any, policy: str) -> None:
    conditions = (MatchCondition(name="c", expression="object.data.absent == 'a'"),)
    await webhooks.validating("/v", match_conditions=conditions, failure_policy=policy)
    with pytest.raises(ApiError, match="no such key") if policy == "Fail" else nullcontext():
        await webhooks.api.create(config(a="1"))
    assert not webhooks.requests


async def test_the_first_webhook_s_denial_is_reported_although_another_is_faster(webhooks: Any) -> None:
    async def deny_late(_: Any) -> Any:
        while b'name="b.example.com"' not in webhooks.metrics.render():  # noqa: ASYNC110  # metrics have no event
            await asyncio.sleep(0.001)
        return {"allowed": False}

    await webhooks.validating("/a", deny_late)
    await webhooks.validating("/b", answers(allowed=False))
    with pytest.raises(ApiError, match=r'"a\.example\.com" denied'):
        await webhooks.api.create(config())
