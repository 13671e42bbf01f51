"""What the client sends, and to which member. The members are scripted, in memory and on virtual time."""

import asyncio
import gc
import socket
from contextlib import aclosing, asynccontextmanager
from weakref import WeakSet

import h2.events
import pytest

from kube.base.clock import LoopClock
from kube.etcd.client.config import Etcd3Config
from kube.etcd.client.endpoints import MemberEndpoint
from kube.etcd.client.errors import (
    NOT_PROCESSED,
    ConnectionLostError,
    GrpcError,
    StoreReplacedError,
    UnreachableError,
)
from kube.etcd.client.scopes import Scope, iter_shared_scopes
from kube.etcd.client.store import Etcd3Store
from kube.etcd.client.watches import FORCE_PROGRESS_DELAY
from kube.etcd.protobuf import messages
from kube.etcd.protobuf.descriptors import methods_by_path
from kube.store import Put, Range, Txn
from kube.store.errors import CompactedError, LeaseNotFoundError, StoppedError, StoreError
from kube.store.kv import ALL_KEYS_END
from kube.testing import serving_certificate
from tests.cluster.harness import EPOCH, on_virtual_time
from tests.etcd.client.test_http2 import OK, Peer, framed

NO_LEADER = [("grpc-status", "14"), ("grpc-message", "etcdserver: no leader")]
DEADLINE = [("grpc-status", "4")]
DENIED = [("grpc-status", "7"), ("grpc-message", "etcdserver: permission denied")]
NO_SPACE = [("grpc-status", "8"), ("grpc-message", "etcdserver: mvcc: database space exceeded")]
SILENCE = []


class Member(Peer):
    def __init__(self, etcd, host):
        self.etcd, self.host = etcd, host
        super().__init__()

    def write(self, data):
        for event in self.server.receive_data(data):
            if isinstance(event, h2.events.RequestReceived):
                self.headers = dict(event.headers)
            elif isinstance(event, h2.events.DataReceived):
                self.answer(event.stream_id, self.headers[b":path"].decode(), event.data[5:])
        self.client.data_received(self.server.data_to_send())

    def answer(self, stream, path, data):
        etcd, method, name = self.etcd, methods_by_path()[path], path.rpartition("/")[2]
        etcd.calls.append(f"{self.host} {name}")
        etcd.request, etcd.token = method.request.FromString(data), self.headers.get(b"token")
        answer = etcd.answers.get(etcd.calls[-1], {})
        if isinstance(answer, list):
            if answer:
                self.server.send_headers(stream, OK + answer, end_stream=True)
        elif name == "Watch":
            etcd.watched, self.watch = self, stream
            self.server.send_headers(stream, OK)
            self.notify(**{"created": True} | answer)
        else:
            header = {"cluster_id": 1, "revision": etcd.revision}
            self.respond(stream, method.response(header=header, **answer).SerializeToString())

    def notify(self, *keys, **fields):
        events = [{"kv": {"key": key, "mod_revision": self.etcd.revision}} for key in keys]
        response = messages.WatchResponse(header={"revision": self.etcd.revision}, events=events, **fields)
        self.server.send_data(self.watch, framed(response.SerializeToString()))
        self.client.data_received(self.server.data_to_send())


class Etcd:
    """``answers`` has the fields of a response, or its trailers, for calls such as ``a Range``."""

    def __init__(self):
        self.answers, self.calls, self.revision = {}, [], 1
        self.members = WeakSet()

    async def resolve(self, host, port, **_):
        return [((host, port),)]

    async def connect(self, _protocol, host, _port, **_):
        await asyncio.sleep(3600 if host == "frozen" else 0)
        self.members.add(member := Member(self, host))
        if host == "tls":
            member.abort()
        return member, member.client


@asynccontextmanager
async def connect(*hosts, **settings):
    etcd, loop = Etcd(), asyncio.get_running_loop()
    loop.getaddrinfo, loop.create_connection = etcd.resolve, etcd.connect
    config = Etcd3Config(endpoints=tuple(f"{each}:2379" for each in hosts), **settings)
    async with aclosing(Etcd3Store(config, LoopClock(EPOCH))) as store, asyncio.timeout(60):
        yield etcd, store


@pytest.mark.parametrize("failure", [NO_LEADER, DEADLINE])
@on_virtual_time
async def test_members_take_turns_except_for_one_that_has_just_failed(failure):
    async with connect("a", "b", "c") as (etcd, store):
        etcd.answers["a Range"] = failure
        for _ in range(6):
            await store.get(b"k")
        assert sorted(each[0] for each in etcd.calls) == list("abbbccc")
        etcd.answers.clear()
        await asyncio.sleep(30)
        for _ in range(3):
            await store.get(b"k")
        assert sorted(each[0] for each in etcd.calls[-3:]) == list("abc")


@on_virtual_time
async def test_a_member_that_has_failed_is_preferred_to_one_that_does_not_connect():
    async with connect("frozen", "a") as (etcd, store), asyncio.timeout(0.09):
        etcd.answers["a Range"] = NO_LEADER
        asyncio.get_running_loop().call_later(0.01, etcd.answers.clear)
        assert await store.get(b"k") is None
        assert len(etcd.members) == 1


@on_virtual_time
async def test_a_member_that_ends_the_handshake_may_need_tls_and_leaves_no_connections():
    async with connect("tls") as (etcd, store):
        with pytest.raises(UnreachableError, match="If it uses TLS"):
            await store.get(b"k")
        gc.collect()
        assert len(etcd.members) <= 2


async def test_an_endpoint_without_a_connection_says_why(monkeypatch, tmp_path):
    endpoint = MemberEndpoint(f"unix:{tmp_path / 'socket'}", None)
    with pytest.raises(GrpcError, match=NOT_PROCESSED):
        endpoint.get_connection()
    with monkeypatch.context() as patch:
        patch.delattr(socket, "AF_UNIX", raising=False)
        with pytest.raises(OSError, match="this Python has no Unix sockets"):
            await endpoint.connect()


@on_virtual_time
async def test_a_closed_client_neither_retries_nor_connects():
    async with connect("a") as (etcd, store):
        etcd.answers["a Range"] = SILENCE
        reading = asyncio.ensure_future(store.get(b"k"))
        await asyncio.sleep(1)
    with pytest.raises(ConnectionLostError):
        await reading
    with pytest.raises(StoppedError):
        await store.get(b"k")


@on_virtual_time
async def test_a_call_is_repeated_with_a_new_token():
    async with connect("a", user="app", password="secret") as (etcd, store):
        etcd.answers["a Authenticate"] = {"token": "old"}
        await store.get(b"k")
        etcd.answers["a Authenticate"] = {"token": "new"}
        etcd.answers["a Range"] = [("grpc-status", "16"), ("grpc-message", "etcdserver: invalid auth token")]
        asyncio.get_running_loop().call_later(1, etcd.answers.pop, "a Range")
        await store.get(b"k")
        assert etcd.token == b"new"


@on_virtual_time
async def test_a_user_who_may_not_read_the_revision_tries_that_once():
    async with connect("a") as (etcd, store):
        etcd.answers["a Range"] = DENIED
        assert [await store.current_revision(), await store.current_revision()] == [1, 1]
        assert etcd.calls == ["a Range", "a Txn", "a Txn"]


@on_virtual_time
async def test_a_request_is_sent_as_given():
    async with connect("a") as (etcd, store):
        await store.range(b"k", serializable=True)
        assert etcd.request.serializable
        etcd.answers["a Txn"] = {
            "succeeded": True,
            "responses": [{"response_put": {}}, {"response_range": {}}],
        }
        assert len((await store.txn(Txn((), (Put(b"k", b""), Range(b"k"))))).responses) == 2
        assert [each.WhichOneof("request") for each in etcd.request.success] == [
            "request_put",
            "request_range",
        ]


@on_virtual_time
async def test_a_watch_gets_whole_revisions_and_nothing_after_its_cancellation():
    async with connect("a") as (etcd, store):
        batches = []
        await store.watch(b"", prefix=True, sink=batches.append)
        etcd.revision = 2
        etcd.watched.notify(b"\0", fragment=True)
        await asyncio.sleep(1)
        etcd.watched.notify(b"a")
        etcd.revision = 9
        etcd.watched.notify(canceled=True, compact_revision=8)
        etcd.watched.notify(b"after a gap")
        await asyncio.sleep(1)
        assert [[event.kv.key for event in each.events] for each in batches] == [[b"\0", b"a"], []]


@pytest.mark.parametrize("answer", [{"created": False}, {"canceled": True}])
@on_virtual_time
async def test_a_watch_starts_only_when_the_member_has_accepted_it(answer):
    async with connect("a") as (etcd, store):
        etcd.answers["a Watch"] = answer
        with pytest.raises(StoreError):
            await store.watch(b"k")


@on_virtual_time
async def test_a_second_watch_needs_no_request_if_it_has_a_revision():
    async with connect("a") as (etcd, store):
        await store.watch(b"a")
        await store.watch(b"b", start_revision=2)
        assert etcd.calls == ["a Range", "a Watch"]


@pytest.mark.parametrize(("prefix", "writes"), [(b"/app/", True), (b"", False)])
@on_virtual_time
async def test_a_watch_of_all_keys_waits_for_its_progress_without_a_write(prefix, writes):
    async with connect("a", prefix=prefix) as (etcd, store):
        stream = await store.watch(b"k")
        etcd.revision = 2
        await store.current_revision()
        stream.request_progress()
        await asyncio.sleep(1.5)
        assert ("a Put" in etcd.calls) == writes


@on_virtual_time
async def test_a_waiter_for_a_lock_watches_only_the_key_before_its_own():
    async with connect("a") as (etcd, store):
        etcd.answers["a LeaseGrant"] = {"ID": 2, "TTL": 60}
        etcd.answers["a Txn"] = {"succeeded": True, "responses": [{"response_put": {}}]}
        etcd.answers["a Range"] = {"kvs": [{"key": b"job/1", "lease": 1}]}
        waiting = asyncio.ensure_future(store.lock("job", timeout=2).__aenter__())
        await asyncio.sleep(1)
        assert (etcd.request.create_request.key, etcd.request.create_request.range_end) == (b"job/1", b"")
        with pytest.raises(TimeoutError):
            await waiting


@pytest.mark.parametrize(
    ("end", "directories"), [(b"", [b"a/", b"a/b/"]), (b"a/c", [b"a/"]), (ALL_KEYS_END, [])]
)
def test_a_watch_shares_only_the_streams_that_contain_all_its_keys(end, directories):
    assert [each.key for each in iter_shared_scopes(b"", Scope(b"a/b/c", end))][1:] == directories


@pytest.mark.parametrize("barrier", [{}, NO_SPACE], ids=["healthy", "over quota"])
@on_virtual_time
async def test_a_member_catches_up_before_it_reports_on_a_lease_but_not_for_a_renewal(barrier):
    async with connect("a") as (etcd, store):
        etcd.answers = {"a Txn": barrier, "a LeaseKeepAlive": {"TTL": 60}}
        await store.keep_alive(7)
        await store.time_to_live(7)
        assert etcd.calls == ["a LeaseKeepAlive", "a Txn", "a LeaseTimeToLive"]
        etcd.answers["a LeaseKeepAlive"] = {"TTL": 0}
        with pytest.raises(LeaseNotFoundError):
            await store.keep_alive(7)
        assert etcd.calls[3:] == ["a LeaseKeepAlive", "a Txn", "a LeaseKeepAlive"]


@on_virtual_time
async def test_tls_needs_no_client_certificate(tmp_path):
    (tmp_path / "ca").write_text(serving_certificate().authority)
    async with connect("a", ca_file=str(tmp_path / "ca")) as (etcd, store):
        await store.get(b"k")
        assert [each.headers[b":scheme"] for each in etcd.members] == [b"https"]


@on_virtual_time
async def test_a_read_of_a_restored_etcd_fails_at_once():
    async with connect("a") as (etcd, store), asyncio.timeout(0.5):
        etcd.revision = 2
        await store.get(b"k")
        etcd.revision = 1
        with pytest.raises(StoreReplacedError):
            await store.get(b"k")


@pytest.mark.parametrize("revision", [5, -5])
@on_virtual_time
async def test_a_refused_transaction_does_not_blame_its_read_of_the_current_revision(revision):
    async with connect("a") as (etcd, store):
        message = "etcdserver: mvcc: required revision has been compacted"
        etcd.answers["a Txn"] = [("grpc-status", "11"), ("grpc-message", message)]
        with pytest.raises(CompactedError) as raised:
            await store.txn(Txn((), (Range(b"k"), Range(b"k", revision=revision))))
        assert raised.value.revision == revision


@asynccontextmanager
async def wait_for_progress():
    """Yields a watch at revision 1 that has asked to be notified of revision 3, and the list of its batches."""
    async with connect("a", prefix=b"/app/") as (etcd, store):
        batches = []
        stream = await store.watch(b"k", sink=batches.append)
        etcd.revision = 3
        await store.current_revision()
        etcd.calls.clear()
        stream.request_progress()
        await asyncio.sleep(FORCE_PROGRESS_DELAY / 2)
        yield etcd, stream, batches


@on_virtual_time
async def test_a_stuck_watch_gets_its_progress_from_one_write():
    async with wait_for_progress() as (etcd, _, batches):
        await asyncio.sleep(FORCE_PROGRESS_DELAY)
        etcd.watched.notify(etcd.request.key)
        await asyncio.sleep(1)
        assert (etcd.calls, [(each.revision, each.events) for each in batches]) == (["a Put"], [(3, ())])


@pytest.mark.parametrize("is_cancelled", [False, True])
@on_virtual_time
async def test_a_watch_that_advances_or_is_cancelled_causes_no_write(is_cancelled):
    async with wait_for_progress() as (etcd, stream, batches):
        if is_cancelled:
            stream.cancel()
        else:
            etcd.revision = 2
            etcd.watched.notify(b"/app/k")
        await asyncio.sleep(FORCE_PROGRESS_DELAY)
        assert etcd.calls == []
        assert [event.kv.key for each in batches for event in each.events] == ([] if is_cancelled else [b"k"])
