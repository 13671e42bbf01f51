"""etcd's Cluster service: lists the members and changes them."""

from typing import Any

from kube.etcd.protobuf import messages
from kube.etcd.server.service import GrpcService
from kube.store.administration import MemberInfo


def to_member_message(info: MemberInfo) -> messages.Member:
    return messages.Member(
        ID=info.id,
        name=info.name,
        peerURLs=info.peer_urls,
        clientURLs=info.client_urls,
        isLearner=info.is_learner,
    )


class ClusterService(GrpcService):
    name = "etcdserverpb.Cluster"

    async def _member_response_fields(self) -> dict[str, Any]:
        """Returns the response header and the member list. Both are read locally, because a member that has
        just removed itself can't reach the leader.
        """
        members = [to_member_message(info) for info in await self.store.members(linearizable=False)]
        return {"header": await self.build_current_response_header(), "members": members}

    async def member_add(self, request: messages.MemberAddRequest) -> messages.MemberAddResponse:
        added = await self.store.add_member(tuple(request.peerURLs), learner=request.isLearner)
        return messages.MemberAddResponse(
            member=to_member_message(added), **await self._member_response_fields()
        )

    async def member_remove(self, request: messages.MemberRemoveRequest) -> messages.MemberRemoveResponse:
        await self.store.remove_member(request.ID)
        return messages.MemberRemoveResponse(**await self._member_response_fields())

    async def member_update(self, request: messages.MemberUpdateRequest) -> messages.MemberUpdateResponse:
        await self.store.update_member(request.ID, tuple(request.peerURLs))
        return messages.MemberUpdateResponse(**await self._member_response_fields())

    async def member_promote(self, request: messages.MemberPromoteRequest) -> messages.MemberPromoteResponse:
        await self.store.promote_member(request.ID)
        return messages.MemberPromoteResponse(**await self._member_response_fields())

    async def member_list(self, request: messages.MemberListRequest) -> messages.MemberListResponse:
        found = await self.store.members(linearizable=request.linearizable)
        header = await self.build_current_response_header()
        return messages.MemberListResponse(header=header, members=[to_member_message(info) for info in found])
