"""An operator of Pages with known properties. Its capacity comes from a timetable, and not from processor time.

Its arguments are the capacity in objects per second, and any of these faults:

- ``rewrites``: it changes the status of every object at its start;
- ``repeats``: it writes the same status again at its start, which changes nothing;
- ``restless``: it updates every status for ever;
- ``stamps``: it changes the ConfigMap of every object at its start;
- ``gives_up``: it only records a change as handled, as kopf does after a permanent error.

Two more are no faults. With ``applies``, it writes the same ConfigMap again at its start, and with ``finalizes``, it
adds a finalizer.
"""

import asyncio
import itertools
import sys
import time
from contextlib import suppress

from kube import Client, ConflictError, NotFoundError

FINALIZER = "example.com/cleanup"
RESTLESS_SECONDS = 0.2
STARTED = time.monotonic()


def is_done(page):
    return (page.status or {}).get("observedGeneration") == page.metadata.generation


class Operator:
    def __init__(self, client, capacity, faults):
        self.client, self.capacity, self.faults = client, capacity, faults
        self.served = {}
        """The generation of each object that has got its place in the timetable."""
        self.next_slot = 0.0

    async def run(self):
        async with asyncio.TaskGroup() as tasks, self.client.watch("pages") as events:
            async for event in events:
                page = event.object
                meta = page.metadata
                if event.type == "DELETED" or self.served.get(meta.uid) == meta.generation:
                    continue
                self.served[meta.uid] = meta.generation
                if not is_done(page) or self.faults - {"finalizes"}:
                    self.next_slot = max(self.next_slot, time.monotonic()) + 1 / self.capacity
                    tasks.create_task(self.reconcile(page, self.next_slot))

    async def reconcile(self, page, slot):
        await asyncio.sleep(slot - time.monotonic())
        meta = page.metadata
        status = {"observedGeneration": meta.generation, "conditions": [{"type": "Ready", "status": "True"}]}
        with suppress(NotFoundError, ConflictError):
            if meta.deletion_timestamp:
                await self.patch(meta, {"metadata": {"finalizers": []}})
                return
            if "gives_up" in self.faults:
                record = {"kopf.zalando.org/last-handled-configuration": str(meta.generation)}
                await self.patch(meta, {"metadata": {"annotations": record}})
                del status["observedGeneration"]
            if self.faults & {"applies", "stamps"}:
                data = {"start": str(STARTED if "stamps" in self.faults else 0)}
                metadata = {"name": f"of-{meta.name}", "namespace": meta.namespace}
                await self.client.apply(
                    {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
                )
                if is_done(page):
                    return
            if "finalizes" in self.faults and FINALIZER not in meta.finalizers:
                await self.patch(meta, {"metadata": {"finalizers": [FINALIZER]}})
            for _ in itertools.count() if "restless" in self.faults else [0]:
                if self.faults & {"rewrites", "restless"}:
                    status["time"] = str(time.monotonic())
                await self.patch(meta, {"status": status}, subresource="status")
                await asyncio.sleep(RESTLESS_SECONDS)

    async def patch(self, meta, change, **options):
        await self.client.patch("pages", meta.name, change, namespace=meta.namespace, **options)


async def main():
    async with Client.from_kubeconfig() as client:
        await Operator(client, float(sys.argv[1]), set(sys.argv[2:])).run()


if __name__ == "__main__":
    asyncio.run(main())
