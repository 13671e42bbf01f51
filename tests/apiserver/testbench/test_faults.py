"""Faults, the request log and the wait for quiet, as tests of users see them: in process and over HTTPS."""

import asyncio
from collections.abc import AsyncIterator
from functools import partial
from typing import Any

import pytest
import yaml

from kube import ApiError, Client, Cluster, ConnectionFailedError, ForbiddenError
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap
from kube.apimachinery.meta.v1 import ObjectMeta
from kube.apiserver.request_log import MAX_LOG_ENTRIES, LoggedRequest, RequestLog
from kube.client.http.transport import HTTPTransport
from kube.client.typed import TypedClient


def config(name: str) -> ConfigMap:
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="default"))


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    async with Cluster(nodes=0, controllers=(), scheduler=False, listen=("127.0.0.1", 0)) as started:
        yield started


@pytest.fixture(params=["in process", "HTTPS"])
async def client(request: pytest.FixtureRequest, cluster: Cluster) -> AsyncIterator[Client]:
    transport = HTTPTransport(cluster.kubeconfig().connection())
    yield Client(transport) if request.param == "HTTPS" else cluster.client
    await transport.aclose()


async def test_requests_fail_as_the_rules_say_and_are_logged(cluster: Cluster, client: Client) -> None:
    with cluster.faults.fail(verb="create", resource="cm", status=409, nth=2, times=2) as rule:
        for name in "abcd":
            await asyncio.gather(client.create(config(name)), return_exceptions=True)
    assert rule.hits == 2
    for fault, name in ((cluster.faults.drop, "dropped"), (cluster.faults.lose_answer, "lost")):
        with fault(name=name), pytest.raises(ConnectionFailedError):
            await client.create(config(name))
    await client.update(await client.get(ConfigMap, "lost"))
    await client.patch(ConfigMap, "lost", {"data": {"a": "b"}})
    assert [(each.name, each.status, each.changed) for each in cluster.requests.writes()] == [
        ("a", 201, True),
        ("b", 409, False),
        ("c", 409, False),
        ("d", 201, True),
        ("dropped", 0, False),
        ("lost", 0, True),
        ("lost", 200, False),
        ("lost", 200, True),
    ]
    role = cluster.requests.role()
    (applied,) = await client.apply(role)
    assert [(each.resources, each.verbs) for each in applied.rules] == [
        (("configmaps",), ("create", "get", "patch", "update"))
    ]


async def test_open_watches_are_held_expired_and_broken(cluster: Cluster, client: Client) -> None:
    async with client.watch(ConfigMap, namespace="default") as events:
        with cluster.faults.delay_watches(resource="configmaps"):
            await client.create(config("late"))
        assert (await anext(events)).object.metadata.name == "late"
        cluster.faults.delay_watches(resource="configmaps", times=1)
        await client.create(config("never"))
        await client.list(ConfigMap)
        await cluster.settled(0.01)
        waiting = asyncio.ensure_future(anext(events))
        await client.list(ConfigMap)
        assert not waiting.done()
        with cluster.faults.expire_watches():
            cluster.faults.clear()
        assert (await waiting).object.metadata.name == "never"
        with pytest.raises(ApiError) as raised:
            await anext(events)
        assert raised.value.code == 410
    async with client.watch(ConfigMap, namespace="empty", timeout_seconds=600) as events:
        with cluster.faults.break_watches() as rule, pytest.raises(ConnectionFailedError):
            await anext(events)
        assert rule.hits == 1


async def test_delays_end_on_the_clock_of_the_cluster(cluster: Cluster) -> None:
    client = cluster.client
    async with client.watch(ConfigMap, namespace="default") as events:
        cluster.faults.delay_watches("10m")
        cluster.faults.delay("10m", verb="list")
        for name in "ab":
            await client.create(config(name))
        event, listed = asyncio.ensure_future(anext(events)), asyncio.ensure_future(client.list(ConfigMap))
        await cluster.advance("1m")
        assert (event.done(), listed.done()) == (False, False)
        await cluster.advance("9m30s")
        assert listed.result().items
        assert [each.object.metadata.name for each in (event.result(), await anext(events))] == ["a", "b"]


async def test_what_was_used_in_several_namespaces_or_in_none_goes_into_a_cluster_role(
    cluster: Cluster,
) -> None:
    client = cluster.client
    await client.list("nodes")
    await client.list("deployments", namespace="")
    for namespace in ("default", "kube-system"):
        await client.list("pods", namespace=namespace)
    await client.list("secrets", namespace="default")
    assert [
        (each["kind"], each["metadata"], each["rules"])
        for each in yaml.safe_load_all(cluster.requests.role("op"))
    ] == [
        (
            "ClusterRole",
            {"name": "op"},
            [
                {"apiGroups": [""], "resources": ["nodes", "pods"], "verbs": ["list"]},
                {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["list"]},
            ],
        ),
        (
            "Role",
            {"name": "op", "namespace": "default"},
            [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["list"]}],
        ),
    ]


def test_the_log_drops_its_oldest_requests_and_keeps_their_permissions() -> None:
    log = RequestLog()
    for number in range(MAX_LOG_ENTRIES + 2):
        where = {
            "group": "",
            "resource": "pods" if number else "secrets",
            "namespace": "a",
            "name": str(number),
        }
        log.add(LoggedRequest(user="u", agent="a", verb="get", status=200, changed=False, **where))
    assert (len(log), log.dropped, log[0].name, len(log[-3:])) == (MAX_LOG_ENTRIES, 2, "2", 3)
    assert "- secrets" in log.role()


async def test_components_are_exempt_unless_a_rule_names_them(cluster: Cluster) -> None:
    component = TypedClient(cluster.loopback.transport(UserInfo(username="system:kube-scheduler")))
    with cluster.faults.fail(status=503, optional=True), pytest.raises(ApiError, match="is forbidden"):
        await component.create(config("a"))
    with (
        cluster.faults.fail(status=429, retry_after=7, user="system:kube-*"),
        pytest.raises(ApiError) as raised,
    ):
        await component.create(config("a"))
    assert (raised.value.code, raised.value.retry_after_seconds, len(cluster.requests)) == (429, 7, 0)


async def test_invalid_rules_are_rejected_with_the_nearest_name(cluster: Cluster) -> None:
    mistakes: dict[str, dict[str, Any]] = {
        'did you mean "deployments"': {"resource": "deploymnts"},
        "did you mean update": {"verb": "updte"},
        "did you mean patch": {"verb": "apply"},
        'did you mean "deployments.apps"': {"resource": "apps/deployments"},
        "its verbs are create": {"verb": "update", "resource": "pods/eviction"},
        "did you mean status": {"resource": "pods/stats"},
        "did you mean times": {"time": 2},
        "from 400 to 599": {"status": 200},
        "share must be more": {"share": 10},
    }
    for message, fields in mistakes.items():
        with pytest.raises(ValueError, match=message):
            cluster.faults.fail(**fields)


async def test_a_fault_probability_hits_the_same_requests_with_the_same_seed(cluster: Cluster) -> None:
    async def failures() -> list[bool]:
        with cluster.faults.fail(verb="*", resource=ConfigMap, share=0.5, seed=7):
            lists = (cluster.client.list(ConfigMap) for _ in range(40))
            return [
                isinstance(each, ApiError) for each in await asyncio.gather(*lists, return_exceptions=True)
            ]

    first = await failures()
    assert 10 < sum(first) < 30
    assert await failures() == first


async def test_a_refusal_is_a_forbidden_error_in_process_too(cluster: Cluster) -> None:
    stranger = TypedClient(cluster.loopback.transport(UserInfo(username="stranger")))
    with pytest.raises(ForbiddenError):
        await stranger.list(ConfigMap)


def test_a_cluster_without_a_test_bench_says_so_instead_of_showing_an_empty_log() -> None:
    with pytest.raises(RuntimeError, match="test_bench=False"):
        _ = Cluster(test_bench=False).requests


async def test_faults_between_pods_need_programs(cluster: Cluster) -> None:
    with pytest.raises(RuntimeError, match="pass programs="):
        cluster.faults.partition("app=web")


@pytest.mark.parametrize(
    ("verb", "resource", "is_limited"),
    [("list", "secrets", True), ("list", "leases", False), ("get", "secrets", False)],
)
def test_a_role_warns_if_a_program_lists_everywhere_but_writes_in_one_namespace(
    verb: str, resource: str, is_limited: bool
) -> None:
    log = RequestLog()
    request = partial(LoggedRequest, user="u", agent="a", group="", name="", status=200)
    log.add(request(verb=verb, resource="nodes", namespace=""))
    log.add(request(verb="update", resource=resource, namespace="shop"))
    assert ("the Roles below apply only in: shop." in log.role()) is is_limited
    assert log.role().startswith("#") is is_limited


async def test_a_partition_may_be_healed_before_its_block_ends() -> None:
    async def program(_: object) -> None:
        pass

    async with Cluster(nodes=1, controllers=(), programs={"web": program}) as cluster:
        with cluster.faults.partition("test", optional=True):
            cluster.faults.heal()
        assert list(cluster.faults) == []


async def test_a_fault_without_a_hit_raises_once_when_it_ends(cluster: Cluster) -> None:
    unused = cluster.faults.drop(verb="update")
    with (
        pytest.raises(AssertionError, match="affected no request, although it matched 1"),
        cluster.faults.drop(nth=2),
    ):
        await cluster.client.create(config("a"))
    with pytest.raises(AssertionError, match='"drop verb=update" never matched a request'):
        unused.remove()
    unused.remove()
    assert list(cluster.faults) == []


async def test_a_fault_without_a_hit_does_not_hide_the_error_of_its_block(cluster: Cluster) -> None:
    with pytest.raises(KeyError), cluster.faults.drop() as rule:
        raise KeyError
    with pytest.raises(AssertionError, match="never matched"):
        rule.require_hit()


async def test_a_clusters_block_raises_for_a_fault_that_is_left_without_a_hit() -> None:
    with pytest.raises(AssertionError, match='"drop name=left" never matched'):
        async with Cluster(nodes=0, controllers=()) as cluster:
            cluster.faults.drop(name="left")


async def test_a_simulated_failure_that_matches_no_node_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    failures = [{"node": "node-1", "at": "1h"}, {"zone": "absent", "at": "1h"}]
    async with Cluster(nodes=2, simulation={"failures": failures}):
        assert "failures[0]" not in caplog.text
        assert "failures[1] of the simulation matches no node" in caplog.text
