"""The client behind host names and proxies. These tests use only the public API."""

import asyncio
import socket
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from kube import open_store
from kube.store import LeaseNotFoundError
from tests.etcd.client.stores import member
from tests.etcd.peer.proxy import Proxy
from tests.store.servers import grpc_proxy

NAME = "etcd.test"
needs_two_addresses = pytest.mark.skipif(sys.platform != "linux", reason="needs 127.0.0.2")


@pytest.fixture
def set_addresses(monkeypatch):
    """Sets what NAME resolves to. With no address, the lookup fails, and with None it hangs."""
    resolve = socket.getaddrinfo
    ended = threading.Event()

    def install(addresses):
        def look_up(host, *rest, **options):
            if host != NAME:
                return resolve(host, *rest, **options)
            if addresses is None:
                ended.wait()
            if not addresses:
                raise socket.gaierror(socket.EAI_AGAIN, "DNS is down")
            return [found for each in addresses for found in resolve(each, *rest, **options)]

        monkeypatch.setattr(socket, "getaddrinfo", look_up)

    install(["127.0.0.1"])
    yield install
    ended.set()


@pytest.fixture
async def relay():
    async with member() as (store, address), Proxy("127.0.0.1", get_port(address)) as proxy:
        await store.put(b"k", b"v")
        yield proxy


def get_port(address):
    return int(address.rpartition(":")[2])


@pytest.mark.parametrize("host", ["127.0.0.1", NAME])
async def test_the_client_reconnects_while_the_loops_threads_are_busy(relay, set_addresses, host):
    loop = asyncio.get_running_loop()
    release = threading.Event()
    loop.set_default_executor(ThreadPoolExecutor(2))
    async with open_store(f"etcd://{host}:{get_port(relay.url)}") as store:
        jobs = [loop.run_in_executor(None, release.wait) for _ in range(2)]
        try:
            relay.cut()
            assert await store.get(b"k") == b"v"
        finally:
            release.set()
            await asyncio.gather(*jobs)


@needs_two_addresses
@pytest.mark.parametrize("fault", ["powered off", "frozen"])
async def test_the_silent_addresses_of_a_name_are_skipped(relay, set_addresses, fault):
    port = get_port(relay.url)
    silent = ["127.0.0.2", "127.0.0.3"]
    set_addresses([*silent, "127.0.0.1"])
    with ExitStack() as sockets:
        for address in silent:
            sockets.enter_context(socket.create_server((address, port), backlog=0))
            if fault == "powered off":  # the kernel ignores connections once the queue is full
                sockets.enter_context(socket.create_connection((address, port)))
        async with open_store(f"etcd://{NAME}:{port}") as store:
            assert await store.get(b"k") == b"v"


@needs_two_addresses
async def test_a_name_is_resolved_again_after_a_failure(relay, set_addresses):
    def move(_, writer):
        set_addresses(["127.0.0.1"])
        writer.close()

    port = get_port(relay.url)
    set_addresses(["127.0.0.2"])
    async with (
        await asyncio.start_server(move, "127.0.0.2", port),
        open_store(f"etcd://{NAME}:{port}") as store,
    ):
        assert await store.get(b"k") == b"v"


@pytest.mark.parametrize("answer", [[], pytest.param(None, marks=pytest.mark.long)], ids=["fails", "hangs"])
async def test_the_client_reconnects_while_dns_is_down(relay, set_addresses, answer):
    async with open_store(f"etcd://{NAME}:{get_port(relay.url)}") as store:
        set_addresses(answer)
        relay.cut()
        assert await store.get(b"k") == b"v"


@pytest.mark.long
async def test_leases_work_through_etcds_grpc_proxy(server, tmp_path):
    proxy = grpc_proxy(server, tmp_path)
    proxy.start()
    try:
        async with open_store(f"etcd://{proxy.endpoint}") as store:
            leases = [await store.grant(ttl) for ttl in (600, 700)]
            for lease in leases * 2:
                assert await store.keep_alive(lease.id) == lease
                assert (await store.time_to_live(lease.id)).ttl > 0
            await store.revoke(leases[0].id)
            assert await store.leases() == (leases[1].id,)
            with pytest.raises(LeaseNotFoundError):
                await store.keep_alive(leases[0].id)
    finally:
        proxy.kill()
