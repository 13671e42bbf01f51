"""Finds a cluster's default StorageClass or IngressClass by its annotation."""

from collections.abc import Iterable, Sequence
from typing import Final

from kube.apimachinery.meta.v1 import ObjectMeta

DEFAULT_STORAGE_CLASS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)
DEFAULT_INGRESS_CLASS: Final = ("ingressclass.kubernetes.io/is-default-class",)
INGRESS_CLASS_ANNOTATION: Final = "kubernetes.io/ingress.class"
"""The legacy annotation for the class of an Ingress without ``ingressClassName``."""


def is_default_class(metadata: ObjectMeta, annotations: Sequence[str]) -> bool:
    return any(metadata.annotations.get(name) == "true" for name in annotations)


def find_default_class_name(classes: Iterable[ObjectMeta], annotations: Sequence[str]) -> str:
    """Returns the name of the newest default class, or an empty string. Ties are broken by name."""
    defaults = sorted(
        (each for each in classes if is_default_class(each, annotations)), key=lambda each: each.name
    )
    newest = max(defaults, key=lambda each: each.creation_timestamp or "", default=None)
    return "" if newest is None else newest.name
