"""The requests that webhooks and policies can't stop, such as the reviews that authorization depends on."""

import pytest
from msgspec import convert

from kube import Cluster
from kube.api.types.authentication_v1 import SelfSubjectReview, TokenReview
from kube.api.types.authorization_v1 import (
    SelfSubjectAccessReview,
    SelfSubjectRulesReview,
    SubjectAccessReview,
)
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.errors import ApiError

RULE = """{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE], resources: ["*"]}"""
WEBHOOK = f"""
apiVersion: admissionregistration.k8s.io/v1
kind: %sWebhookConfiguration
metadata: {{name: dead}}
webhooks:
- name: dead.example.com
  clientConfig: {{service: {{namespace: default, name: missing}}}}
  rules: [{RULE}]
  sideEffects: None
  admissionReviewVersions: [v1]
"""
POLICY = f"""
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{name: never}}
spec: {{matchConstraints: {{resourceRules: [{RULE}]}}, validations: [{{expression: "false"}}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{name: never}}
spec: {{policyName: never, validationActions: [Deny]}}
"""
ASKED = {"resourceAttributes": {"verb": "get", "resource": "pods"}}
REVIEWS = {
    SelfSubjectReview: {},
    TokenReview: {"spec": {"token": "t"}},
    SelfSubjectAccessReview: {"spec": ASKED},
    SelfSubjectRulesReview: {"spec": {"namespace": "default"}},
    SubjectAccessReview: {"spec": {"user": "jane", **ASKED}},
}


@pytest.mark.parametrize(
    "blocker",
    [WEBHOOK % "Mutating", WEBHOOK % "Validating", POLICY],
    ids=["mutating", "validating", "policy"],
)
async def test_reviews_are_exempt_from_admission_that_denies_everything(
    kube_cluster: Cluster, blocker: str
) -> None:
    client = kube_cluster.client
    await client.create_from_manifest(blocker)
    with pytest.raises(ApiError, match=r"dead\.example\.com|never"):
        await client.create(convert({"metadata": {"name": "a"}}, ConfigMap))
    for kind, body in REVIEWS.items():
        assert isinstance(await client.create(convert(body, kind)), kind)


async def test_a_policy_guards_webhook_configurations_but_no_policies(kube_cluster: Cluster) -> None:
    await kube_cluster.client.create_from_manifest(POLICY)
    for kind in ("Mutating", "Validating"):
        with pytest.raises(ApiError, match="never"):
            await kube_cluster.client.create_from_manifest(WEBHOOK % kind)
    assert len(await kube_cluster.client.create_from_manifest(POLICY.replace("never", "second"))) == 2
