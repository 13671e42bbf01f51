"""etcd's Lease service."""

from kube.etcd.protobuf import messages
from kube.etcd.server.calls import StreamingCall
from kube.etcd.server.service import GrpcService
from kube.store.errors import LeaseNotFoundError


class LeaseService(GrpcService):
    name = "etcdserverpb.Lease"

    async def lease_grant(self, request: messages.LeaseGrantRequest) -> messages.LeaseGrantResponse:
        granted = await self.store.grant(request.TTL, request.ID)
        return messages.LeaseGrantResponse(
            header=await self.build_current_response_header(), ID=granted.id, TTL=granted.ttl
        )

    async def lease_revoke(self, request: messages.LeaseRevokeRequest) -> messages.LeaseRevokeResponse:
        await self.store.revoke(request.ID)
        return messages.LeaseRevokeResponse(header=await self.build_current_response_header())

    async def lease_keep_alive(self, call: StreamingCall) -> None:
        """Renews leases. A missing lease gets a TTL of 0, and the stream continues."""
        async for request in call:
            header = await self.build_current_response_header()
            try:
                ttl = (await self.store.keep_alive(request.ID)).ttl
            except LeaseNotFoundError:
                ttl = 0
            await call.send(messages.LeaseKeepAliveResponse(header=header, ID=request.ID, TTL=ttl))

    async def lease_time_to_live(
        self, request: messages.LeaseTimeToLiveRequest
    ) -> messages.LeaseTimeToLiveResponse:
        """Returns a lease's remaining TTL, or -1 if the lease does not exist."""
        header = await self.build_current_response_header()
        try:
            status = await self.store.time_to_live(request.ID, keys=request.keys)
        except LeaseNotFoundError:
            return messages.LeaseTimeToLiveResponse(header=header, ID=request.ID, TTL=-1)
        return messages.LeaseTimeToLiveResponse(
            header=header,
            ID=status.id,
            TTL=int(status.ttl),
            grantedTTL=status.granted_ttl,
            keys=status.keys,
        )

    async def lease_leases(self, request: messages.LeaseLeasesRequest) -> messages.LeaseLeasesResponse:  # noqa: ARG002  # handler signature
        found = await self.store.leases()
        return messages.LeaseLeasesResponse(
            header=await self.build_current_response_header(),
            leases=[messages.LeaseStatus(ID=lease) for lease in found],
        )
