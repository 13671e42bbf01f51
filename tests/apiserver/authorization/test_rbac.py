"""RBAC allows exactly what the rules of a bound role name."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.rbac_v1 import (
    ClusterRole,
    ClusterRoleBinding,
    PolicyRule,
    Role,
    RoleBinding,
    RoleRef,
    Subject,
)
from kube.apimachinery.errors import ApiError
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.authentication.interface import service_account_user
from kube.apiserver.authorization.interface import (
    DENY_ALL,
    Attributes,
    AuthorizationVerdict,
    Decision,
    PrivilegedGroupAuthorizer,
    UnionAuthorizer,
    authorize_or_raise,
    forbidden_message,
)
from kube.apiserver.authorization.rbac import RbacPolicy, rule_allows
from tests.variants import vary

JANE = UserInfo(username="jane", groups=("dev", "system:authenticated"))
ROBOT = UserInfo(username="system:serviceaccount:ns:robot", groups=("system:serviceaccounts",))


def ask(verb="get", resource="pods", *, user=JANE, group="", subresource="", namespace="", name=""):
    return Attributes(
        user=user, verb=verb, api_group=group, api_version="v1", resource=resource, subresource=subresource, namespace=namespace, name=name
    )  # fmt: skip


def ask_path(path, verb="get", user=JANE):
    return Attributes(user=user, verb=verb, path=path, resource_request=False)


def rule(verbs="get", groups="", resources="", names="", urls=""):
    return PolicyRule(
        verbs=tuple(verbs.split()),
        api_groups=tuple(g if g != "core" else "" for g in groups.split()),
        resources=tuple(resources.split()),
        resource_names=tuple(names.split()),
        non_resource_urls=tuple(urls.split()),
    )


@pytest.mark.parametrize(
    ("allowed", "asked", "expected"),
    [
        (rule("get list", "core", "pods"), ask("list"), True),
        (rule("get list", "core", "pods"), ask("watch"), False),
        (rule("*", "core", "pods"), ask("watch"), True),
        (rule("get", "apps", "pods"), ask(), False),
        (rule("get", "*", "pods"), ask(group="metrics.k8s.io"), True),
        (rule("get", "core", "pods"), ask(resource="podtemplates"), False),
        (rule("get", "core", "pods"), ask(subresource="log"), False),
        (rule("get", "core", "pods/log"), ask(subresource="log"), True),
        (rule("get", "core", "pods/log"), ask(), False),
        (rule("get", "core", "*"), ask(subresource="log"), True),
        (rule("get", "core", "*/scale"), ask(resource="replicationcontrollers", subresource="scale"), True),
        (rule("get", "core", "*/scale"), ask(resource="scale"), False),
        (rule("get", "core", "pods/*"), ask(subresource="log"), False),
        (rule("get", "core", "pods", "a b"), ask(name="b"), True),
        (rule("get", "core", "pods", "a b"), ask(name="c"), False),
        (rule("list", "core", "pods", "a"), ask("list"), False),
        (rule("get", urls="/healthz"), ask_path("/healthz"), True),
        (rule("get", urls="/healthz"), ask_path("/healthz/etcd"), False),
        (rule("get", urls="/healthz/*"), ask_path("/healthz/etcd"), True),
        (rule("get", urls="/healthz/*"), ask_path("/healthz"), False),
        (rule("get", urls="*"), ask_path("/anything"), True),
        (rule("get", urls="/healthz"), ask_path("/healthz", "post"), False),
        (rule("get", "*", "*"), ask_path("/healthz"), False),
        (rule("*", urls="*"), ask(), False),
    ],
    ids=lambda value: "",
)
def test_rules_match_requests(allowed, asked, expected):
    assert rule_allows(allowed, asked) is expected


def meta(name, namespace=""):
    return ObjectMeta(name=name, namespace=namespace)


def ref(kind, name):
    return RoleRef(api_group="rbac.authorization.k8s.io", kind=kind, name=name)


READER = ClusterRole(
    metadata=meta("reader"), rules=(rule("get list", "core", "pods"), rule("get", urls="/metrics"))
)
LOCAL = Role(metadata=meta("local", "ns"), rules=(rule("delete", "core", "pods"),))


def cluster_binding(name, role, *subjects):
    return ClusterRoleBinding(metadata=meta(name), role_ref=ref("ClusterRole", role), subjects=subjects)


def binding(name, namespace, role_ref, *subjects):
    return RoleBinding(metadata=meta(name, namespace), role_ref=role_ref, subjects=subjects)


USER = Subject(kind="User", api_group="rbac.authorization.k8s.io", name="jane")
GROUP = Subject(kind="Group", api_group="rbac.authorization.k8s.io", name="dev")
ACCOUNT = Subject(kind="ServiceAccount", name="robot", namespace="ns")
HERE = Subject(kind="ServiceAccount", name="robot")


@dataclass
class Case:
    id: str
    objects: tuple
    asked: Attributes
    reason: str = ""
    allowed: bool = True


@pytest.mark.parametrize(
    "case",
    [
        Case(
            "user in the whole cluster", (READER, cluster_binding("b", "reader", USER)), ask(namespace="x"),
            'RBAC: allowed by ClusterRoleBinding "b" of ClusterRole "reader" to User "jane"',
        ),
        Case(
            "group at the cluster scope", (READER, cluster_binding("b", "reader", GROUP)), ask("list"),
            'RBAC: allowed by ClusterRoleBinding "b" of ClusterRole "reader" to Group "dev"',
        ),
        Case(
            "service account", (READER, cluster_binding("b", "reader", ACCOUNT)), ask(user=ROBOT),
            'RBAC: allowed by ClusterRoleBinding "b" of ClusterRole "reader" to ServiceAccount "robot/ns"',
        ),
        Case(
            "cluster role in one namespace", (READER, binding("b", "ns", ref("ClusterRole", "reader"), USER)), ask(namespace="ns"),
            'RBAC: allowed by RoleBinding "b/ns" of ClusterRole "reader" to User "jane"',
        ),
        Case("not in another namespace", (READER, binding("b", "ns", ref("ClusterRole", "reader"), USER)), ask(namespace="x"), allowed=False),
        Case("not at the cluster scope", (READER, binding("b", "ns", ref("ClusterRole", "reader"), USER)), ask(), allowed=False),
        Case(
            "role, service account of the same namespace", (LOCAL, binding("b", "ns", ref("Role", "local"), HERE)),
            ask("delete", user=ROBOT, namespace="ns"),
            'RBAC: allowed by RoleBinding "b/ns" of Role "local" to ServiceAccount "robot/ns"',
        ),
        Case("a path", (READER, cluster_binding("b", "reader", USER)), ask_path("/metrics"), 'RBAC: allowed by ClusterRoleBinding "b" of ClusterRole "reader" to User "jane"'),
        Case(
            "a role that does not exist", (cluster_binding("b", "gone", USER),), ask(),
            'RBAC: clusterrole.rbac.authorization.k8s.io "gone" not found', allowed=False,
        ),
        Case(
            "two roles that do not exist",
            (cluster_binding("b", "gone", USER), cluster_binding("c", "away", GROUP, USER)), ask(),
            'RBAC: [clusterrole.rbac.authorization.k8s.io "gone" not found, clusterrole.rbac.authorization.k8s.io "away" not found]',
            allowed=False,
        ),
        Case("nothing bound", (READER, LOCAL), ask(), allowed=False),
    ],
    ids=lambda case: case.id,
)  # fmt: skip
def test_bindings_grant_their_roles_to_subjects(case):
    verdict = RbacPolicy(case.objects).authorize(case.asked)
    assert verdict.decision is (Decision.ALLOW if case.allowed else Decision.NO_OPINION)
    assert verdict.reason == case.reason


def test_policy_changes_take_effect_at_once():
    policy = RbacPolicy((READER, cluster_binding("b", "reader", USER)))
    assert policy.authorize(ask()).decision is Decision.ALLOW
    policy.set(cluster_binding("b", "reader", GROUP))
    assert policy.authorize(ask()).reason.endswith('to Group "dev"')
    policy.set(ClusterRole(metadata=meta("reader"), rules=()))
    assert policy.authorize(ask()).decision is Decision.NO_OPINION
    policy.set(READER)
    policy.remove(cluster_binding("b", "reader"))
    assert policy.authorize(ask()).decision is Decision.NO_OPINION
    policy.remove(cluster_binding("b", "reader"))
    policy.remove(LOCAL)


def test_the_rules_of_a_user_are_those_of_all_its_bindings():
    policy = RbacPolicy(
        (READER, LOCAL, cluster_binding("b", "reader", GROUP), binding("c", "ns", ref("Role", "local"), USER))
    )
    rules = policy.rules_for(JANE, "ns")
    assert rules.resources == ((("get", "list"), ("",), ("pods",), ()), (("delete",), ("",), ("pods",), ()))
    assert rules.paths == ((("get",), ("/metrics",)),)
    assert rules.error == ""
    assert policy.rules_for(JANE, "other").resources == rules.resources[:1]
    policy.remove(LOCAL)
    assert policy.rules_for(JANE, "ns").error == 'role.rbac.authorization.k8s.io "local" not found'


NAMES = st.sampled_from(["a", "b"])
SUBJECTS = st.builds(
    Subject,
    kind=st.sampled_from(["User", "Group", "ServiceAccount", "Thing"]),
    name=st.sampled_from(["jane", "dev", "robot"]),
    namespace=st.sampled_from(["", "ns"]),
)
BINDINGS = st.builds(cluster_binding, NAMES, st.just("reader"), SUBJECTS, SUBJECTS) | st.builds(
    lambda name, ns, s: binding(name, ns, ref("ClusterRole", "reader"), s),
    NAMES,
    st.sampled_from(["ns", "x"]),
    SUBJECTS,
)


@given(st.lists(st.tuples(st.booleans(), BINDINGS), max_size=12))
def test_the_updated_index_equals_a_rebuilt_one(changes):
    policy, live = RbacPolicy((READER,)), {}
    for put, obj in changes:
        for user in (JANE, ROBOT):
            policy.authorize(ask(user=user, namespace="ns"))  # cached answers must not outlive the change
        key = (obj.metadata.namespace, obj.metadata.name)
        if put:
            policy.set(obj)
            live[key] = obj
        else:
            policy.remove(obj)
            live.pop(key, None)
    fresh = RbacPolicy((READER, *live.values()))
    for user in (JANE, ROBOT):
        for namespace in ("", "ns", "x"):
            asked = ask(user=user, namespace=namespace)
            assert policy.authorize(asked).decision is fresh.authorize(asked).decision


def test_a_rule_for_names_is_judged_by_the_name_each_time():
    named = ClusterRole(metadata=ObjectMeta(name="named"), rules=(rule("get", "core", "pods", "a"),))
    policy = RbacPolicy((named, cluster_binding("b", "named", USER)))
    for _ in range(2):
        assert policy.authorize(ask(name="a")).decision is Decision.ALLOW
        assert policy.authorize(ask(name="b")).decision is Decision.NO_OPINION
    assert policy.authorize(ask_path("/pods")).decision is Decision.NO_OPINION


@pytest.mark.parametrize(
    "change",
    [
        {"user": {"username": "joe"}},
        {"user": {"groups": ()}},
        {"verb": "delete"},
        {"namespace": "default"},
        {"api_group": "metrics.k8s.io"},
        {"resource": "secrets"},
        {"subresource": "exec"},
    ],
    ids=str,
)
def test_a_cached_verdict_does_not_apply_to_a_neighbouring_request(change):
    subject = GROUP if change == {"user": {"groups": ()}} else USER
    policy = RbacPolicy((READER, binding("b", "ns", ref("ClusterRole", "reader"), subject)))
    allowed = ask(namespace="ns")
    for _ in range(2):
        assert policy.authorize(allowed).decision is Decision.ALLOW
        assert policy.authorize(vary(allowed, **change)).decision is Decision.NO_OPINION


def test_union_asks_in_turn_and_keeps_the_reasons():
    policy = RbacPolicy((cluster_binding("b", "gone", USER),))
    masters = UserInfo(username="root", groups=("system:masters",))
    union = UnionAuthorizer(PrivilegedGroupAuthorizer("system:masters"), policy)
    assert (union.authorize(ask(user=masters))).decision is Decision.ALLOW
    verdict = union.authorize(ask())
    assert verdict == AuthorizationVerdict(
        Decision.NO_OPINION, 'RBAC: clusterrole.rbac.authorization.k8s.io "gone" not found'
    )

    denying = Says(AuthorizationVerdict(Decision.DENY, "no"))
    assert (
        UnionAuthorizer(policy, denying, PrivilegedGroupAuthorizer("dev")).authorize(ask()) == denying.verdict
    )


class Says:
    def __init__(self, verdict):
        self.verdict = verdict

    def authorize(self, attributes):
        return self.verdict


@pytest.mark.parametrize(
    ("asked", "message"),
    [
        (ask("list", namespace="default"), 'User "jane" cannot list resource "pods" in API group "" in the namespace "default"'),
        (ask("get", "nodes"), 'User "jane" cannot get resource "nodes" in API group "" at the cluster scope'),
        (ask("get", "deployments", group="apps", subresource="scale", namespace="a"), 'User "jane" cannot get resource "deployments/scale" in API group "apps" in the namespace "a"'),
        (ask_path("/metrics"), 'User "jane" cannot get path "/metrics"'),
    ],
    ids=["namespace", "cluster", "subresource", "path"],
)  # fmt: skip
def test_a_denial_has_upstreams_message(asked, message):
    assert forbidden_message(asked) == message


@pytest.mark.parametrize(
    ("asked", "verdict", "message"),
    [
        (ask("list", namespace="d"), AuthorizationVerdict(Decision.NO_OPINION), 'pods is forbidden: User "jane" cannot list resource "pods" in API group "" in the namespace "d"'),
        (ask("get", "deployments", group="apps", name="web", namespace="d"), AuthorizationVerdict(Decision.DENY, "no"), 'deployments.apps "web" is forbidden: User "jane" cannot get resource "deployments" in API group "apps" in the namespace "d": no'),
        (ask_path("/x"), AuthorizationVerdict(Decision.NO_OPINION), 'forbidden: User "jane" cannot get path "/x"'),
    ],
    ids=["list", "object with reason", "path"],
)  # fmt: skip
async def test_a_denied_request_raises_forbidden(asked, verdict, message):
    with pytest.raises(ApiError) as refused:
        await authorize_or_raise(Says(verdict), asked)
    status = refused.value.to_status()
    assert (status.code, status.reason, status.message) == (403, "Forbidden", message)


def bind_reader(**subject):
    return ClusterRoleBinding(
        role_ref=RoleRef(kind="ClusterRole", name="reader"), subjects=(Subject(**subject),)
    )


def test_a_user_keeps_a_role_until_no_binding_refers_to_it():
    first, second = (vary(bind_reader(kind="User", name="jane"), metadata={"name": name}) for name in "ab")
    policy = RbacPolicy([READER, first, second])
    policy.remove(first)
    assert policy.authorize(ask()).decision is Decision.ALLOW
    policy.set(vary(second, role_ref={"name": "other"}))
    assert policy.authorize(ask()).decision is Decision.NO_OPINION


@pytest.mark.parametrize(("kind", "namespace"), [("Robot", "ns"), ("ServiceAccount", "")])
def test_a_malformed_subject_matches_no_service_account(kind, namespace):
    policy = RbacPolicy([READER, bind_reader(kind=kind, namespace=namespace, name="robot")])
    assert (
        policy.authorize(ask(user=service_account_user(namespace, "robot"))).decision is Decision.NO_OPINION
    )


def test_a_union_reports_only_the_reasons_and_errors_that_were_given():
    failing = SimpleNamespace(authorize=lambda _: AuthorizationVerdict(Decision.NO_OPINION, error="timeout"))
    verdict = UnionAuthorizer(DENY_ALL, failing).authorize(ask())
    assert (verdict.reason, verdict.error) == ("Everything is forbidden.", "timeout")
