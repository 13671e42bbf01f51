"""The default roles give users the rights they need and no others. Existing roles only get additions."""

from collections import Counter

import pytest
from msgspec.structs import replace

from kube.api.releases.features import resolve_features
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.rbac_v1 import ClusterRole, PolicyRule, Subject
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import ANONYMOUS_USER, service_account_user
from kube.apiserver.authorization import default_roles
from kube.apiserver.authorization.default_roles import aggregate_rules, default_rbac_objects, reconcile
from kube.apiserver.authorization.interface import Attributes, Decision
from kube.apiserver.authorization.policy import build_non_resource_rule, build_policy_rule
from kube.apiserver.authorization.rbac import RbacPolicy
from tests.variants import vary

OBJECTS = default_rbac_objects()
BY_NAME = {(obj.kind, obj.metadata.namespace, obj.metadata.name): obj for obj in OBJECTS}
POLICY = RbacPolicy(OBJECTS)

SCHEDULER = UserInfo(username="system:kube-scheduler", groups=("system:authenticated",))
MANAGER = UserInfo(username="system:kube-controller-manager", groups=("system:authenticated",))
JANE = UserInfo(username="jane", groups=("system:authenticated",))


@pytest.fixture
def by_name():
    """Builds the objects during the test, because ``make guards`` can't change what has run at import."""
    default_roles._build_default_rbac_objects.cache_clear()
    return {(obj.kind, obj.metadata.namespace, obj.metadata.name): obj for obj in default_rbac_objects()}


def test_a_rule_is_written_as_lists_of_words():
    assert build_policy_rule("list get", "core apps", "pods", "b a") == PolicyRule(
        verbs=("get", "list"), api_groups=("", "apps"), resources=("pods",), resource_names=("a", "b")
    )
    assert build_non_resource_rule("/b", "/a") == PolicyRule(verbs=("get",), non_resource_urls=("/a", "/b"))


def test_a_role_of_a_namespace_is_bound_there(by_name):
    key = "kube-public", "system:controller:bootstrap-signer"
    assert any(rule.resource_names == ("cluster-info",) for rule in by_name["Role", *key].rules)
    account = Subject(kind="ServiceAccount", name="bootstrap-signer", namespace="kube-system")
    assert by_name["RoleBinding", *key].subjects == (account,)
    masters = Subject(api_group="rbac.authorization.k8s.io", kind="Group", name="system:masters")
    assert by_name["ClusterRoleBinding", "", "cluster-admin"].subjects == (masters,)


def test_aggregated_roles_can_be_left_empty_for_their_controller():
    empty = {
        each.metadata.name
        for each in default_rbac_objects(aggregated=False)
        if not getattr(each, "rules", True)
    }
    assert empty == {"admin", "edit", "view"}


def test_role_names_are_unique_and_bindings_refer_to_existing_roles(by_name):
    assert len(by_name) == len(OBJECTS)
    assert Counter(obj.kind for obj in by_name.values()) == {
        "ClusterRole": 78,
        "ClusterRoleBinding": 58,
        "Role": 7,
        "RoleBinding": 7,
    }
    for obj in by_name.values():
        assert obj.metadata.labels["kubernetes.io/bootstrapping"] == "rbac-defaults"
        assert obj.metadata.annotations == {"rbac.authorization.kubernetes.io/autoupdate": "true"}
        if obj.kind.endswith("Binding"):
            namespace = obj.metadata.namespace if obj.role_ref.kind == "Role" else ""
            assert (obj.role_ref.kind, namespace, obj.role_ref.name) in by_name
            assert obj.role_ref.api_group == "rbac.authorization.k8s.io"


def may(user, verb, resource, group="", *, subresource="", namespace="", name=""):
    asked = Attributes(
        user=user,
        verb=verb,
        api_group=group,
        resource=resource,
        subresource=subresource,
        namespace=namespace,
        name=name,
    )
    return POLICY.authorize(asked).decision is Decision.ALLOW


@pytest.mark.parametrize(
    ("expected", "user", "verb", "resource", "more"),
    [
        (True, SCHEDULER, "create", "pods", {"subresource": "binding", "namespace": "x"}),
        (True, SCHEDULER, "update", "leases", {"group": "coordination.k8s.io", "namespace": "kube-system", "name": "kube-scheduler"}),
        (False, SCHEDULER, "update", "leases", {"group": "coordination.k8s.io", "namespace": "x", "name": "other"}),
        (False, SCHEDULER, "get", "secrets", {"namespace": "x"}),
        (True, MANAGER, "watch", "anything", {"group": "any.io"}),
        (True, MANAGER, "create", "serviceaccounts", {"subresource": "token", "namespace": "x"}),
        (False, MANAGER, "delete", "pods", {"namespace": "x"}),
        (True, service_account_user("kube-system", "replicaset-controller"), "create", "pods", {"namespace": "x"}),
        (False, service_account_user("x", "replicaset-controller"), "create", "pods", {"namespace": "x"}),
        (True, service_account_user("kube-system", "generic-garbage-collector"), "delete", "x", {"group": "any.io"}),
        (True, UserInfo(username="root", groups=("system:masters",)), "delete", "x", {"group": "any.io"}),
        (True, JANE, "create", "selfsubjectaccessreviews", {"group": "authorization.k8s.io"}),
        (False, JANE, "get", "pods", {"namespace": "default"}),
        (False, ANONYMOUS_USER, "create", "selfsubjectaccessreviews", {"group": "authorization.k8s.io"}),
        (False, UserInfo(username="system:node:n", groups=("system:nodes",)), "get", "pods", {"namespace": "x"}),
    ],
)  # fmt: skip
def test_default_roles_grant_the_expected_permissions(expected, user, verb, resource, more):
    assert may(user, verb, resource, **more) is expected


@pytest.mark.parametrize(
    ("path", "anybody", "authenticated"),
    [("/healthz", True, True), ("/livez", True, True), ("/readyz", True, True), ("/version", True, True), ("/version/", True, True),
     ("/readyz/etcd", False, False), ("/api", False, True), ("/apis/apps/v1", False, True), ("/openapi/v3", False, True),
     ("/metrics", False, False), ("/", False, False)],
)  # fmt: skip
def test_default_roles_grant_the_expected_non_resource_urls(path, anybody, authenticated):
    for user, expected in ((ANONYMOUS_USER, anybody), (JANE, authenticated)):
        asked = Attributes(user=user, verb="get", path=path, resource_request=False)
        assert (POLICY.authorize(asked).decision is Decision.ALLOW) is expected


def test_aggregated_roles_hold_the_rules_of_those_below(by_name):
    view, edit, admin = (by_name["ClusterRole", "", name] for name in ("view", "edit", "admin"))
    parts = [BY_NAME["ClusterRole", "", f"system:{name}"] for name in ("aggregate-to-view", "metrics-reader")]
    assert view.rules == (*parts[0].rules, *parts[1].rules)
    assert set(view.rules) < set(edit.rules) < set(admin.rules)
    assert admin.aggregation_rule.cluster_role_selectors[0].match_labels == {
        "rbac.authorization.k8s.io/aggregate-to-admin": "true"
    }
    assert edit.metadata.labels["rbac.authorization.k8s.io/aggregate-to-admin"] == "true"
    custom = ClusterRole(
        metadata=ObjectMeta(
            name="crontab-viewer", labels={"rbac.authorization.k8s.io/aggregate-to-view": "true"}
        ),
        rules=(PolicyRule(verbs=("get",), api_groups=("stable.example.com",), resources=("crontabs",)),),
    )
    roles = [obj for obj in OBJECTS if isinstance(obj, ClusterRole)]
    assert aggregate_rules(view, [*roles, custom]) == (*custom.rules, *view.rules)
    assert aggregate_rules(custom, roles) == custom.rules


ROLE = BY_NAME["ClusterRole", "", "system:kube-dns"]
BINDING = BY_NAME["ClusterRoleBinding", "", "system:kube-dns"]


def with_annotations(obj, **annotations):
    return replace(obj, metadata=replace(obj.metadata, annotations=annotations))


def test_reconciliation_keeps_existing_rules():
    for obj in OBJECTS:
        assert reconcile(obj, obj) is None
    more = replace(ROLE, rules=(*ROLE.rules, PolicyRule(verbs=("get",), resources=("x",))))
    assert reconcile(more, ROLE) is None


def test_reconciliation_adds_missing_rules():
    extra = PolicyRule(verbs=("get",), resources=("x",))
    assert reconcile(replace(ROLE, rules=(extra,)), ROLE).rules == (extra, *ROLE.rules)
    other = Subject(kind="User", name="jane")
    assert reconcile(replace(BINDING, subjects=(other,)), BINDING).subjects == (other, *BINDING.subjects)
    bare = replace(
        ROLE, metadata=ObjectMeta(name="system:kube-dns", resource_version="7", labels={"mine": "1"})
    )
    fixed = reconcile(bare, ROLE)
    assert (fixed.metadata.resource_version, fixed.metadata.labels["mine"]) == ("7", "1")
    assert fixed.metadata.annotations == ROLE.metadata.annotations


def test_an_administrator_may_opt_out():
    off = with_annotations(
        replace(ROLE, rules=()), **{"rbac.authorization.kubernetes.io/autoupdate": "false"}
    )
    assert reconcile(off, ROLE) is None


def test_aggregated_rules_are_left_to_the_aggregation_controller():
    view = BY_NAME["ClusterRole", "", "view"]
    assert reconcile(replace(view, rules=()), view) is None


def test_a_binding_to_another_role_is_recreated():
    own = {"labels": {"mine": "1"}, "annotations": {"note": "2"}}
    recreated = reconcile(vary(BINDING, role_ref={"name": "other"}, metadata=own), BINDING)
    assert recreated.role_ref == BINDING.role_ref
    assert recreated.metadata.labels == BINDING.metadata.labels | own["labels"]
    assert recreated.metadata.annotations == BINDING.metadata.annotations | own["annotations"]
    with pytest.raises(TypeError):
        reconcile(ROLE, BINDING)


@pytest.mark.parametrize("is_on", [False, True])
def test_a_gate_adds_the_fine_grained_rights_of_the_kubelet_api(is_on):
    objects = default_rbac_objects(features=resolve_features("1.35", {"KubeletFineGrainedAuthz": is_on}))
    (role,) = [each for each in objects if each.metadata.name == "system:kubelet-api-admin"]
    assert any("nodes/configz" in rule.resources for rule in role.rules) is is_on


def test_an_aggregated_role_has_each_rule_of_the_others_once():
    source = BY_NAME["ClusterRole", "", "system:metrics-reader"]
    view = vary(BY_NAME["ClusterRole", "", "view"], metadata={"labels": source.metadata.labels})
    assert aggregate_rules(view, [view, source, vary(source, metadata={"name": "copy"})]) == source.rules


def test_a_binding_gets_its_labels_back_but_cannot_become_a_role():
    binding = BY_NAME["ClusterRoleBinding", "", "cluster-admin"]
    assert reconcile(vary(binding, metadata={"labels": {}}), binding) == binding
    with pytest.raises(TypeError, match="cannot become a ClusterRole"):
        reconcile(binding, BY_NAME["ClusterRole", "", "cluster-admin"])


def test_the_scheduler_reads_pod_groups_only_where_they_are_served():
    asked = Attributes(user=SCHEDULER, verb="get", api_group="scheduling.k8s.io", resource="podgroups")
    default_roles._build_default_rbac_objects.cache_clear()  # importing this file has filled it
    assert RbacPolicy(default_rbac_objects()).authorize(asked).decision is Decision.NO_OPINION
    assert RbacPolicy(default_rbac_objects(has_gangs=True)).authorize(asked).decision is Decision.ALLOW
