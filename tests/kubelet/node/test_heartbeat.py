"""The Lease renewals of a node on virtual time, where they may be skipped and written later."""

import asyncio

from kube import Cluster
from kube.apimachinery.time import to_seconds
from kube.base.clock import LoopClock
from kube.simulation.loop import run


def test_the_lease_of_a_deleted_node_is_not_renewed():
    async def main():
        clock = LoopClock(1_700_000_000.0)
        async with Cluster(
            nodes=1, clock=clock, seed=0, controllers=["*", "-garbage-collector-controller"]
        ) as cluster:
            await asyncio.sleep(100)
            await cluster.client.delete("nodes", "node-0")
            deleted = clock.now()
            await asyncio.sleep(100)
            lease = await cluster.client.get("leases", "node-0", namespace="kube-node-lease")
            assert to_seconds(lease.spec.renew_time) <= deleted

    run(main())
