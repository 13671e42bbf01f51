"""Access over HTTP: tokens, anonymous requests, RBAC, impersonation."""

import pytest

from kube.api.types.rbac_v1 import ClusterRole, ClusterRoleBinding, PolicyRule, RoleRef, Subject
from kube.apimachinery.meta.v1 import ObjectMeta

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


def config_map(name, **data):
    return {"kind": "ConfigMap", "apiVersion": "v1", "metadata": {"name": name}, "data": data}


def bind(policy, name, user, *rules):
    policy.set(ClusterRole(metadata=ObjectMeta(name=name), rules=rules))
    ref = RoleRef(api_group="rbac.authorization.k8s.io", kind="ClusterRole", name=name)
    policy.set(
        ClusterRoleBinding(
            metadata=ObjectMeta(name=name), role_ref=ref, subjects=(Subject(kind="User", name=user),)
        )
    )


def rule(verbs, resources, *, groups=("",), names=()):
    return PolicyRule(
        verbs=tuple(verbs.split()),
        api_groups=groups,
        resources=tuple(resources.split()),
        resource_names=names,
    )


async def test_a_bad_token_is_401_without_a_reason(api):
    reply = await api.get(CONFIG_MAPS, user="nobody")
    assert reply.status == 401
    assert reply.json == {
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "message": "Unauthorized", "reason": "Unauthorized", "code": 401,
    }  # fmt: skip


@pytest.mark.parametrize("path", ["/healthz", "/livez", "/readyz", "/version", "/version/"])
async def test_anonymous_users_may_read_health_and_version(api, path):
    assert (await api.get(path, user="")).status == 200


@pytest.mark.parametrize("path", ["/api", "/apis", "/metrics", "/", "/readyz/ping", "/openapi/v3"])
async def test_other_paths_deny_anonymous_users(api, path):
    reply = await api.get(path, user="")
    assert reply.status == 403
    assert reply.json["message"] == f'forbidden: User "system:anonymous" cannot get path "{path}"'
    assert "kube env" in reply.json["details"]["causes"][0]["message"]


async def test_a_user_without_a_role_is_told_what_it_cannot_do(api):
    reply = await api.get(CONFIG_MAPS, user="jane")
    assert (reply.status, reply.json["reason"], reply.json["details"]) == (
        403,
        "Forbidden",
        {"kind": "configmaps"},
    )
    assert reply.json["message"] == (
        'configmaps is forbidden: User "jane" cannot list resource "configmaps" in API group "" in the namespace "default"'
    )
    assert (await api.get("/api", user="jane")).status == 200


async def test_the_body_of_an_unauthorized_request_is_not_read(api):
    reply = await api.call("POST", CONFIG_MAPS, b"{ this is no JSON", user="jane")
    assert reply.json["message"].startswith('configmaps is forbidden: User "jane" cannot create resource')


async def test_an_unserved_resource_gives_403_before_404(api):
    assert (await api.get("/api/v1/frobs", user="jane")).status == 403
    assert (await api.get("/apis/x.io/v1/frobs", user="jane")).status == 403


async def test_a_role_allows_from_the_moment_it_is_bound(api):
    await api.create("a")
    await api.create("b")
    bind(api.policy, "one", "jane", rule("get list", "configmaps", names=("a",)))
    assert (await api.get(f"{CONFIG_MAPS}/a", user="jane")).status == 200
    assert (await api.get(f"{CONFIG_MAPS}/b", user="jane")).status == 403
    assert (await api.get(CONFIG_MAPS, user="jane")).status == 403
    named = await api.get(CONFIG_MAPS, user="jane", params={"fieldSelector": "metadata.name=a"})
    assert [item["metadata"]["name"] for item in named.json["items"]] == ["a"]


async def test_impersonation_needs_permission_and_then_acts_as_the_other_user(api):
    plain = {"Impersonate-User": "system:serviceaccount:default:robot"}
    refused = await api.get(CONFIG_MAPS, user="jane", headers=plain)
    assert refused.json["message"] == (
        'configmaps is forbidden: User "jane" cannot impersonate-on:serviceaccount:list resource "configmaps" in API group "" in the namespace "default"'
    )
    as_robot = await api.get(CONFIG_MAPS, headers=plain)
    assert as_robot.json["message"].startswith(
        'configmaps is forbidden: User "system:serviceaccount:default:robot" cannot list'
    )
    bind(api.policy, "robots", "system:serviceaccount:default:robot", rule("list", "configmaps"))
    assert (await api.get(CONFIG_MAPS, headers=plain)).status == 200
    grouped = await api.get(
        CONFIG_MAPS, headers={"Impersonate-User": "x", "Impersonate-Group": "system:masters"}
    )
    assert grouped.status == 200
    bind(api.policy, "imp", "jane", rule("impersonate", "users"))
    assert (await api.get("/api", user="jane", headers={"Impersonate-User": "x"})).status == 200
    for more, resource in (
        ({"Impersonate-Group": "g"}, "groups"),
        ({"Impersonate-Uid": "7"}, "uids"),
        ({"Impersonate-Extra-x.org%2fa": "v"}, "userextras/x.org/a"),
    ):  # jane has used the old verb, so her errors name it
        refused = await api.get("/api", user="jane", headers={"Impersonate-User": "x", **more})
        assert f'User "jane" cannot impersonate resource "{resource}"' in refused.json["message"]
        assert refused.headers["X-Content-Type-Options"] == "nosniff"
    assert (await api.get("/api", user="jane", headers={"Impersonate-User": ""})).status == 200
    nameless = await api.get("/api", headers={"Impersonate-Group": "g"})
    assert (nameless.status, nameless.headers["X-Content-Type-Options"]) == (400, "nosniff")


async def test_impersonation_for_some_requests_only(api):
    """The caller may act as nodes, and only to list ConfigMaps."""
    authentication = ("authentication.k8s.io",)
    bind(
        api.policy, "agent", "jane",
        rule("impersonate:arbitrary-node", "nodes", groups=authentication),
        rule("impersonate-on:arbitrary-node:list", "configmaps"),
    )  # fmt: skip
    bind(api.policy, "nodes", "system:node:n1", rule("list get", "configmaps"))
    as_node = {"Impersonate-User": "system:node:n1"}
    assert (await api.get(CONFIG_MAPS, user="jane", headers=as_node)).status == 200
    one = await api.get(f"{CONFIG_MAPS}/x", user="jane", headers=as_node)
    assert 'User "jane" cannot impersonate-on:arbitrary-node:get' in one.json["message"]
    more = {**as_node, "Impersonate-Group": "system:masters"}
    assert (await api.get(CONFIG_MAPS, user="jane", headers=more)).status == 403


async def test_a_made_object_is_refused_to_others(api):
    made = await api.call("POST", CONFIG_MAPS, config_map("a"), user="jane")
    assert made.status == 403
    assert (await api.get(f"{CONFIG_MAPS}/a")).status == 404


@pytest.mark.parametrize(
    ("query", "accept", "code"),
    [("", "text/html", 406), ("?limit=x", "*/*", 400), ("?labelSelector=a,=", "*/*", 400)],
)
async def test_an_unauthorized_user_gets_403_before_any_other_error(api, query, accept, code):
    headers = {"Accept": accept}
    assert (await api.get(CONFIG_MAPS + query, user="jane", headers=headers)).status == 403
    assert (await api.get(CONFIG_MAPS + query, headers=headers)).status == code


async def test_an_extra_space_invalidates_a_token(api):
    reply = await api.get("/version", headers={"Authorization": "Bearer  root"})
    assert "extra space before the bearer token, and is ignored" in reply.headers["Warning"]
    assert (await api.get(CONFIG_MAPS, headers={"Authorization": "Bearer  root"})).status == 403


@pytest.mark.parametrize(
    ("method", "path", "status", "selector"),
    [
        ("GET", f"{CONFIG_MAPS}/absent?labelSelector=a", 404, ""),
        ("GET", f"{CONFIG_MAPS}?labelSelector=a", 200, "a"),
        ("GET", f"{CONFIG_MAPS}?labelSelector=a&limit=many", 400, "a"),
        ("GET", f"{CONFIG_MAPS}?labelSelector=a&watch=1", 200, "a"),
        ("DELETE", f"{CONFIG_MAPS}?labelSelector=a", 200, "a"),
        ("POST", CONFIG_MAPS, 415, ""),
        ("GET", "/api/v1/unknown", 404, ""),
        ("GET", "/version", 200, ""),
    ],
)
async def test_a_request_is_authorized_once_with_its_selectors(
    api, monkeypatch, method, path, status, selector
):
    bind(api.policy, "all", "jane", rule("*", "*"))
    asked, authorize = [], api.policy.authorize
    monkeypatch.setattr(api.policy, "authorize", lambda each: asked.append(each) or authorize(each))
    headers = {"Authorization": "Bearer jane", "Content-Type": "text/plain"}
    async with api.session.request(method, api.url + path, headers=headers) as response:
        assert response.status == status
    assert [each.label_selector for each in asked] == [selector]
