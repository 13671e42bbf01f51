"""What the filters pass on to the authorizer, to flow control and to the limits."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from multidict import CIMultiDict

from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import forbidden
from kube.apiserver.authorization.interface import Attributes
from kube.apiserver.endpoints import filters
from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.http.messages import HttpRequest
from tests.clock import FakeClock

JANE = UserInfo(username="jane", groups=("dev",))
SCALE = "/apis/apps/v1/namespaces/shop/deployments/web/scale"


def build_exchange(method, target):
    request = HttpRequest(method, target, CIMultiDict())
    info = request_info(method, request.path, request.query)
    observation = SimpleNamespace(deadline=None, waited=0.0)
    return SimpleNamespace(request=request, info=info, user=JANE, observation=observation, headers=[])


async def respond(_):
    return "response"


@pytest.mark.parametrize(("target", "expected"), [
    (SCALE, {"verb": "get", "subresource": "scale", "name": "web"}),
    ("/apis/apps/v1/namespaces/shop/deployments?fieldSelector=a%3Db&labelSelector=c", {"verb": "list", "field_selector": "a=b", "label_selector": "c"}),
])  # fmt: skip
def test_the_authorizer_gets_each_part_of_the_url(target, expected):
    where = {"api_group": "apps", "api_version": "v1", "namespace": "shop", "resource": "deployments"}
    asked = filters.build_request_attributes(JANE, build_exchange("GET", target).info)
    assert asked == Attributes(user=JANE, **where, **expected)


@pytest.mark.parametrize(
    ("target", "expected"),
    [(SCALE, ("apps", "deployments/scale", "shop", "")), ("/livez", ("", "", "", "/livez"))],
)
def test_flow_control_gets_the_resource_or_the_path(target, expected):
    digest = filters._build_request_digest(JANE, build_exchange("GET", target).info)
    assert (digest.group, digest.resource, digest.namespace, digest.path) == expected


@pytest.mark.parametrize(("method", "is_write"), [("GET", False), ("PUT", True)])
async def test_reads_and_writes_have_their_own_slots(method, is_write):
    taken = []

    def try_acquire(*, is_write):
        taken.append(is_write)
        return nullcontext(True)

    slots, limits = SimpleNamespace(try_acquire=try_acquire), filters.LimitFilters(None, None, FakeClock())
    assert await limits.limit_in_flight(slots, respond, build_exchange(method, SCALE)) == "response"
    assert taken == [is_write]


async def test_a_write_waits_for_a_backlog_only_for_a_part_of_its_timeout(monkeypatch):
    waits = []

    async def admit_request(*_, is_write, max_wait):
        waits.append((is_write, max_wait))
        return True

    monkeypatch.setattr(filters, "get_backpressure", lambda: SimpleNamespace(admit_request=admit_request))
    clock, exchange = FakeClock(), build_exchange("PUT", SCALE)
    exchange.observation.deadline = clock.monotonic() + 4
    await filters.LimitFilters(None, None, clock).apply_backpressure(respond, exchange)
    assert waits == [(True, 3)]


async def test_the_response_to_a_preflight_request_has_no_content_type():
    policy = SimpleNamespace(
        response_headers=lambda _: [("Access-Control-Allow-Origin", "https://a.example")]
    )
    response = await filters._apply_cors(policy, respond, build_exchange("OPTIONS", SCALE))
    assert (response.status, response.content_type) == (204, "")


async def test_the_audit_log_gets_the_status_of_a_refusal():
    error = forbidden("deployments", "web", "no")
    response = await filters._error_response(build_exchange("GET", SCALE).request, error)
    assert response.document == error.to_status()
