"""Keeps a resource table in sync with the cluster's CRDs."""

from kube.api.resources import ResourceTable
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
lazy from kube.api.apiextensions import served_resources
lazy from kube.api.apiextensions.served_resources import ServedCustomResource


class CustomResourceTracker:
    """Tracks the custom resources in one resource table, based on the changes from a CRD informer."""

    def __init__(self, table: ResourceTable) -> None:
        self._table = table
        self._resources_by_crd: dict[str, tuple[ServedCustomResource, ...]] = {}

    def served_resources(self) -> tuple[ServedCustomResource, ...]:
        """Returns one resource for each served kind."""
        return tuple(resources[0] for resources in self._resources_by_crd.values())

    def apply_crd_change(
        self, old: CustomResourceDefinition | None, new: CustomResourceDefinition | None
    ) -> tuple[ServedCustomResource | None, ServedCustomResource | None]:
        """Updates the resource table after a CRD change.

        Returns (removed resource, added resource). Either may be None.
        """
        crd = new or old
        assert crd is not None
        name = crd.metadata.name
        before = self._resources_by_crd.pop(name, ())
        for resource in before:
            self._table.remove(*resource.gvr)
        after: tuple[ServedCustomResource, ...] = ()
        if new is not None and served_resources.is_crd_served(new):
            after = tuple(
                resource
                for resource in served_resources.iter_served_custom_resources(new)
                if self._table.get(*resource.gvr) is None
            )
            for resource in after:
                self._table.add(resource)
        if after:
            self._resources_by_crd[name] = after
        # Report only the first API version of the CRD.
        gone, come = (next(iter(resources), None) for resources in (before, after))
        if gone is not None and come is not None and gone.gvk == come.gvk:
            return None, None
        return gone, come
