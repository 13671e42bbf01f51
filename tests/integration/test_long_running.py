"""What a process meets if it runs for long: clock steps, outages, renewed credentials, and nodes that come and go."""

import asyncio
import errno
import socket

import pytest

from kube import ApiError, Client, Cluster, Operator, Webhook, open_store, write_kubeconfig
from kube.api.types.core_v1 import Secret
from kube.base import acceptor
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from kube.scheduler.cache.labels import LabelColumns
from kube.simulation import LoopClock, run
from kube.store import LockLostError

BARE = {"nodes": 0, "controllers": (), "scheduler": False}
PODS = """
{apiVersion: v1, kind: Pod, metadata: {name: probed}, spec: {containers: [{name: c, image: i,
  livenessProbe: {tcpSocket: {port: 80}}, readinessProbe: {tcpSocket: {port: 80}, initialDelaySeconds: 30}}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: crashing}, spec: {containers: [{name: c, image: i, command: ["false"]}]}}
"""


def test_probes_and_restarts_go_on_when_the_wall_clock_steps_back():
    async def observe(step):
        clock = LoopClock(1_800_000_000)
        async with Cluster(clock=clock, manifests=PODS, seed=1) as cluster:
            await asyncio.sleep(15)
            clock.set_now(clock.now() + step)
            await asyncio.sleep(85)
            statuses = [each.status.container_statuses[0] for each in await cluster.client.list("pods")]
            return [(each.ready, each.restart_count) for each in statuses]

    assert run(observe(-3600)) == run(observe(0)) == [(False, 4), (True, 0)]


def test_a_holder_that_cannot_renew_its_lease_stops_before_the_lease_expires():
    async def main():
        async with Cluster(clock=LoopClock(1_800_000_000), replicas=3, **BARE) as cluster:
            loop, store, held_for = asyncio.get_running_loop(), cluster.store, []

            async def hold():
                async with store.lock("job", ttl=10):
                    began = loop.time()
                    await store.stop_member(1)
                    await store.stop_member(2)
                    try:
                        await asyncio.sleep(60)
                    finally:
                        held_for.append(loop.time() - began)

            with pytest.raises(LockLostError, match="could not be renewed"):
                await hold()
            return held_for[0]

    assert 8 < run(main()) < 10


async def test_connections_are_accepted_after_a_failure_and_have_no_delay(monkeypatch, caplog):
    accept, failures = acceptor._accept, [OSError(errno.EMFILE, "Too many open files")]
    no_delay = asyncio.get_running_loop().create_future()

    async def fail_once(listener):
        if failures:
            raise failures.pop()
        return await accept(listener)

    async def inspect(_listener, connected, _client):
        no_delay.set_result(connected.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))

    server = acceptor.ConnectionAcceptor(asyncio.Protocol)
    monkeypatch.setattr(acceptor, "_accept", fail_once)
    monkeypatch.setattr(server, "_start_accepted_connection", inspect)
    await server.listen("127.0.0.1", 0)
    with socket.create_connection(server.address):
        assert await asyncio.wait_for(no_delay, 60)
    await server.aclose()
    assert "Too many open files" in caplog.text


async def test_a_client_uses_the_renewed_credentials_of_its_own_server(tmp_path):
    path = tmp_path / "config"
    async with Cluster(listen=("127.0.0.1", 0), **BARE) as cluster:
        valid = cluster.kubeconfig().connection()
        pair = {"client_certificate": valid.client_certificate, "client_key": valid.client_key}
        write_kubeconfig(path, build_kubeconfig("c", cluster.url, ca=valid.ca, token="expired"))
        async with Client.from_kubeconfig(path) as client:
            write_kubeconfig(path, build_kubeconfig("c", f"{cluster.url}/other", ca=valid.ca, **pair))
            with pytest.raises(ApiError, match="Unauthorized"):
                await client.list("namespaces")
            write_kubeconfig(path, build_kubeconfig("c", cluster.url, ca=valid.ca, **pair))
            assert await client.list("namespaces")


async def test_deleted_nodes_and_stopped_operators_are_forgotten():
    async with Cluster() as cluster:
        await cluster.add_node("killed-first")
        await cluster.kill_node("killed-first")
        await cluster.client.delete("node/killed-first")
        await cluster.add_node("deleted-first")
        await cluster.client.delete("node/deleted-first")
        await cluster.kill_node("deleted-first")
        async with Operator(webhooks=[Webhook(Secret, validate=lambda _: None)]).running(cluster.client):
            pass
        assert cluster.node_machines._killed == cluster.loopback.webhook_handlers == {}
        assert list(cluster.node_machines.shared.broadcaster._clients) == ["node-0"]


def test_the_scheduler_forgets_the_labels_of_deleted_nodes():
    labels = LabelColumns()
    labels.update_node(0, {}, {"hostname": "stays"})
    for name in "abc":
        labels.update_node(1, {}, {"hostname": name, name: ""})
        assert labels.column("hostname").values == [None, "stays", name]
        labels.update_node(1, {"hostname": name, name: ""}, {})
    assert list(labels._by_key) == ["hostname"]


async def test_serving_etcds_api_beyond_loopback_warns(monkeypatch, caplog):
    async with open_store(etcd_listen=("127.0.0.1", 0)):
        assert "beyond loopback" not in caplog.text
    # The socket only claims another address, so that the test exposes nothing.
    monkeypatch.setattr(acceptor._AcceptTrackingSocket, "getsockname", lambda _: ("192.0.2.1", 2379))
    async with open_store(etcd_listen=("127.0.0.1", 0)):
        assert "beyond loopback" in caplog.text
