"""etcd's Maintenance service: status, alarms, hashes, snapshots, moving the leader."""

import re
from typing import Final

from kube.base.unpatched import asyncio
from kube.etcd.backup.file import encode_backup, read_backup_size
from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.service import GrpcService
from kube.etcd.server.status import RpcError
from kube.store.administration import Alarm, AlarmType
from kube.store.errors import NoLeaderError, StoreErrorCode

SERVER_VERSION: Final = "3.5.21"
"""The etcd version that this server reports. Clients use it to decide which features to use."""

_VERSION_PATTERN: Final = re.compile(r"v?\d+\.\d+(\.\d+)?([-+].*)?")


class MaintenanceService(GrpcService):
    name = "etcdserverpb.Maintenance"

    async def alarm(self, request: messages.AlarmRequest) -> messages.AlarmResponse:
        """Lists, activates or deactivates alarms. Raises RpcError for an unknown alarm type or action.

        As in etcd, activating an alarm of type NONE does nothing, and deactivating affects only one alarm of
        one member.
        """
        try:
            wanted = Alarm(request.memberID, AlarmType(request.alarm))
        except ValueError as error:
            raise RpcError(StoreErrorCode.INVALID_ARGUMENT, f"etcdserver: invalid alarm: {error}") from None
        if request.action == messages.AlarmRequest.GET:
            alarms = tuple(
                each for each in await self.store.alarms() if wanted.type in {AlarmType.NONE, each.type}
            )
        elif request.action == messages.AlarmRequest.ACTIVATE:
            alarms = (wanted,) if wanted.type else ()
            for each in alarms:
                await self.store.raise_alarm(each)
        elif request.action == messages.AlarmRequest.DEACTIVATE:
            alarms = await self.store.disarm(wanted) if wanted in await self.store.alarms() else ()
        else:
            raise RpcError(
                StoreErrorCode.INVALID_ARGUMENT, f"etcdserver: invalid action on alarms: {request.action}"
            )
        return messages.AlarmResponse(
            header=await self.build_current_response_header(),
            alarms=[messages.AlarmMember(memberID=each.member, alarm=each.type) for each in alarms],
        )

    async def status(self, request: messages.StatusRequest) -> messages.StatusResponse:  # noqa: ARG002  # handler signature
        status = await self.store.status()
        errors = list(status.errors)
        if not status.leader and NoLeaderError.message not in errors:
            errors.append(NoLeaderError.message)
        return messages.StatusResponse(
            header=self.header(status.revision),
            version=SERVER_VERSION,
            dbSize=status.db_size,
            leader=status.leader,
            raftIndex=status.raft_index,
            raftTerm=status.raft_term,
            raftAppliedIndex=status.raft_applied_index,
            errors=errors,
            dbSizeInUse=status.db_size_in_use,
            isLearner=status.is_learner,
        )

    async def defragment(self, request: messages.DefragmentRequest) -> messages.DefragmentResponse:  # noqa: ARG002  # handler signature
        await self.store.defragment()
        return messages.DefragmentResponse(header=await self.build_current_response_header())

    async def hash(self, request: messages.HashRequest) -> messages.HashResponse:  # noqa: ARG002  # handler signature
        found = await self.store.hash_kv()
        return messages.HashResponse(header=self.header(found.revision), hash=found.hash)

    async def hash_kv(self, request: messages.HashKVRequest) -> messages.HashKVResponse:
        found = await self.store.hash_kv(max(request.revision, 0))
        return messages.HashKVResponse(
            header=await self.build_current_response_header(),
            hash=found.hash,
            compact_revision=found.compact_revision,
        )

    async def snapshot(self, call: StreamingCall) -> None:
        """Streams a backup in chunks, each with the number of remaining bytes. Other tasks run between chunks."""
        async for _ in call:
            break
        header = await self.build_current_response_header()
        left = 0
        for piece in encode_backup(await self.store.state()):
            if piece:
                left = (left or read_backup_size(piece)) - len(piece)
                await call.send(messages.SnapshotResponse(header=header, remaining_bytes=left, blob=piece))
            await asyncio.sleep(0)

    async def move_leader(self, request: messages.MoveLeaderRequest) -> messages.MoveLeaderResponse:
        await self.store.move_leader(request.targetID)
        return messages.MoveLeaderResponse(header=await self.build_current_response_header())

    async def downgrade(self, request: messages.DowngradeRequest) -> messages.DowngradeResponse:
        """Always fails with etcd's error for an invalid downgrade, because this store has no older version."""
        if request.action == messages.DowngradeRequest.CANCEL:
            raise RpcError(StoreErrorCode.FAILED_PRECONDITION, "etcdserver: no inflight downgrade job")
        if not _VERSION_PATTERN.fullmatch(request.version):
            raise RpcError(
                StoreErrorCode.INVALID_ARGUMENT, "etcdserver: wrong downgrade target version format"
            )
        raise RpcError(StoreErrorCode.INVALID_ARGUMENT, "etcdserver: invalid downgrade target version")
