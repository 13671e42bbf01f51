# ruff: noqa: INP001, T201  # a script, which logs with print
"""A small operator that survives ``kube shake``, written without a framework. ../controller has the recommended form.

Each page of a Site is a ConfigMap that the Site owns. Each Site also has an entry in the namespace kube-public. An owner
can't be in another namespace, so a finalizer removes that entry.
"""

import asyncio
from contextlib import suppress
from typing import Any

from kube import AlreadyExistsError, ApiError, Client, Informer, NotFoundError
from kube.apimachinery.meta.v1 import Preconditions

FINALIZER = "example.com/directory"
LABEL = "example.com/site"
DIRECTORY = "kube-public"
RETRY_SECONDS = 0.1


class Operator:
    def __init__(self, client: Client) -> None:
        self.client = client
        self.sites: Informer[Any] = Informer(client, "sites")
        self.maps: Informer[Any] = Informer(client, "configmaps", label_selector=LABEL)
        self.queue: asyncio.Queue[tuple[str, str]] = asyncio.Queue()

    async def run(self) -> None:
        async with self.sites, self.maps:
            await self.sites.wait_synced()
            await self.maps.wait_synced()
            self.sites.listen(self.enqueue)
            self.maps.listen(self.enqueue)
            while True:
                key = await self.queue.get()
                try:
                    if site := self.sites.lister.get(*key):
                        await self.reconcile(site)
                except ApiError as error:
                    print(f"{key[1]}: {error}")
                    asyncio.get_running_loop().call_later(RETRY_SECONDS, self.queue.put_nowait, key)

    def enqueue(self, old: Any, new: Any) -> None:
        if changed := new or old:
            meta = changed.metadata
            self.queue.put_nowait((meta.namespace, meta.labels.get(LABEL, meta.name)))

    async def reconcile(self, site: Any) -> None:
        if site.metadata.deletion_timestamp:
            await self.finalize(site)
        elif FINALIZER not in site.metadata.finalizers:
            await self.set_finalizers(site, [*site.metadata.finalizers, FINALIZER])
        else:
            await self.register(site)
            await self.scale(site)
            await self.report(site)

    async def register(self, site: Any) -> None:
        if not self.maps.lister.get(DIRECTORY, entry_of(site)):
            await self.create(site, name=entry_of(site), namespace=DIRECTORY)

    async def scale(self, site: Any) -> None:
        meta = site.metadata
        owner = {"apiVersion": site.api_version, "kind": site.kind, "name": meta.name, "uid": meta.uid}
        wanted = [f"{meta.name}-{number}" for number in range(site.spec["pages"])]
        pages = {
            page.metadata.name: page.metadata.uid
            for page in self.maps.lister.list(namespace=meta.namespace)
            if any(each.uid == meta.uid for each in page.metadata.owner_references)
        }
        for name in wanted:
            if name not in pages:
                await self.create(site, name=name, namespace=meta.namespace, ownerReferences=[owner])
        for name, uid in pages.items():
            if name not in wanted and await self.is_current(site):
                # If the cache is stale, a newer page may have this name.
                await self.delete(name, namespace=meta.namespace, preconditions=Preconditions(uid=uid))

    async def is_current(self, site: Any) -> bool:
        """The cache of sites may be older than that of pages."""
        live = await self.client.get("site", site.metadata.name, namespace=site.metadata.namespace)
        return bool(live.metadata.generation == site.metadata.generation)

    async def report(self, site: Any) -> None:
        """The status is written last, so it never reports pages that don't exist yet."""
        status = {"pages": site.spec["pages"]}
        if site.status != status:
            await self.patch(site, {"status": status}, subresource="status")

    async def finalize(self, site: Any) -> None:
        if FINALIZER in site.metadata.finalizers:
            await self.delete(entry_of(site), namespace=DIRECTORY)
            await self.set_finalizers(site, [each for each in site.metadata.finalizers if each != FINALIZER])

    async def set_finalizers(self, site: Any, finalizers: list[str]) -> None:
        await self.patch(site, {"metadata": {"finalizers": finalizers}})

    async def patch(self, site: Any, change: dict[str, Any], subresource: str = "") -> None:
        """The resourceVersion makes the server reject a change that is based on stale state."""
        meta = site.metadata
        change["metadata"] = {**change.get("metadata", {}), "resourceVersion": meta.resource_version}
        await self.client.patch("site", meta.name, change, namespace=meta.namespace, subresource=subresource)

    async def create(self, site: Any, **metadata: Any) -> None:
        # The cache may be stale, and nothing would remove the entry of a deleted site.
        live = await self.client.get("site", site.metadata.name, namespace=site.metadata.namespace)
        if live.metadata.uid != site.metadata.uid or live.metadata.deletion_timestamp:
            return
        metadata["labels"] = {LABEL: site.metadata.name}
        with suppress(AlreadyExistsError):
            await self.client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})

    async def delete(self, name: str, **options: Any) -> None:
        with suppress(NotFoundError):
            await self.client.delete("configmap", name, **options)


def entry_of(site: Any) -> str:
    return f"{site.metadata.name}-{site.metadata.uid}"


async def operate(client: Client) -> None:
    await Operator(client).run()


async def main() -> None:
    async with Client.from_kubeconfig() as client:
        await operate(client)


if __name__ == "__main__":
    asyncio.run(main())
