"""All checks together."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from kube.api.types.core_v1 import Namespace
from kube.client.keys import meta_namespace_key
from tests.simulation.cluster.checkers.settled import access, pods, services, storage, workloads
from tests.simulation.cluster.checkers.settled.view import Check, View


def unsettled(objects: Iterable[Any], now: float) -> Iterator[str]:
    """A line for everything that is not yet as the users asked for."""
    view = View(objects, now)
    for check in CHECKS:
        yield from check(view)


def leftovers(view: View) -> Iterator[str]:
    """Objects whose owner or namespace is gone, and objects that are still being deleted."""
    namespaces = {namespace.metadata.name for namespace in view.of(Namespace)}
    for each in view.uids.values():
        metadata = each.metadata
        if metadata.deletion_timestamp is not None:
            yield f"{each.kind} {meta_namespace_key(each)} is being deleted"
        elif metadata.namespace and metadata.namespace not in namespaces:
            yield f"{each.kind} {meta_namespace_key(each)} is in no namespace"
        elif metadata.owner_references and not any(
            reference.uid in view.uids for reference in metadata.owner_references
        ):
            yield f"{each.kind} {meta_namespace_key(each)} has lost its owners"


# Pods come before their owners, which have no pods on nodes without room.
CHECKS: Final[tuple[Check, ...]] = (
    *pods.CHECKS,
    *workloads.CHECKS,
    *services.CHECKS,
    *storage.CHECKS,
    *access.CHECKS,
    leftovers,
)
