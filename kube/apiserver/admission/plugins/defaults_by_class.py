"""DefaultStorageClass and DefaultIngressClass: assign the default class to new PVCs and Ingresses.

Source of the semantics: plugin/pkg/admission/storage/storageclass/setdefault and
plugin/pkg/admission/network/defaultingressclass.
"""

from typing import Any

from msgspec.structs import replace

from kube.api.helpers.default_class import (
    DEFAULT_INGRESS_CLASS,
    DEFAULT_STORAGE_CLASS,
    INGRESS_CLASS_ANNOTATION,
    find_default_class_name,
)
from kube.api.helpers.volumes import STORAGE_CLASS
from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.plugins.lookup import CREATE, CachedObjectReader, Name, Stores


class _DefaultClassPlugin:
    """Sets the default StorageClass or IngressClass on an object that specifies no class."""

    operations = CREATE
    classes: Name
    attribute: str
    """The spec field that names the class."""
    annotation: str
    """The legacy annotation that names the class."""
    marks: tuple[str, ...]
    """The annotations that make a class the default."""

    def __init__(self, stores: Stores) -> None:
        self._classes = CachedObjectReader(stores[self.classes])

    async def admit(self, ctx: AdmissionContext) -> Any:
        obj = ctx.object
        if getattr(obj.spec, self.attribute) is not None or self.annotation in obj.metadata.annotations:
            return obj
        name = find_default_class_name((each.metadata for each in await self._classes.list()), self.marks)
        return replace(obj, spec=replace(obj.spec, **{self.attribute: name})) if name else obj


class DefaultStorageClass(_DefaultClassPlugin):
    name = "DefaultStorageClass"
    resources = frozenset((("", "persistentvolumeclaims"),))
    classes = ("storage.k8s.io", "storageclasses")
    attribute, annotation, marks = "storage_class_name", STORAGE_CLASS, DEFAULT_STORAGE_CLASS


class DefaultIngressClass(_DefaultClassPlugin):
    name = "DefaultIngressClass"
    resources = frozenset((("networking.k8s.io", "ingresses"),))
    classes = ("networking.k8s.io", "ingressclasses")
    attribute, annotation, marks = "ingress_class_name", INGRESS_CLASS_ANNOTATION, DEFAULT_INGRESS_CLASS
