"""Every duration of the public API is a number of seconds, a string or a timedelta."""

import time
from datetime import timedelta
from functools import partial

import pytest

from kube import AuthenticationOptions, Cluster, ClusterConfig, ElectionConfig, KubeletConfig
from kube.actors import Backoff, Result, Supervision
from kube.apiserver.audit.options import WebhookOptions as AuditWebhookOptions
from kube.apiserver.webhook.target import Target as WebhookTarget
from kube.simulation import (
    AutoscalerOptions,
    Exponential,
    LogNormal,
    LoopClock,
    NodeFailure,
    Normal,
    Script,
    Uniform,
    Weighted,
)
from kube.types import Phase, Tuning
from tests.cri.programs.workloads import build_pod

FIELDS = [
    (ClusterConfig, "shutdown_grace_period"),
    (ClusterConfig, "node_monitor_grace_period"),
    (ClusterConfig, "namespace_deletion_delay"),
    (ElectionConfig, "lease_duration"),
    (partial(KubeletConfig, node_name="a"), "node_lease_duration_seconds"),
    (AuthenticationOptions, "webhook_seconds"),
    (Supervision, "period"),
    (partial(KubeletConfig, node_name="a"), "container_backoff_max"),
    (partial(AuditWebhookOptions, target=WebhookTarget()), "max_wait"),
    (partial(Phase, 1), "seconds"),
    (Result, "requeue_after"),
    (partial(Backoff, cap=100), "initial"),
    (partial(Uniform, 1), "high"),
    (partial(Normal, 1), "deviation"),
    (partial(LogNormal, sigma=1), "median"),
    (Exponential, "mean"),
    (Tuning, "event_ttl"),
]


@pytest.mark.parametrize(("create", "name"), FIELDS, ids=[name for _, name in FIELDS])
def test_a_setting_takes_each_form_and_names_a_wrong_one(create, name):
    assert [getattr(create(**{name: each}), name) for each in (90, "1m30s", timedelta(seconds=90))] == [
        90
    ] * 3
    with pytest.raises(ValueError, match=f"{name} is a number of seconds or a string"):
        create(**{name: "soon"})


async def test_a_leases_ttl_takes_each_form():
    async with Cluster(nodes=0) as cluster:
        assert [(await cluster.store.grant(each)).ttl for each in ("89.5s", timedelta(seconds=90))] == [
            90,
            90,
        ]


@pytest.mark.kube_simulation(seeds=1, nodes=1, manifests=build_pod())
@pytest.mark.parametrize("span", [90, "1m30s", timedelta(seconds=90)], ids=str)
async def test_the_client_takes_each_form(kube_cluster, span):
    client = kube_cluster.client
    await client.wait_for("pod/web")
    start = time.monotonic()
    async with client.watch("secret", timeout_seconds=span) as events:
        assert [each async for each in events] == []
    await LoopClock(0).sleep(span)
    assert time.monotonic() - start == pytest.approx(180, abs=1)
    assert await client.logs("web", since_seconds=span) == ""
    pod = await client.delete("pod/web", grace_period_seconds=span)
    assert pod.metadata.deletion_grace_period_seconds == 90


def test_a_field_that_takes_a_distribution_also_takes_a_timedelta():
    span = timedelta(seconds=90)
    assert Script(start_delay=[span, Weighted({span: 1})]).start_delay == "90.0, weighted(90.0: 1)"
    assert AutoscalerOptions(scale_down_delay_after_add=span).delay_after_add == 90
    assert NodeFailure(at=Weighted({"90s": 1})).at == Weighted({90: 1})
