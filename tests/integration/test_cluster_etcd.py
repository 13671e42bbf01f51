"""A cluster whose store is served over etcd's API."""

import pytest

from kube.apiserver.server import ListenError
from kube.base.clock import SystemClock
from kube.cluster.cluster import Cluster, ClusterConfig
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.store import Etcd3Store


async def test_a_client_of_etcd_can_read_the_clusters_data() -> None:
    async with Cluster(nodes=1, etcd_listen=("127.0.0.1", 0)) as cluster:
        assert cluster.etcd_address is not None
        host, port = cluster.etcd_address
        store = Etcd3Store(Etcd3Config(endpoints=(f"{host}:{port}",)), SystemClock())
        found = await store.range(b"/registry/", b"/registry0", keys_only=True)
        assert b"/registry/namespaces/kube-system" in {kv.key for kv in found.kvs}
        await store.aclose()
        with pytest.raises(ListenError, match=f"cannot listen on 127.0.0.1:{port}: "):
            async with Cluster(nodes=0, etcd_listen=(host, port)):
                pass
    assert cluster.etcd_address is None


def test_the_store_of_another_process_is_not_served() -> None:
    with pytest.raises(ValueError, match="etcd_listen is for a store in this process"):
        ClusterConfig(store="etcd://127.0.0.1:2379", etcd_listen=("127.0.0.1", 0))
