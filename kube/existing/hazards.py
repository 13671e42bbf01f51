"""Finds the writes to someone else's object that can't be undone, mostly because Kubernetes' controllers would
respond by deleting it or using it up.
"""

import re
from typing import Final

from kube.existing.objects import Inventory, Item, Tree

_AUTOSCALERS: Final = "horizontalpodautoscalers.autoscaling"
_SIGNING_REQUESTS: Final = "certificatesigningrequests.certificates.k8s.io"
_BOUND: Final = "pv.kubernetes.io/bind-completed"
_ADOPTS: Final = frozendict(
    {
        "daemonsets.apps": "pods",
        "deployments.apps": "replicasets.apps",
        "jobs.batch": "pods",
        "replicasets.apps": "pods",
        "replicationcontrollers": "pods",
        "statefulsets.apps": "pods",
    }
)
_FIXED_SPECS: Final = {
    *_ADOPTS,
    "cronjobs.batch",
    "customresourcedefinitions.apiextensions.k8s.io",
    _AUTOSCALERS,
    "persistentvolumeclaims",
    "persistentvolumes",
    "pods",
}
"""After a change of these specs, putting the old one back does not bring back the pods or the data."""
_CLAIMS_VOLUMES: Final = ("persistentvolumeclaims", "statefulsets.apps")

STREAMS: Final = ("attach", "exec", "portforward", "proxy")
"""The subresources that lead to a program, and store nothing."""
_REVERSIBLE_SUBRESOURCES: Final = ("", "scale", "status")
_SUBRESOURCE_ACTIONS: Final = frozendict(
    {
        "approval": "it approves or denies",
        "binding": "it binds",
        "ephemeralcontainers": "it adds a container to",
        "eviction": "it deletes",
        "finalize": "it finalizes",
        "resize": "it resizes",
    }
)


def find_hazard_of_subresource(subresource: str, old: Item) -> str:
    """An unknown subresource, such as an extension's, may do anything."""
    if subresource in _REVERSIBLE_SUBRESOURCES or (old.resource, subresource) == ("serviceaccounts", "token"):
        return ""
    action = _SUBRESOURCE_ACTIONS.get(subresource, f"it writes to the subresource {subresource} of")
    return f"{action} {old}"


def find_hazard_of_change(old: Item, new: Item) -> str:
    """``new`` is the result of a dry run."""
    if old.is_terminating and set(old.finalizers) - set(new.finalizers):
        return f"it removes a finalizer from the terminating {old}"
    if old.resource == _SIGNING_REQUESTS and new.tree.get("status") != old.tree.get("status"):
        return f"it signs or fails {old}"
    if new.owners - old.owners:
        return f"it gives {old} an owner"
    if old.resource in _FIXED_SPECS and new.spec != old.spec:
        return f"it changes the spec of {old}"
    if old.resource in _ADOPTS.values() and new.labels != old.labels:
        return f"it changes the labels, and so possibly the owner, of {old}"
    if old.resource == "pods" and new.tree.get("status", {}).get("phase") != old.tree["status"].get("phase"):
        return f"it changes the phase of {old}"
    if new.tree.get("immutable") is True and not old.tree.get("immutable"):
        return f"it freezes {old}"
    if old.resource == "nodes":
        added = (each for each in new.spec.get("taints", ()) if each not in old.spec.get("taints", ()))
        if any(each["effect"] == "NoExecute" for each in added):
            return f"it evicts the pods of {old}"
    return ""


def list_unattached_objects(resource: str, namespace: str, before: Inventory) -> list[Item]:
    """Returns the older objects that an object of this resource could take over."""
    neighbours = [each for each in before.items.values() if each.namespace == namespace]
    found = [each for each in neighbours if each.resource == _ADOPTS.get(resource) and not each.owners]
    if resource in _CLAIMS_VOLUMES:
        volumes = before.select("persistentvolumes")
        found += [each for each in volumes if not each.spec.get("claimRef", {}).get("uid")]
    if resource == "statefulsets.apps":
        found += [each for each in neighbours if each.resource == "persistentvolumeclaims"]
    if resource == "persistentvolumes":
        claims = before.select("persistentvolumeclaims")
        found += [each for each in claims if _BOUND not in (each.metadata.get("annotations") or {})]
    if resource == _AUTOSCALERS:
        found += [each for each in neighbours if each.resource in _ADOPTS]
    if resource == "services":
        services = {each.name for each in neighbours if each.resource == "services"}
        found += [each for each in neighbours if each.resource == "endpoints" and each.name not in services]
    return found


def would_take_over(new: Item, old: Item) -> bool:
    """``old`` comes from ``list_unattached_objects``. In doubt, the answer is yes."""
    if new.resource == _AUTOSCALERS:
        return bool(new.spec["scaleTargetRef"]["name"] == old.name)
    match old.resource:
        case "endpoints":
            return old.name == new.name
        case "persistentvolumeclaims":
            return new.resource == "persistentvolumes" or is_claim_of(new, old)
        case "persistentvolumes" if new.resource == "persistentvolumeclaims":
            return _may_bind(new.spec, old, "")
        case "persistentvolumes":
            templates = new.spec.get("volumeClaimTemplates", ())
            return any(_may_bind(each["spec"], old, None) for each in templates)
    selector = new.spec.get("selector") or {}
    wanted = selector if new.resource == "replicationcontrollers" else selector.get("matchLabels", {})
    return bool(wanted.items() <= old.labels.items())


def _may_bind(claim: Tree, volume: Item, default_class: str | None) -> bool:
    if name := claim.get("volumeName"):
        return bool(name == volume.name)
    return claim.get("storageClassName", default_class) in (None, volume.spec.get("storageClassName", ""))


def is_claim_of(stateful_set: Item, claim: Item) -> bool:
    """Only its name ties a PVC to its StatefulSet."""
    return claim.namespace == stateful_set.namespace and any(
        re.fullmatch(re.escape(f"{each['metadata']['name']}-{stateful_set.name}-") + r"\d+", claim.name)
        for each in stateful_set.spec.get("volumeClaimTemplates", ())
    )
