"""Lists all objects of a cluster."""

from typing import Any, Final

from kube.apimachinery.errors import ApiError
from kube.base.unpatched import asyncio
from kube.existing.objects import CONTAINERS, DUPLICATE_GROUP, Inventory, Item, ServedResource
from kube.existing.upstream import Upstream

_READ_WHOLE: Final = ("events", "namespaces", "persistentvolumes", "statefulsets.apps")
"""Of all other resources, the metadata is enough."""


async def take_inventory(upstream: Upstream) -> Inventory:
    """Raises ApiError if the server itself does not answer. A broken extension only leaves its group unread."""
    found = Inventory()
    endpoints: dict[str, ServedResource] = {}

    async def read(group: str, path: str, key: str, *, only_metadata: bool = False) -> list[Any]:
        try:
            return (await upstream.request("GET", path, only_metadata=only_metadata) or {}).get(key) or []
        except ApiError as error:
            if not group and error.code != 403:
                outages.append(error)
            found.unread_groups.add(group)
            return []

    async def discover(group: str, versions: list[str]) -> None:
        for version in versions:
            for each in await read(group, ServedResource(group, version, "").build_path(), "resources"):
                if {"list", "delete"} <= set(each.get("verbs") or ()):
                    endpoint = ServedResource(group, version, each["name"])
                    endpoints.setdefault(endpoint.resource, endpoint)

    async def add_objects(endpoint: ServedResource) -> None:
        is_brief = endpoint.resource not in _READ_WHOLE
        for tree in await read(endpoint.group, endpoint.build_path(), "items", only_metadata=is_brief):
            item = Item(endpoint, tree)
            found.items[item.uid] = item

    outages: list[ApiError] = []
    groups = {"": ["v1"]}
    for each in (await upstream.request("GET", "/apis") or {}).get("groups", ()):
        if each["name"] != DUPLICATE_GROUP:
            groups[each["name"]] = [version["version"] for version in each.get("versions") or ()]
    await asyncio.gather(*(discover(*each) for each in groups.items()))
    # The containers come last. If one still has its UID, what was listed in it is not of a successor with its name.
    containers = [endpoints.pop(each) for each in CONTAINERS if each in endpoints]
    for batch in (endpoints.values(), containers):
        if not outages:
            await asyncio.gather(*map(add_objects, batch))
    if outages:
        raise outages[0]
    return found
