# ruff: noqa: ARG002  # hooks share signatures, whether or not they read every argument
"""The Namespace strategy. A deleted namespace stays Terminating while it is emptied, and is removed once it
has no finalizers.

Source of the semantics: pkg/registry/core/namespace (strategy.go, storage/storage.go); the namespaces' design
document.
"""

from typing import ClassVar, Final

from msgspec.structs import replace

from kube.api.defaults.core_v1 import NAMESPACE_NAME_LABEL
from kube.api.types.core_v1 import Namespace, NamespaceStatus
from kube.apimachinery import errors
from kube.apimachinery.meta.v1 import DeleteOptions
from kube.apimachinery.time import time_from_unix_seconds
from kube.apiserver.registry.context import RequestContext
from kube.apiserver.registry.deleter import ObjectDeleter
from kube.apiserver.registry.store import RegistryStore
from kube.apiserver.registry.strategy import RegistryStrategy, StatusStrategy

FINALIZER: Final = "kubernetes"
ACTIVE: Final = NamespaceStatus(phase="Active")
TERMINATING: Final = "Terminating"


class NamespaceStrategy(RegistryStrategy):
    def prepare_for_create(self, ctx: RequestContext, obj: Namespace) -> Namespace:
        spec = obj.spec
        if FINALIZER not in spec.finalizers:
            spec = replace(spec, finalizers=(*spec.finalizers, FINALIZER))
        return replace(obj, spec=spec, status=ACTIVE)

    def prepare_for_update(self, ctx: RequestContext, new: Namespace, old: Namespace) -> Namespace:
        finalizers = old.spec.finalizers
        return replace(new, spec=replace(new.spec, finalizers=finalizers), status=old.status)

    def canonicalize(self, obj: Namespace) -> Namespace:
        meta = obj.metadata
        return replace(obj, metadata=replace(meta, labels={**meta.labels, NAMESPACE_NAME_LABEL: meta.name}))

    def must_keep_even_without_finalizers(self, obj: Namespace) -> bool:
        """A namespace is only removed once it has been marked for deletion and ``spec.finalizers`` is
        empty.
        """
        return obj.metadata.deletion_timestamp is None or bool(obj.spec.finalizers)

    def mark_as_deleting(self, obj: Namespace, now: float) -> Namespace:
        meta = obj.metadata
        meta = replace(meta, deletion_timestamp=meta.deletion_timestamp or time_from_unix_seconds(now))
        return replace(obj, metadata=meta, status=replace(obj.status, phase=TERMINATING))


class NamespaceFinalizeStrategy(StatusStrategy):
    """The strategy for the ``namespaces/finalize`` subresource, which updates ``spec.finalizers``."""

    subresource: ClassVar[str] = "finalize"

    def prepare_for_update(self, ctx: RequestContext, new: Namespace, old: Namespace) -> Namespace:
        return replace(new, status=old.status)


class TwoPhaseDeletionStore(RegistryStore):
    """The registry store for namespaces and CRDs. Deleting one always waits until a controller has removed
    its contents.
    """

    async def create_deleter(self, ctx: RequestContext, options: DeleteOptions) -> ObjectDeleter:
        """Checks the UID precondition itself, before the base class does, to match upstream's special error
        message for namespaces and CRDs.
        """
        wanted = options.preconditions
        if wanted is not None and wanted.uid is not None:
            uid = (await self.get(ctx)).object.metadata.uid
            if wanted.uid != uid:
                why = f"Precondition failed: UID in precondition: {wanted.uid}, UID in object meta: {uid}"
                raise errors.conflict(ctx.resource.group_resource, ctx.name, why)
        return await super().create_deleter(ctx, options)
