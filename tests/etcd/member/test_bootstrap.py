"""The first start of a member: it uses the same IDs as all others, and never starts a second time with an
empty log.
"""

import asyncio
import random
from collections.abc import AsyncIterator, Callable

import pytest

from kube.base.clock import SystemClock
from kube.etcd.member.bootstrap import (
    BootstrapError,
    InitialClusterFlags,
    MemberBootstrapState,
    MemberTableClient,
    announce_member_incarnation,
    bootstrap_new_cluster,
    check_not_bootstrapped,
    join_existing_cluster,
)
from kube.etcd.peer.handshake import Hello, PeerConnectionPurpose
from kube.etcd.peer.tcp import TCPNetwork
from kube.etcd.urls import EtcdAddressError, parse_initial_cluster
from kube.store.administration import MemberInfo
from kube.store.membership import MemberTable
from kube.store.raft.messages import RaftSnapshot

CLUSTER = 0xC1


def initial(name: str, text: str, **options: str) -> InitialClusterFlags:
    members = parse_initial_cluster(text)
    advertised = options.get("advertised")
    return InitialClusterFlags(
        name=name,
        members=members,
        token=options.get("token", "t"),
        advertised=(advertised,) if advertised else members.get(name, ()),
    )


LIST = "a=http://h:1,b=http://h:2,c=http://h:3"


def test_all_members_of_a_new_store_agree_on_everything_except_their_own_id() -> None:
    begun = [bootstrap_new_cluster(initial(name, LIST)) for name in "abc"]
    assert len({new.cluster_id for new in begun}) == 1
    assert len({new.member for new in begun}) == 3
    snapshots = [new.snapshot for new in begun]
    assert snapshots[0] == snapshots[1] == snapshots[2]
    assert snapshots[0].conf.voters == tuple(sorted(new.member for new in begun))
    assert bootstrap_new_cluster(initial("a", LIST, token="u")).cluster_id != begun[0].cluster_id


@pytest.mark.parametrize(
    ("name", "options", "reason"),
    [
        pytest.param("d", {}, "has no member 'd': it has a, b, c; see --name", id="not in the list"),
        pytest.param("a", {"advertised": "http://h:9"}, "they must be the same", id="another url"),
    ],
)
def test_a_list_that_does_not_fit_is_refused(name: str, options: dict[str, str], reason: str) -> None:
    with pytest.raises(EtcdAddressError, match=reason):
        bootstrap_new_cluster(initial(name, LIST, **options))


class Peer:
    """The network of a member that is running or waiting to start."""

    def __init__(self, member: int, *, fresh: bool) -> None:
        self.member = member
        self.url = ""
        self.network = TCPNetwork(
            cluster=CLUSTER, member=member, clock=SystemClock(), rng=random.Random(member), fresh=fresh
        )

    @property
    def info(self) -> MemberInfo:
        return MemberInfo(self.member, peer_urls=(self.url,))


@pytest.fixture
async def peers() -> AsyncIterator[list[Peer]]:
    made = [Peer(1, fresh=True), Peer(2, fresh=True), Peer(3, fresh=True)]
    for peer in made:
        (peer.url,) = await peer.network.listen(("http://127.0.0.1:0",))
    for peer in made:
        peer.network.set_members(MemberTable.from_members(each.info for each in made))
    yield made
    for peer in made:
        await peer.network.aclose()


async def begin(
    peers: list[Peer],
    number: int,
    *,
    seed: int,
    cluster: int = CLUSTER,
    waiting: Callable[[str], None] = lambda _: None,
) -> list[str]:
    """Agrees with all others as the incarnation that ``seed`` generates. Returns the members that it waited
    for, which ``waiting`` gets immediately.
    """
    waited: list[str] = []

    def wait(url: str) -> None:
        waited.append(url)
        waiting(url)

    async with asyncio.timeout(10):
        await announce_member_incarnation(
            MemberBootstrapState(cluster, peers[number].member, RaftSnapshot()),
            "name",
            [peer.info for peer in peers if peer is not peers[number]],
            MemberTableClient(None, SystemClock()),
            clock=SystemClock(),
            rng=random.Random(seed),
            waiting=wait,
        )
    return waited


async def test_members_in_memory_start_when_all_know_each_other(peers: list[Peer]) -> None:
    assert await asyncio.gather(*(begin(peers, number, seed=number) for number in range(3))) == [[], [], []]


async def test_another_incarnation_is_refused_by_members_that_know_the_first(peers: list[Peer]) -> None:
    await asyncio.gather(*(begin(peers, number, seed=number) for number in range(3)))
    with pytest.raises(
        BootstrapError, match="was started before, and the data that it kept in memory is lost"
    ):
        await begin(peers, 2, seed=77)


async def test_a_caller_that_only_asks_does_not_count_as_a_member(peers: list[Peer]) -> None:
    """A caller that does not name the cluster gets an answer, but it does not count as a member and is not
    remembered.
    """
    for member in (3, 4):
        await MemberTableClient(None, SystemClock()).fetch_members(
            peers[0].url, Hello(0, member, 0, PeerConnectionPurpose.MEMBERS, incarnation=5, applied=9)
        )
    assert not peers[0].network._incarnations
    await asyncio.gather(*(begin(peers, number, seed=number) for number in range(3)))


async def test_two_that_restart_together_are_refused_by_the_third(peers: list[Peer]) -> None:
    await asyncio.gather(*(begin(peers, number, seed=number) for number in range(3)))
    again = [peers[0], Peer(2, fresh=True), Peer(3, fresh=True)]
    for peer in again[1:]:
        (peer.url,) = await peer.network.listen(("http://127.0.0.1:0",))
        peer.network.set_members(MemberTable.from_members(each.info for each in again))
    results = await asyncio.gather(begin(again, 1, seed=8), begin(again, 2, seed=9), return_exceptions=True)
    assert [type(result) for result in results] == [BootstrapError, BootstrapError]
    for peer in again[1:]:
        await peer.network.aclose()


async def test_a_member_that_continued_from_its_disk_confirms_no_incarnation(peers: list[Peer]) -> None:
    restarted = Peer(2, fresh=False)
    (restarted.url,) = await restarted.network.listen(("http://127.0.0.1:0",))
    restarted.network.set_members(MemberTable.from_members(peer.info for peer in peers))
    with pytest.raises(BootstrapError, match="was started before"):
        await begin([peers[0], restarted, peers[2]], 0, seed=1)
    await restarted.network.aclose()


async def test_missing_members_are_waited_for(peers: list[Peer]) -> None:
    await peers[2].network.aclose()
    told = asyncio.Event()
    beginning = asyncio.ensure_future(begin(peers, 0, seed=1, waiting=lambda _: told.set()))
    await told.wait()
    later = Peer(3, fresh=True)
    later.network.set_members(MemberTable.from_members(peer.info for peer in peers))
    (later.url,) = await later.network.listen((peers[2].url,))
    assert await beginning == [peers[2].url]
    await later.network.aclose()


async def test_another_cluster_at_a_peer_url_is_reported(peers: list[Peer]) -> None:
    with pytest.raises(BootstrapError, match="belongs to another cluster: its cluster id is bad"):
        await begin(peers, 0, seed=1, cluster=0xBAD)


async def test_a_new_member_asks_for_its_id(peers: list[Peer]) -> None:
    asker = MemberTableClient(None, SystemClock())
    text = f"one={peers[0].url},two={peers[1].url},three={peers[2].url}"
    new = await join_existing_cluster(initial("two", text), asker)
    assert (new.cluster_id, new.member, new.snapshot) == (CLUSTER, 2, RaftSnapshot())
    with pytest.raises(BootstrapError, match="etcdctl member add four"):
        await join_existing_cluster(initial("four", f"{text},four=http://127.0.0.1:4"), asker)
    with pytest.raises(BootstrapError, match="answers, and only the running members know"):
        await join_existing_cluster(initial("x", "x=http://127.0.0.1:1,y=http://127.0.0.1:2"), asker)
    with pytest.raises(EtcdAddressError, match="has no other member"):
        await join_existing_cluster(initial("x", "x=http://127.0.0.1:1"), asker)


async def test_a_member_that_has_published_its_name_is_not_started_as_new_again(peers: list[Peer]) -> None:
    asker = MemberTableClient(None, SystemClock())
    table = MemberTable.from_members(peer.info for peer in peers).with_published_attributes(2, "two", ())
    for peer in peers:
        peer.network.set_members(table)
    text = f"one={peers[0].url},two={peers[1].url}"
    with pytest.raises(
        BootstrapError, match=r"member two \(2\) was started before, and its data is not here"
    ):
        await join_existing_cluster(initial("two", text), asker)
    with pytest.raises(BootstrapError, match="was started before"):
        await check_not_bootstrapped(
            MemberBootstrapState(CLUSTER, 2, RaftSnapshot()), initial("two", text), asker
        )
    await check_not_bootstrapped(
        MemberBootstrapState(CLUSTER, 1, RaftSnapshot()), initial("one", text), asker
    )
    with pytest.raises(BootstrapError, match="was started before"):  # a restored store has another ID
        await check_not_bootstrapped(
            MemberBootstrapState(0xBAD, 2, RaftSnapshot()), initial("two", text), asker
        )
    await check_not_bootstrapped(MemberBootstrapState(0xBAD, 1, RaftSnapshot()), initial("one", text), asker)
