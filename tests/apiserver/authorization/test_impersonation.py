"""Impersonation needs a permission for each value, and a neighbouring permission is not enough."""

from types import SimpleNamespace

import pytest
from multidict import CIMultiDict

from kube.api.releases.features import LATEST
from kube.api.resources import build_builtin_resource_table
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authentication.interface import NODE_NAME
from kube.apiserver.authorization.interface import Attributes
from kube.apiserver.endpoints.impersonation import Impersonator
from kube.client.interface import ApiRequest
from kube.cluster.impersonation import ImpersonatingBackend
from tests.permissions import Permissions
from tests.variants import vary

AGENT = UserInfo(username="system:serviceaccount:ops:agent", extra={NODE_NAME: ("n1",), "pod": ("a",)})
REQUEST = Attributes(
    user=AGENT,
    verb="update",
    api_group="apps",
    api_version="v1",
    resource="deployments",
    subresource="scale",
    namespace="shop",
    name="web",
)
AUTHENTICATION = "authentication.k8s.io"
ROBOT = "system:serviceaccount:shop:robot"


def need(verb, group, resource, name, **more):
    return Attributes(
        user=AGENT, verb=verb, api_group=group, api_version="v1", resource=resource, name=name, **more
    )


def need_in_mode(mode, resource, name, **more):
    on_request = vary(REQUEST, verb=f"impersonate-on:{mode}:update")
    return [on_request, need(f"impersonate:{mode}", AUTHENTICATION, resource, name, **more)]


def need_details(verb, group):
    return [
        need(verb, AUTHENTICATION, "uids", "7"),
        *(need(verb, group, "groups", each) for each in ("dev", "qa")),
        *(need(verb, AUTHENTICATION, "userextras", each, subresource="x.org/a") for each in "vw"),
    ]


DETAILS = [
    ("Uid", "7"),
    ("Group", "dev"),
    ("Group", "qa"),
    ("Extra-x.org%2fa", "v"),
    ("Extra-x.org%2fa", "w"),
]
ONLY_KEYS = {"extra": {"authentication.kubernetes.io/associated-node-keys": (NODE_NAME, "pod")}}


async def impersonate(user, details, permissions):
    headers = CIMultiDict((f"Impersonate-{key}", value) for key, value in [("User", user), *details])
    return (await Impersonator(permissions).impersonate(headers, REQUEST)).user


@pytest.mark.parametrize(("user", "details", "needed"), [
    ("ada", DETAILS, [need("impersonate", "", "users", "ada"), *need_details("impersonate", "")]),
    ("ada", DETAILS, [*need_in_mode("user-info", "users", "ada"), *need_details("impersonate:user-info", AUTHENTICATION)]),
    (ROBOT, [], [need("impersonate", "", "serviceaccounts", "robot", namespace="shop")]),
    (ROBOT, [], need_in_mode("serviceaccount", "serviceaccounts", "robot", namespace="shop")),
    ("system:node:n2", [], need_in_mode("arbitrary-node", "nodes", "n2")),
    ("system:node:n1", [], [vary(each, user=ONLY_KEYS) for each in need_in_mode("associated-node", "nodes", "*")]),
])  # fmt: skip
async def test_impersonation_needs_exactly_these_permissions(user, details, needed):
    assert (await impersonate(user, details, Permissions(*needed))).username == user
    for permissions in Permissions(*needed).iter_neighbours():
        with pytest.raises(ApiError, check=lambda error: error.code == 403):
            await impersonate(user, details, permissions)


async def test_the_refusal_of_an_invalid_extra_key_names_no_subresource():
    permissions = Permissions(*need_in_mode("user-info", "users", "ada"))
    with pytest.raises(ApiError, match=r'resource "userextras" in .* invalid key in extra'):
        await impersonate("ada", [("Extra-a", "v")], permissions)


@pytest.mark.parametrize("method", ["call", "watch", "connect"])
async def test_a_client_in_the_process_needs_the_same_permissions_and_acts_as_the_user(method):
    async def call(_, user):
        return user.username

    async def scale(permissions):
        instance = SimpleNamespace(authorizer=permissions, options=SimpleNamespace(features=LATEST))
        backend = ImpersonatingBackend(
            SimpleNamespace(**{method: call}), SimpleNamespace(instance=instance), "ada", ()
        )
        return await getattr(backend, method)(request, AGENT)

    resource = build_builtin_resource_table().get("apps", "v1", "deployments")
    request = ApiRequest(verb="update", resource=resource, subresource="scale", namespace="shop", name="web")
    needed = Permissions(*need_in_mode("user-info", "users", "ada"))
    assert await scale(needed) == "ada"
    for permissions in needed.iter_neighbours():
        with pytest.raises(ApiError, check=lambda error: error.code == 403):
            await scale(permissions)
