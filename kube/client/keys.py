"""The keys of objects in caches and work queues.

As in client-go's ``cache.MetaNamespaceKeyFunc``, a key is ``NAMESPACE/NAME``, or ``NAME`` for a
cluster-scoped object.
"""

from typing import Protocol

from kube.apimachinery.meta.v1 import ObjectMeta

Key = str


class HasMetadata(Protocol):
    """Any API object, whether built-in or a custom resource."""

    @property
    def metadata(self) -> ObjectMeta:
        """The object's metadata."""


def object_key(namespace: str, name: str) -> Key:
    return f"{namespace}/{name}" if namespace else name


def meta_namespace_key(obj: HasMetadata) -> Key:
    metadata = obj.metadata
    return f"{metadata.namespace}/{metadata.name}" if metadata.namespace else metadata.name
