"""A whole API server, and how it stops."""

import asyncio

import pytest

from kube.api.helpers.legacy_tokens import TRACKING_CONFIG_MAP_NAME, format_date
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import ConfigMap, Service
from kube.apiserver.authentication.interface import MASTERS
from kube.apiserver.instance import ApiServerInstance
from kube.apiserver.options import ServerOptions
from kube.apiserver.pki import CertificateAuthority
from kube.base.cause import CauseFactory
from kube.base.chance import SeededRandom
from kube.base.metrics import Metrics
from kube.client.typed import TypedClient


def make(store, clock, tasks, options=None):
    chance = SeededRandom(1)
    return ApiServerInstance(
        store,
        options or ServerOptions(),
        CertificateAuthority.create(chance),
        clock=clock,
        chance=chance,
        causes=CauseFactory(),
        metrics=Metrics(),
        tasks=tasks,
    )


async def test_a_retiring_instance_serves_only_its_own_process(store, clock, tasks):
    instance = make(store, clock, tasks)
    await instance.start()
    try:
        port = instance.port
        _, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.close()
        await instance.stop_http()
        await instance.stop_http()
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", port)
        client = TypedClient(instance.transport(UserInfo(username="admin", groups=(MASTERS,))))
        assert (await client.get(Service, "kubernetes", namespace="default")).spec.cluster_ip
    finally:
        await instance.stop()


async def test_the_start_notes_since_when_the_use_of_old_tokens_is_tracked(store, clock, tasks):
    instance = make(store, clock, tasks)
    await instance.start()
    try:
        await instance.wait_for_bootstrap()
        client = TypedClient(instance.transport(UserInfo(username="admin", groups=(MASTERS,))))
        tracking = await client.get(ConfigMap, TRACKING_CONFIG_MAP_NAME, namespace="kube-system")
    finally:
        await instance.stop()
    assert tracking.data == {"since": format_date(clock.now())}


async def test_a_scrape_shows_the_version_and_what_is_available(store, clock, tasks):
    instance = make(store, clock, tasks)
    await instance.start()
    try:
        await instance.wait_for_bootstrap()
        text = instance.metrics.render().decode()
    finally:
        await instance.stop()
    assert 'git_version="v1.37.0"' in text
    assert 'aggregator_unavailable_apiservice{name="v1.apps"} 0.0' in text
    assert 'apiserver_storage_objects{resource="clusterroles.rbac.authorization.k8s.io"}' in text
