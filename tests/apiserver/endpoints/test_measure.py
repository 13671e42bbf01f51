"""Metrics of requests have upstream's labels, and count what upstream counts."""

import asyncio
import re
from contextlib import suppress

import pytest
from msgspec import Struct
from multidict import CIMultiDict

from kube import Client, Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.apimachinery.errors import ApiError
from kube.apiserver.authorization.interface import (
    ALLOW_ALL,
    DENY_ALL,
    Attributes,
    AuthorizationPendingError,
    AuthorizationTimer,
    AuthorizationVerdict,
    Decision,
    authorize_or_raise,
)
from kube.apiserver.endpoints.access_metrics import AuthnAuthzMetrics
from kube.apiserver.endpoints.measure import RequestMetrics
from kube.apiserver.endpoints.requestinfo import request_info
from kube.apiserver.http.messages import HttpRequest, HttpResponse
from kube.base.metrics import Metrics
from tests.clock import FakeClock


def answered(requests, method, target, status, *, waited=0.0, **headers):
    request = HttpRequest(method, target, CIMultiDict(headers))
    info = request_info(method, request.path, request.query)
    requests.record_response(info, request, HttpResponse(status, b"x"), 0.1, waited)


class Says(Struct):
    """An authorizer with one answer."""

    decision: Decision = Decision.NO_OPINION
    error: str = ""

    def authorize(self, _):
        return AuthorizationVerdict(self.decision, error=self.error)


class Asks:
    """An authorizer that must first ask another server, which takes three seconds."""

    def __init__(self, authorizer, clock):
        self.authorizer, self.clock, self.has_asked = authorizer, clock, False

    def authorize(self, attributes):
        if self.has_asked:
            return self.authorizer.authorize(attributes)
        raise AuthorizationPendingError(self.ask)

    async def ask(self):
        self.clock.advance(3)
        self.has_asked = True


CONFIG_MAPS = "/api/v1/namespaces/n/configmaps"


@pytest.mark.parametrize(
    ("method", "target", "labels"),
    [
        ("POST", CONFIG_MAPS, {"verb": "POST", "scope": "resource"}),
        ("GET", CONFIG_MAPS, {"verb": "LIST", "scope": "namespace", "resource": "configmaps"}),
        ("GET", "/api/v1/configmaps", {"verb": "LIST", "scope": "cluster"}),
        ("GET", f"{CONFIG_MAPS}?watch=1", {"verb": "WATCH", "scope": "namespace"}),
        ("DELETE", CONFIG_MAPS, {"verb": "DELETE", "scope": "namespace"}),
        ("PUT", f"{CONFIG_MAPS}/c?dryRun=All", {"verb": "PUT", "dry_run": "All", "scope": "resource"}),
        ("PUT", f"{CONFIG_MAPS}/c?dryRun=x", {"dry_run": "invalid"}),
        ("POST", "/api/v1/namespaces/n/pods/p/exec", {"verb": "CONNECT", "subresource": "exec"}),
        ("GET", "/readyz", {"verb": "GET", "subresource": "/readyz", "component": "", "scope": ""}),
    ],
)
def test_labels_are_those_of_upstream(method, target, labels):
    metrics = Metrics()
    answered(RequestMetrics(metrics), method, target, 200)
    (sample,) = re.findall(rb"apiserver_request_total\{(.*)\}", metrics.render())
    found = dict(re.findall(r'(\w+)="([^"]*)"', sample.decode()))
    assert labels.items() <= found.items()


def test_an_apply_has_a_verb_of_its_own():
    metrics = Metrics()
    requests = RequestMetrics(metrics)
    for kind in ("application/apply-patch+yaml", "application/merge-patch+json"):
        answered(requests, "PATCH", f"{CONFIG_MAPS}/c", 200, **{"Content-Type": kind})
    text = metrics.render()
    assert b'verb="APPLY"' in text
    assert b'verb="PATCH"' in text


def test_the_time_of_webhooks_is_left_out_of_the_service_level():
    metrics = Metrics()
    answered(RequestMetrics(metrics), "GET", CONFIG_MAPS, 200, waited=0.075)
    text = metrics.render().decode()
    sums = dict(re.findall(r"apiserver_request_(\w*duration_seconds)_sum\{.*\} (.*)", text))
    assert {name: round(float(value), 3) for name, value in sums.items()} == {
        "duration_seconds": 0.1,
        "sli_duration_seconds": 0.025,
    }


def test_arbitrary_label_values_do_not_grow_memory(monkeypatch):
    monkeypatch.setattr("kube.base.metrics.MAX_FAMILY_BYTES", 15_000)
    metrics = Metrics()
    requests = RequestMetrics(metrics)
    for number in range(100):
        answered(requests, "GET", f"/apis/g{number}/v1/{'f' * 900}", 200)
    assert metrics.render().count(b"apiserver_request_total{") == 10


async def test_requests_that_reach_no_resource_count_only_as_attempts(api):
    assert (await api.get("/api/v1/frobs")).status == 404
    assert (await api.get("/version")).status == 200
    assert (await api.get(CONFIG_MAPS, user="jane")).status == 403
    assert (await api.get(CONFIG_MAPS, user="stranger")).status == 401
    text = (await api.get("/metrics")).text
    assert "apiserver_request_total{" not in text
    assert 'authentication_attempts{result="error"} 1.0' in text
    assert 'authenticated_user_requests{username="other"} 4.0' in text
    # The request for the metrics is counted only after its answer.
    for result, count in {"allowed": 2, "no-opinion": 1}.items():
        assert f'authorization_attempts_total{{result="{result}"}} {count}.0' in text
        assert f'authorization_duration_seconds_bucket{{result="{result}",le="0.001"}} ' in text
    assert 'authentication_duration_seconds_count{result="error"} 1.0' in text


@pytest.mark.parametrize(
    ("authorizer", "result"),
    [
        (ALLOW_ALL, "allowed"),
        (DENY_ALL, "no-opinion"),
        (Says(Decision.DENY), "denied"),
        (Says(error="x"), "error"),
    ],
)
async def test_the_authorizers_time_is_measured_by_their_last_decision(authorizer, result):
    clock = FakeClock()
    metrics = Metrics()
    access = AuthnAuthzMetrics(metrics, clock)
    timer = AuthorizationTimer(access.stopwatch)

    with suppress(ApiError):
        await authorize_or_raise(Asks(authorizer, clock), Attributes(user=UserInfo(), verb="get"), timer)
    access.record_authz_decision(timer)
    sums = dict(
        re.findall(r'authorization_duration_seconds_sum\{result="(.*)"\} (.*)', metrics.render().decode())
    )
    assert round(float(sums[result]), 3) == 3


def test_requests_that_get_no_seat_count_as_terminated():
    metrics = Metrics()
    RequestMetrics(metrics).record_termination(request_info("GET", CONFIG_MAPS), 429)
    text = metrics.render().decode()
    for name in ("request_terminations_total", "request_total"):
        assert re.search(rf'apiserver_{name}\{{code="429".*resource="configmaps".*\}} 1\.0', text)


def test_a_request_that_never_waits_has_a_duration_on_uvloop():
    uvloop = pytest.importorskip("uvloop")

    async def main():
        async with (
            Cluster(listen=("127.0.0.1", 0)) as cluster,
            Client.from_kubeconfig(cluster.kubeconfig()) as client,
        ):
            for _ in range(2):
                await client.get("namespace/default")
            return cluster.metrics.render().decode()

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        text = runner.run(main())
    (seconds,) = re.findall(r'apiserver_request_duration_seconds_sum\{.*"namespaces".*"GET".*\} (\S+)', text)
    assert round(1000 * float(seconds), 6) % 1, "it is a whole number of milliseconds"
