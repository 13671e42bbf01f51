"""etcd's Cluster and Maintenance services over gRPC, by the names that ``LocalStore`` gives them."""

from contextlib import aclosing, suppress

from msgspec.structs import replace

from kube.etcd.client.client import CLUSTER, MAINTENANCE
from kube.etcd.client.convert import Message
from kube.etcd.client.errors import RequestErrorContext
from kube.etcd.client.store import Etcd3Store
from kube.etcd.protobuf import messages
from kube.store.administration import Alarm, AlarmType, HashKV, MemberInfo
from kube.store.errors import NotLeaderError

_GET, _ACTIVATE, _DEACTIVATE = range(3)
"""AlarmRequest.AlarmAction."""


class Administrator(Etcd3Store):
    """Calls to a real etcd that only tests need. The client in ``kube`` does not have them."""

    @property
    def cluster_id(self) -> int:
        """The value from the last answer, or 0 before the first one. The same holds for the next two
        methods.
        """
        return self._client.cluster_id

    @property
    def member_id(self) -> int:
        return self._client.member_id

    @property
    def raft_term(self) -> int:
        return self._client.raft_term

    # ---- members

    async def members(self, *, linearizable: bool = True) -> tuple[MemberInfo, ...]:
        request = messages.MemberListRequest(linearizable=linearizable)
        return _members(await self._client.call(CLUSTER + "List", request))

    async def add_member(self, peer_urls: tuple[str, ...], *, learner: bool = False) -> MemberInfo:
        request = messages.MemberAddRequest(peerURLs=peer_urls, isLearner=learner)
        response = await self._client.call(CLUSTER + "Add", request, is_write=True)
        return _member(response.member)

    async def remove_member(self, member: int) -> None:
        request = messages.MemberRemoveRequest(ID=member)
        await self._client.call(
            CLUSTER + "Remove", request, RequestErrorContext(member=member), is_write=True
        )

    async def update_member(self, member: int, peer_urls: tuple[str, ...]) -> None:
        request = messages.MemberUpdateRequest(ID=member, peerURLs=peer_urls)
        await self._client.call(
            CLUSTER + "Update", request, RequestErrorContext(member=member), is_write=True
        )

    async def promote_member(self, member: int) -> None:
        request = messages.MemberPromoteRequest(ID=member)
        await self._client.call(
            CLUSTER + "Promote", request, RequestErrorContext(member=member), is_write=True
        )

    # ---- maintenance

    async def hash_kv(self, revision: int = 0) -> HashKV:
        """The hash covers the whole etcd, and not only the client's prefix."""
        request = messages.HashKVRequest(revision=revision)
        response = await self._client.call(
            MAINTENANCE + "HashKV", request, RequestErrorContext(revision=revision)
        )
        self._client.record_compaction(response.compact_revision)
        return HashKV(response.hash, revision or response.header.revision, response.compact_revision)

    async def alarms(self) -> tuple[Alarm, ...]:
        return await self._alarm(_GET, Alarm(0, AlarmType.NONE))

    async def raise_alarm(self, alarm: Alarm) -> None:
        await self._alarm(_ACTIVATE, alarm)

    async def disarm(self, alarm: Alarm) -> tuple[Alarm, ...]:
        """An etcd disarms one alarm of one member at a time. To disarm all, this method does the same as
        etcd's clients and sends one request for each.
        """
        disarmed: list[Alarm] = []
        for each in await self.alarms():
            if alarm.member in {0, each.member} and alarm.type in {AlarmType.NONE, each.type}:
                disarmed += await self._alarm(_DEACTIVATE, each)
        return tuple(sorted(disarmed))

    async def _alarm(self, action: int, alarm: Alarm) -> tuple[Alarm, ...]:
        request = messages.AlarmRequest(action=action, memberID=alarm.member, alarm=int(alarm.type))
        response = await self._client.call(MAINTENANCE + "Alarm", request, is_write=action != _GET)
        return tuple(sorted(Alarm(each.memberID, AlarmType(each.alarm)) for each in response.alarms))

    async def defragment(self) -> None:
        """Defragments whichever member gets the request."""
        await self._client.call(MAINTENANCE + "Defragment", messages.DefragmentRequest())

    async def move_leader(self, target: int) -> None:
        """Only the leader accepts this request, so it must be among the endpoints."""
        request = messages.MoveLeaderRequest(targetID=target)
        for address in self.config.endpoints:
            async with aclosing(
                Administrator(replace(self.config, endpoints=(address,)), self._client.clock)
            ) as member:
                with suppress(NotLeaderError):
                    await member._client.call(
                        MAINTENANCE + "MoveLeader", request, RequestErrorContext(member=target), is_write=True
                    )
                    return
        raise NotLeaderError


def _members(response: Message) -> tuple[MemberInfo, ...]:
    return tuple(sorted(map(_member, response.members), key=lambda member: member.id))


def _member(member: Message) -> MemberInfo:
    return MemberInfo(
        member.ID, member.name, tuple(member.peerURLs), tuple(member.clientURLs), member.isLearner
    )
