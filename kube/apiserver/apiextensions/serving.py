"""Serves custom resources by adding them to the resource table.

When a CRD's spec or names change, its resources are reinstalled. Their watches are closed, and clients
reconnect.
"""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kube.api.apiextensions.conditions import ESTABLISHED, get_conversion_webhook_ca_bundle, is_condition_true
from kube.api.apiextensions.served_resources import (
    ServedCustomResource,
    is_crd_served,
    iter_served_custom_resources,
    storage_resource,
)
from kube.api.resources import Resource
from kube.api.types.apiextensions_v1 import CustomResourceDefinition
from kube.api.validation_base.ca_bundle import ca_bundle_error
from kube.apiserver.apiextensions.conversion import (
    CustomObjectConverter,
    VersionConvertingStorage,
    convert_without_webhook,
)
from kube.apiserver.apiextensions.scale import CustomScaleRest
from kube.apiserver.apiextensions.strategy import CustomResourceStrategy, CustomStatusStrategy
from kube.apiserver.registry.rest import Registry, ResourceHandlers
from kube.apiserver.registry.selection import FieldGetter
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.storage.interface import Storage
from kube.base.concurrency.tasks import TaskOwner


class CustomStorageFactory(Protocol):
    """Creates and removes the storage for a resource."""

    def storage(self, resource: Resource, fields: Mapping[str, FieldGetter]) -> Storage: ...

    def remove(self, resource: Resource) -> None: ...


class _ServedCrd(Struct, frozen=True):
    definition: CustomResourceDefinition
    rows: tuple[ServedCustomResource, ...]
    strategies: tuple[CustomResourceStrategy, ...]
    """One strategy per served version."""
    store: RegistryStore
    """The store of all objects, in the storage version."""

    def is_current(self, crd: CustomResourceDefinition) -> bool:
        """Returns whether the served resources still match the CRD."""
        mine = self.definition
        return (mine.metadata.uid, mine.spec, mine.status.accepted_names) == (
            crd.metadata.uid,
            crd.spec,
            crd.status.accepted_names,
        )


class CrdInstaller:
    """Starts and stops serving the custom resources of CRDs. ``converters`` is a function that builds a CRD's
    webhook converter. Background conversions run in ``tasks``.
    """

    def __init__(
        self,
        registry: Registry,
        storages: CustomStorageFactory,
        converters: Callable[[CustomResourceDefinition], CustomObjectConverter],
        tasks: TaskOwner,
    ) -> None:
        self._registry = registry
        self._storages = storages
        self._converters = converters
        self._tasks = tasks
        self._served: dict[str, _ServedCrd] = {}

    def get_store(self, name: str) -> RegistryStore | None:
        """Returns the registry store of a CRD's objects, or None if they are not served."""
        served = self._served.get(name)
        return None if served is None else served.store

    def install_or_update(self, crd: CustomResourceDefinition) -> None:
        """Starts serving a new or changed CRD if its names have been accepted."""
        name = crd.metadata.name
        served = self._served.get(name)
        if served is None or not served.is_current(crd):
            self.remove(name)
            if not is_crd_served(crd):
                return
            served = self._served[name] = self._install_resources(crd)
        if crd.metadata.deletion_timestamp is not None:
            self._mark_terminating(served)

    def _mark_terminating(self, served: _ServedCrd) -> None:
        """Rejects the creation of new objects while the CRD is terminating."""
        for strategy, resource in zip(served.strategies, served.rows, strict=False):
            if not strategy.is_terminating:
                strategy.is_terminating = True
                self._registry.table.add(replace(resource, is_terminating=True))

    def remove(self, name: str) -> None:
        served = self._served.pop(name, None)
        if served is None:
            return
        for resource in served.rows:
            self._registry.table.remove(*resource.gvr)
            self._registry.uninstall_resource(resource)
        self._storages.remove(served.store.resource)

    def _install_resources(self, crd: CustomResourceDefinition) -> _ServedCrd:
        stored = storage_resource(crd)
        inner = self._storages.storage(stored, {})
        by_webhook = stored.own_objects.is_converted_by_webhook
        convert = self._converters(crd) if by_webhook else convert_without_webhook
        table = self._registry.table
        # A CRD must not replace a built-in resource, so skip resources that are already served.
        resources = tuple(
            resource for resource in iter_served_custom_resources(crd) if table.get(*resource.gvr) is None
        )
        strategies = []
        # With an invalid CA bundle for the conversion webhook, every request fails and no strategies are
        # built.
        if not is_condition_true(crd, ESTABLISHED) and ca_bundle_error(get_conversion_webhook_ca_bundle(crd)):
            resources = tuple(replace(resource, is_announced=False) for resource in resources)
            for resource in resources:
                self._registry.install(ResourceHandlers(resource=resource, rest=None))
                table.add(resource)
            return _ServedCrd(crd, resources, (), RegistryStore(CustomResourceStrategy(stored), inner))
        for resource in resources:
            storage = VersionConvertingStorage(
                inner, resource.own_objects, stored.own_objects, convert, self._tasks
            )
            strategy = CustomResourceStrategy(resource)
            strategies.append(strategy)
            self._registry.install(_build_rest_handlers(crd, strategy, storage))
            table.add(resource)
        return _ServedCrd(
            crd, resources, tuple(strategies), RegistryStore(CustomResourceStrategy(stored), inner)
        )


def _build_rest_handlers(
    crd: CustomResourceDefinition, strategy: CustomResourceStrategy, storage: Storage
) -> ResourceHandlers:
    """Builds the REST handlers for one CRD version."""
    store = RegistryStore(strategy, storage)
    subresources: dict[str, Any] = {}
    if strategy.resource.subresource("status") is not None:
        subresources["status"] = RegistryStore(CustomStatusStrategy(strategy), storage)
    if strategy.resource.subresource("scale") is not None:
        subresources["scale"] = CustomScaleRest(store, crd)
    return ResourceHandlers(resource=strategy.resource, rest=store, subresources=subresources)
