"""Finds the owner to reconcile when a dependent changes."""

from collections.abc import Callable, Iterable

from kube.api.helpers.pods import is_pod_ready, pod_ready_since
from kube.api.types.core_v1 import Pod
from kube.apimachinery.labels import Selector, SelectorError
from kube.apimachinery.meta.accessor import controller_of
from kube.client.cache.by_selector import find_objects_that_select
from kube.client.cache.lister import Lister
from kube.client.keys import HasMetadata, meta_namespace_key
from kube.controllers.framework.ownership import resolve_controller_ref


def changes_replica_state(old: Pod, new: Pod) -> bool:
    """Returns whether an update changes a pod's labels, owners, deletion, phase or readiness."""
    before, after = old.metadata, new.metadata
    return (
        old.status.phase != new.status.phase
        or before.deletion_timestamp != after.deletion_timestamp
        or before.labels != after.labels
        or before.owner_references != after.owner_references
        or is_pod_ready(old) != is_pod_ready(new)
        or pod_ready_since(old) != pod_ready_since(new)
    )


class OwnerKeyMapper[T: HasMetadata]:
    """Maps a change of a dependent, such as a pod, to the work queue key of its owner. An orphan maps to the
    keys of all owners that could adopt it. Use an instance as ``Watch.keys``.

    Modelled on addPod, updatePod and deletePod in pkg/controller/replicaset/replica_set.go.
    """

    def __init__(
        self, kind: str, group: str, lister: Lister[T], selector: Callable[[T], Selector] | None
    ) -> None:
        """``selector`` returns an owner's label selector. Pass None if the owners never adopt orphans.

        With a ``selector``, ``lister`` must have the ``SELECTOR_INDEX``.
        """
        self._kind = kind
        self._group = group
        self._lister = lister
        self._selector = selector

    def __call__(self, old: HasMetadata | None, new: HasMetadata | None) -> Iterable[str]:
        if new is None:
            assert old is not None
            return self._owner_key(old)
        if old is not None:
            return self._owner_keys_for_update(old, new)
        return (
            self._owner_key(new) if controller_of(new.metadata) is not None else self._find_adopter_keys(new)
        )

    def _owner_key(self, obj: HasMetadata) -> tuple[str, ...]:
        owner = resolve_controller_ref(obj, self._kind, self._group, self._lister)
        return () if owner is None else (meta_namespace_key(owner),)

    def _owner_keys_for_update(self, old: HasMetadata, new: HasMetadata) -> tuple[str, ...]:
        if old.metadata.owner_references is new.metadata.owner_references and controller_of(new.metadata):
            return self._owner_key(new)
        relabelled = old.metadata.labels != new.metadata.labels
        before, after = controller_of(old.metadata), controller_of(new.metadata)
        keys = self._owner_key(old) if before is not None and before != after else ()
        if after is not None:
            return (*keys, *self._owner_key(new))
        if relabelled or before != after:
            return (*keys, *self._find_adopter_keys(new))
        return keys

    def _find_adopter_keys(self, obj: HasMetadata) -> tuple[str, ...]:
        """Returns the keys of all owners whose selector matches the orphan, unless the orphan is being deleted."""
        if self._selector is None or obj.metadata.deletion_timestamp is not None:
            return ()
        keys = []
        for owner in find_objects_that_select(self._lister, obj):
            try:
                selector = self._selector(owner)
            except SelectorError:
                continue  # an invalid selector is reported when the owner is reconciled
            if not selector.empty and selector.matches(obj.metadata.labels):
                keys.append(meta_namespace_key(owner))
        return tuple(keys)
