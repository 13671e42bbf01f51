"""Converts managed fields between an object and its ``scale`` subresource.

The only field that an object and its Scale have in common is replicas. Source of the semantics, including
entries without a timestamp: k8s.io/apimachinery/pkg/util/managedfields (scalehandler.go).
"""

from collections.abc import Mapping
from typing import Final

from kube.apimachinery.managedfields.fieldsets import Path
from kube.apimachinery.managedfields.manager import Entries, ManagedFieldsState
from kube.apimachinery.managedfields.updater import OwnedFields

API_VERSION: Final = "autoscaling/v1"
REPLICAS: Final[Path] = ("f:spec", "f:replicas")

Paths = Mapping[str, Path]
"""Maps each API version that has a scale subresource to the path of its replicas field."""


def managed_fields_for_scale(entries: Entries, paths: Paths) -> Entries:
    """Returns the managedFields for the object's Scale. Raises ManagedFieldsError."""
    state, found = ManagedFieldsState(entries), ManagedFieldsState()
    for manager, owned in state.owners.items():
        if paths.get(owned.api_version) in owned.fields:
            found.owners[manager] = OwnedFields(frozenset((REPLICAS,)), API_VERSION, owned.is_applied)
            found.times[manager] = state.times[manager]
    return found.to_entries()


def managed_fields_after_scale_write(
    entries: Entries, scale: Entries, api_version: str, paths: Paths
) -> Entries:
    """Returns the object's managedFields after its Scale was written in ``api_version``. Raises
    ManagedFieldsError.

    A field manager that no longer owns the Scale's replicas also stops owning the object's replicas.
    """
    state, scaled, found = ManagedFieldsState(entries), ManagedFieldsState(scale).owners, ManagedFieldsState()
    for manager, owned in state.owners.items():
        path, kept = paths.get(owned.api_version), owned
        if path in owned.fields and scaled.pop(manager, None) is None:
            kept = owned._replace(fields=owned.fields - {path})
        if kept.fields:
            found.owners[manager] = kept
            found.times[manager] = state.times[manager]
    path = paths.get(api_version)
    for manager, owned in scaled.items():
        if REPLICAS in owned.fields and path is not None:
            found.owners[manager] = OwnedFields(frozenset((path,)), api_version, owned.is_applied)
            found.times[manager] = state.times.get(manager)
    return found.to_entries()
