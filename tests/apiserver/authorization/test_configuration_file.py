"""An AuthorizationConfiguration is refused with the messages of kube-apiserver 1.36."""

import json
from functools import partial

import pytest

from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.authorization.configuration_file import load_configuration
from kube.apiserver.authorization.options import AuthorizationOptions

RBAC = {"type": "RBAC", "name": "rbac"}


@pytest.fixture
def kubeconfig(tmp_path):
    path = tmp_path / "webhook.yaml"
    path.touch()
    return str(path)


def file(*authorizers, version="v1"):
    head = {"apiVersion": f"apiserver.config.k8s.io/{version}", "kind": "AuthorizationConfiguration"}
    return json.dumps({**head, "authorizers": authorizers}).encode()


def webhook(kubeconfig, **changes):
    info = {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig}
    sound = {
        "timeout": "3s",
        "subjectAccessReviewVersion": "v1",
        "failurePolicy": "Deny",
        "connectionInfo": info,
    }
    return {"type": "Webhook", "name": "hook", "webhook": {**sound, **changes}}


def complaint(*authorizers):
    with pytest.raises(ConfigurationError) as caught:
        load_configuration(file(*authorizers), "file.json")
    assert "file.json:1: " in str(caught.value)
    return str(caught.value).replace("file.json:1: ", "")


def test_the_zero_durations_that_go_writes_get_their_defaults(kubeconfig):
    found = load_configuration(file(webhook(kubeconfig, authorizedTTL="0s", unauthorizedTTL="0s")))
    assert found == load_configuration(file(webhook(kubeconfig)))


def test_a_valid_file_is_accepted(kubeconfig):
    found = load_configuration(file(RBAC, webhook(kubeconfig, authorizedTTL="1m")))
    assert [each.type for each in found.authorizers] == ["RBAC", "Webhook"]
    assert found.authorizers[1].webhook.authorized_ttl == "1m"
    assert found.authorizers[1].webhook.unauthorized_ttl == "30s"


@pytest.mark.parametrize(
    ("authorizers", "message"),
    [
        ([], "authorizers: Required value: at least one authorization mode must be defined"),
        ([{"name": "x"}], "authorizers[0].type: Required value"),
        ([RBAC, {**RBAC, "name": "b"}], 'authorizers[1].type: Duplicate value: "RBAC"'),
        ([RBAC, {"type": "Node", "name": "rbac"}], 'authorizers[1].name: Duplicate value: "rbac"'),
        ([{"type": "RBAC", "name": "foo"}], "authorizers[0].name: expected name rbac for authorizer RBAC instead of foo"),
        ([{"type": "Webhook", "name": "a"}], "authorizers[0].webhook: Required value: required when type=Webhook"),
        (
            [{**RBAC, "webhook": {}}],
            'authorizers[0].webhook: Invalid value: "non-null": may only be specified when type=Webhook',
        ),
        (
            [{"type": "Webhook", "name": "a", "webhook": {}}],
            (
                "[authorizers[0].timeout: Required value, authorizers[0].subjectAccessReviewVersion: Required value, "
                "authorizers[0].failurePolicy: Required value, authorizers[0].connectionInfo.type: Required value]"
            ),
        ),
    ],
)  # fmt: skip
def test_an_invalid_file_is_rejected(authorizers, message):
    assert complaint(*authorizers) == message


def test_an_invalid_webhook_is_rejected(kubeconfig):
    changes = {"timeout": "31s", "unauthorizedTTL": "-3m", "subjectAccessReviewVersion": "v2"}
    assert complaint(webhook(kubeconfig, **changes)) == (
        '[authorizers[0].timeout: Invalid value: "31s": must be > 0s and <= 30s, '
        'authorizers[0].unauthorizedTTL: Invalid value: "-3m0s": must be > 0s, '
        'authorizers[0].subjectAccessReviewVersion: Unsupported value: "v2": supported values: "v1", "v1beta1"]'
    )
    assert 'time: invalid duration "soon"' in complaint(webhook(kubeconfig, timeout="soon"))
    conditions = [{"expression": source} for source in ("", "request.user", "request.foo == 1")]
    found = complaint(webhook(kubeconfig, matchConditions=conditions))
    assert (
        "matchConditionSubjectAccessReviewVersion: Required value: required if match conditions are" in found
    )
    assert "authorizers[0].matchConditions[0].expression: Required value" in found
    assert '[1].expression: Invalid value: "request.user": must evaluate to bool but got string' in found
    assert "compilation failed: ERROR: <input>:1:8: undefined field 'foo'" in found


def test_there_may_be_several_webhooks_with_up_to_64_conditions(kubeconfig):
    conditions = [{"expression": f"request.user == '{number}'"} for number in range(65)]
    build = partial(webhook, kubeconfig, matchConditionSubjectAccessReviewVersion="v1")
    found = load_configuration(file(build(matchConditions=conditions[:1]), build() | {"name": "second"}))
    assert len(found.authorizers) == 2
    assert "must have at most 64 items" in complaint(build(matchConditions=conditions))


@pytest.mark.parametrize(
    ("mode", "message"), [("rbac", "not a valid mode"), ("Webhook", "specified together")]
)
def test_options_refuse_a_mode_that_cannot_be_served(mode, message):
    with pytest.raises(ValueError, match=message):
        AuthorizationOptions(modes=(mode,))
