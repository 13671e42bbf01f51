"""What one test has done to the cluster, and which objects are therefore its own. Does no I/O."""

from dataclasses import dataclass, field
from typing import Final

from kube.apimachinery.patch.merge import create_merge_patch
from kube.existing.hazards import is_claim_of
from kube.existing.inventory import Inventory, Item
from kube.existing.upstream import Tree

CRDS: Final = "customresourcedefinitions.apiextensions.k8s.io"
_SERVER_FIELDS: Final = ("resourceVersion", "generation", "managedFields")


@dataclass
class Change:
    original: Item
    undo: Tree = field(default_factory=dict)
    """A merge patch that restores only the fields that the test has changed."""
    written: Tree = field(default_factory=dict)
    """The test's last values of those fields."""

    def build_patch(self, current: Tree) -> tuple[Tree, list[str]]:
        """Returns ``undo`` without the status, and without the fields that others have changed since, which it lists."""
        kept: list[str] = []

        def restrict(undo: Tree, written: Tree, now: Tree, path: str) -> Tree:
            patch: Tree = {}
            for key, old in undo.items():
                wrote, found = written.get(key), now.get(key)
                if isinstance(wrote, dict) and isinstance(found, dict) and (old or found != wrote):
                    patch[key] = restrict(old or dict.fromkeys(wrote), wrote, found, f"{path}{key}.")
                elif found == wrote:
                    patch[key] = old
                elif isinstance(found, list):
                    added = [each for each in wrote or () if each not in (old or ())]
                    removed = [each for each in old or () if each not in (*(wrote or ()), *found)]
                    patch[key] = [each for each in found if each not in added] + removed
                elif found != old:
                    kept.append(f"{path}{key}")
            return patch

        fields = {key: value for key, value in self.undo.items() if key != "status"}
        return restrict(fields, self.written, _select_fields(current, of_status=False), ""), kept


@dataclass
class Journal:
    before: Inventory
    created: dict[str, Item] = field(default_factory=dict)
    """The objects that the test's clients have created, by UID."""
    changes: dict[str, Change] = field(default_factory=dict)
    finalizers: set[str] = field(default_factory=set)
    """The finalizers that the test's clients have added."""
    own: dict[str, Item] = field(default_factory=dict)
    """``created``, and what the cluster is known to have created for those objects. Some may be gone."""

    def record_creation(self, item: Item) -> None:
        self.created[item.uid] = self.own[item.uid] = item

    def record_change(self, old: Item, new: Item, *, of_status: bool) -> None:
        before, after = _select_fields(old.tree, of_status), _select_fields(new.tree, of_status)
        change = self.changes.setdefault(old.uid, Change(old))
        change.undo = _combine_patches(create_merge_patch(after, before), change.undo)
        change.written = _combine_patches(change.written, create_merge_patch(before, after))

    def select_own(self, now: Inventory) -> list[Item]:
        """Returns the test's objects that still exist. Without evidence, an object is someone else's."""
        unknown = [
            each
            for each in now.items.values()
            if each.uid not in self.own and not self.before.may_contain(each)
        ]
        while derived := [each for each in unknown if self._is_derived(each, now)]:
            self.own |= {each.uid: each for each in derived}
            unknown = [each for each in unknown if each.uid not in self.own]
        return [each for each in now.items.values() if each.uid in self.own]

    def _is_derived(self, item: Item, now: Inventory) -> bool:
        if item.owners and item.owners <= self.own.keys():
            return True
        if item.resource == "persistentvolumes":
            is_provisioned = "pv.kubernetes.io/provisioned-by" in (item.metadata.get("annotations") or {})
            return is_provisioned and item.spec.get("claimRef", {}).get("uid") in self.own
        if item.resource == "events" and item.tree.get("involvedObject", {}).get("uid") in self.own:
            return True
        return any(_belongs_to(item, parent, now) for parent in self.own.values())


def _belongs_to(item: Item, parent: Item, now: Inventory) -> bool:
    """Covers the ties that are not owner references."""
    if parent.resource == "namespaces":
        # Someone else may have created another namespace of that name since.
        return item.namespace == parent.name and parent.uid in now.items
    if parent.resource == CRDS:
        return item.resource == parent.name and parent.uid in now.items
    if item.namespace != parent.namespace:
        return False
    match item.resource, parent.resource:
        case "endpoints", "services":
            return item.name == parent.name
        case "persistentvolumeclaims", "statefulsets.apps":
            return is_claim_of(parent, item)
        case "pods", "deployments.apps" | "cronjobs.batch":  # its ReplicaSet or Job is gone already
            is_garbage = "deletionTimestamp" in item.metadata and item.owners.isdisjoint(now.items)
            return is_garbage and bool(item.owners) and item.name.startswith(f"{parent.name}-")
        case "events", _ if parent.endpoint.group in ("apps", "batch"):  # about a pod that is gone already
            about = item.tree.get("involvedObject", {})
            return about.get("uid") not in now.items and about.get("name", "").startswith(f"{parent.name}-")
    return False


def _select_fields(tree: Tree, of_status: bool) -> Tree:
    if of_status:
        return {"status": tree.get("status", {})}
    # With empty maps in place of missing ones, a patch removes single keys, and keeps those that others have added.
    metadata = {"labels": {}, "annotations": {}} | tree["metadata"]
    fields = {"data": {}} | tree if tree.get("kind") in ("ConfigMap", "Secret") else dict(tree)
    fields["metadata"] = {key: value for key, value in metadata.items() if key not in _SERVER_FIELDS}
    fields.pop("status", None)
    return fields


def _combine_patches(first: Tree, second: Tree) -> Tree:
    combined = first | second
    for key in first.keys() & second.keys():
        if isinstance(first[key], dict) and isinstance(second[key], dict):
            combined[key] = _combine_patches(first[key], second[key])
    return combined
