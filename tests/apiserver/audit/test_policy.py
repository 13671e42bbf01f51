"""The first rule that matches a request decides how it is logged."""

import json

import pytest

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.config_files import ConfigurationError
from kube.apiserver.audit.policy import load_policy
from kube.apiserver.authorization.interface import Attributes

JANE = UserInfo(username="jane", groups=("dev",))


def policy(*rules, **more):
    document = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": list(rules), **more}
    return load_policy(json.dumps(document).encode())


POD = Attributes(user=JANE, verb="create", resource="pods", subresource="exec", namespace="ns", name="web")
PATH = Attributes(user=JANE, verb="get", path="/healthz/ping", resource_request=False)


@pytest.mark.parametrize(
    ("rule", "attributes", "is_logged"),
    [
        ({}, POD, True),
        ({"users": ["joe"]}, POD, False),
        ({"userGroups": ["ops", "dev"]}, POD, True),
        ({"verbs": ["get"]}, POD, False),
        ({"namespaces": ["ns"]}, POD, True),
        ({"namespaces": [""]}, POD, False),
        ({"resources": [{"resources": ["pods"]}]}, POD, False),
        ({"resources": [{"resources": ["pods/exec"]}]}, POD, True),
        ({"resources": [{"resources": ["pods/*"]}]}, POD, True),
        ({"resources": [{"resources": ["*/exec"], "resourceNames": ["web"]}]}, POD, True),
        ({"resources": [{"resources": ["*/exec"], "resourceNames": ["other"]}]}, POD, False),
        ({"resources": [{"group": "apps"}]}, POD, False),
        ({"resources": [{"group": "*"}]}, PATH, False),
        ({"nonResourceURLs": ["/healthz*"]}, PATH, True),
        ({"nonResourceURLs": ["*"]}, POD, False),
    ],
)
def test_policy_rules_select_the_audit_level(rule, attributes, is_logged):
    found = policy({"level": "Metadata", **rule}, {"level": "None"}).find_rule(attributes)
    assert (found is not None) is is_logged


def test_a_rule_inherits_the_settings_of_the_policy():
    found = policy(
        {"level": "Request", "omitStages": ["Panic"]}, omitStages=["RequestReceived"], omitManagedFields=True
    )
    rule = found.find_rule(POD)
    assert (set(rule.omit_stages), rule.omit_managed_fields) == ({"Panic", "RequestReceived"}, True)


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ([], "loaded illegal policy with 0 rules"),
        ([{}], "rules[0].level: Required value"),
        ([{"level": "All"}], 'rules[0].level: Unsupported value: "All"'),
        ([{"level": "None", "nonResourceURLs": ["a"]}], "non-resource URL rules must begin with a '/' character"),
        ([{"level": "None", "omitStages": ["End"]}], "allowed stages are RequestReceived,ResponseStarted,ResponseComplete,Panic"),
    ],
)  # fmt: skip
def test_an_invalid_policy_is_rejected(rules, message):
    with pytest.raises(ConfigurationError) as caught:
        policy(*rules)
    assert message in str(caught.value)
