"""Sets an object's controller owner reference, like controller-runtime's ``SetControllerReference``. Does no I/O."""

from collections.abc import Mapping
from typing import Any

from kube.api.resources import Resource
from kube.apimachinery.errors import bad_request


def with_controller_reference(
    tree: Mapping[str, Any], resource: Resource, owner: Any, namespace: str | None
) -> Mapping[str, Any]:
    """Returns a copy of the object with a controller reference to ``owner``. The namespace defaults to the
    owner's.

    Raises ApiError (400) if the owner is namespaced and the object is not in that namespace, since the
    garbage collector does not support such references.
    """
    meta = getattr(owner, "metadata", None)
    if meta is None or not meta.uid:
        raise TypeError("owner needs a uid: pass the object that the server has returned")
    metadata = dict(tree.get("metadata") or {})
    if meta.namespace:
        if resource.namespaced:
            metadata["namespace"] = metadata.get("namespace") or namespace or meta.namespace
        if not resource.namespaced or metadata["namespace"] != meta.namespace:
            raise bad_request(
                f"{owner!r} can't own a {resource.kind} outside of its namespace: "
                "leave out owner, and delete the object in a finalizer"
            )
    reference = {"apiVersion": owner.api_version, "kind": owner.kind, "name": meta.name, "uid": meta.uid}
    others = [each for each in metadata.get("ownerReferences") or () if each.get("uid") != meta.uid]
    metadata["ownerReferences"] = [*others, {**reference, "controller": True, "blockOwnerDeletion": True}]
    return {**tree, "metadata": metadata}
