"""Lists all objects of a cluster."""

from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from kube.apimachinery.errors import ApiError
from kube.base.unpatched import asyncio
from kube.existing.upstream import Tree, Upstream

_READ_WHOLE: Final = ("events", "persistentvolumes", "statefulsets.apps")
"""Of all other resources, the metadata is enough."""
_DUPLICATE_GROUP: Final = "events.k8s.io"


class ServedResource(NamedTuple):
    group: str
    version: str
    plural: str

    @property
    def resource(self) -> str:
        """Kubectl's name, such as ``pods`` or ``deployments.apps``."""
        return self.plural if self.group in ("", _DUPLICATE_GROUP) else f"{self.plural}.{self.group}"

    def build_path(self, namespace: str = "", name: str = "") -> str:
        root = f"/apis/{self.group}" if self.group else "/api"
        scope = f"namespaces/{namespace}" if namespace else ""
        return "/".join(filter(None, (root, self.version, scope, self.plural, name)))


class Item(NamedTuple):
    """An object, and where it is served."""

    endpoint: ServedResource
    tree: Tree

    @property
    def resource(self) -> str:
        return self.endpoint.resource

    @property
    def metadata(self) -> Tree:
        return self.tree.get("metadata") or {}

    @property
    def spec(self) -> Tree:
        return self.tree.get("spec") or {}

    @property
    def uid(self) -> str:
        return str(self.metadata.get("uid", ""))

    @property
    def name(self) -> str:
        return str(self.metadata.get("name", ""))

    @property
    def namespace(self) -> str:
        return str(self.metadata.get("namespace", ""))

    @property
    def owners(self) -> set[str]:
        return {each["uid"] for each in self.metadata.get("ownerReferences") or ()}

    @property
    def finalizers(self) -> list[str]:
        return self.metadata.get("finalizers") or []

    @property
    def path(self) -> str:
        return self.endpoint.build_path(self.namespace, self.name)

    def __str__(self) -> str:
        return f"{self.resource}/{self.name}" + (f" in {self.namespace}" if self.namespace else "")


@dataclass
class Inventory:
    items: dict[str, Item] = field(default_factory=dict)
    """The objects by UID."""
    unread_groups: set[str] = field(default_factory=set)
    """The API groups that may have further objects, because a request has failed."""

    def may_contain(self, item: Item) -> bool:
        return item.uid in self.items or item.endpoint.group in self.unread_groups or not item.uid

    def select(self, *resources: str) -> list[Item]:
        return [each for each in self.items.values() if each.resource in resources]


async def take_inventory(whole: Upstream, only_metadata: Upstream) -> Inventory:
    """Raises ApiError if the server does not answer at all."""
    found, seen = Inventory(), set[str]()

    async def read(upstream: Upstream, group: str, path: str, key: str) -> list[Any]:
        try:
            return (await upstream.request("GET", path) or {}).get(key) or []
        except ApiError:
            found.unread_groups.add(group)
            return []

    async def add_objects(endpoint: ServedResource) -> None:
        upstream = whole if endpoint.resource in _READ_WHOLE else only_metadata
        for tree in await read(upstream, endpoint.group, endpoint.build_path(), "items"):
            item = Item(endpoint, tree)
            found.items[item.uid] = item

    async def add_group(group: str, versions: list[str]) -> None:
        endpoints = []
        for version in versions:
            for each in await read(
                whole, group, ServedResource(group, version, "").build_path(), "resources"
            ):
                endpoint = ServedResource(group, version, each["name"])
                if {"list", "delete"} <= set(each.get("verbs") or ()) and endpoint.resource not in seen:
                    seen.add(endpoint.resource)
                    endpoints.append(endpoint)
        await asyncio.gather(*map(add_objects, endpoints))

    groups = {"": ["v1"]}
    for each in (await whole.request("GET", "/apis") or {}).get("groups", ()):
        if each["name"] != _DUPLICATE_GROUP:
            groups[each["name"]] = [version["version"] for version in each.get("versions") or ()]
    await asyncio.gather(*(add_group(*each) for each in groups.items()))
    return found
