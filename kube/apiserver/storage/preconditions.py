"""Preconditions of updates and deletions (k8s.io/apiserver/pkg/storage, ``Preconditions.Check``)."""

from kube.apimachinery.meta.v1 import Preconditions
from kube.apiserver.storage.errors import PreconditionError
from kube.apiserver.storage.interface import StoredObjectVersion


def check_preconditions(
    key: bytes, preconditions: Preconditions | None, entry: StoredObjectVersion | None
) -> None:
    """Raises PreconditionError if the entry's uid or resourceVersion does not match the preconditions."""
    if preconditions is not None and (complaint := find_failed_precondition(preconditions, entry)):
        raise PreconditionError(key, complaint)


def find_failed_precondition(preconditions: Preconditions, entry: StoredObjectVersion | None) -> str:
    """Returns a message if the UID or resourceVersion precondition fails, and "" otherwise. If ``entry`` is
    None, both values count as empty.
    """
    meta = None if entry is None else entry.object.metadata
    uid = "" if meta is None else meta.uid
    if preconditions.uid is not None and preconditions.uid != uid:
        return f"Precondition failed: UID in precondition: {preconditions.uid}, UID in object meta: {uid}"
    version = "" if meta is None else meta.resource_version
    if preconditions.resource_version is not None and preconditions.resource_version != version:
        return (
            f"Precondition failed: ResourceVersion in precondition: {preconditions.resource_version}, "
            f"ResourceVersion in object meta: {version}"
        )
    return ""
