"""The objects of an existing cluster, as plain JSON, because their kinds need not be known here."""

from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from kube.api.resources.builtin import BUILTIN

type Tree = dict[str, Any]

CRDS: Final = "customresourcedefinitions.apiextensions.k8s.io"
CONTAINERS: Final = ("namespaces", CRDS)
"""Deleting one of these deletes all objects in it."""
DUPLICATE_GROUP: Final = "events.k8s.io"
_BUILT_IN_GROUPS: Final = frozenset(each.group for each in BUILTIN)


class ServedResource(NamedTuple):
    group: str
    version: str
    plural: str

    @property
    def resource(self) -> str:
        """Kubectl's name, such as ``pods`` or ``deployments.apps``."""
        return self.plural if self.group in ("", DUPLICATE_GROUP) else f"{self.plural}.{self.group}"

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
    def version(self) -> str:
        return str(self.metadata.get("resourceVersion", ""))

    @property
    def labels(self) -> dict[str, str]:
        return self.metadata.get("labels") or {}

    @property
    def managers(self) -> set[str]:
        return {each.get("manager", "") for each in self.metadata.get("managedFields") or ()}

    @property
    def is_terminating(self) -> bool:
        return "deletionTimestamp" in self.metadata

    @property
    def is_custom(self) -> bool:
        return self.endpoint.group not in _BUILT_IN_GROUPS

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
        name = self.name or f"{self.metadata.get('generateName')}*"
        return f"{self.resource}/{name}" + (f" in {self.namespace}" if self.namespace else "")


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
