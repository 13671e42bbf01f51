"""A generated role has the rules that a write needs beyond its own verb, and no wider ones."""

from kube.api.types.certificates_v1 import CertificateSigningRequest
from kube.api.types.rbac_v1 import PolicyRule
from kube.apiserver.authorization.policy import build_policy_rule
from kube.apiserver.further_permissions import extra_rbac_rules_for_write, rbac_rules_for_path
from tests.variants import vary


def test_a_path_needs_a_rule_unless_everyone_may_read_it():
    assert [*rbac_rules_for_path("get", "/metrics")] == [
        PolicyRule(verbs=("get",), non_resource_urls=("/metrics",))
    ]
    assert [*rbac_rules_for_path("get", "/version")] == []


def test_an_approval_needs_a_rule_for_only_its_signer():
    request = vary(CertificateSigningRequest(), spec={"signer_name": "example.com/web"})
    needed = build_policy_rule("approve", "certificates.k8s.io", "signers", "example.com/web")
    assert [*extra_rbac_rules_for_write(request, "approval")] == [needed]
