"""Every duration of the public API is a number of seconds, a string or a timedelta."""

from datetime import timedelta
from functools import partial

import pytest

from kube import AuthenticationOptions, Cluster, ClusterConfig, ElectionConfig, KubeletConfig
from kube.actors import Supervision
from kube.types import Tuning

FIELDS = [
    (ClusterConfig, "shutdown_grace_period"),
    (ClusterConfig, "node_monitor_grace_period"),
    (ClusterConfig, "namespace_deletion_delay"),
    (ElectionConfig, "lease_duration"),
    (partial(KubeletConfig, node_name="a"), "node_lease_duration_seconds"),
    (AuthenticationOptions, "webhook_seconds"),
    (Supervision, "period"),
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
