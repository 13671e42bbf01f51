"""A custom resource class for the tests."""

from typing import Annotated

from msgspec import Meta

from kube import CustomResource, Model, PrinterColumn, ScaleSubresource, cel_rule, list_type
from kube.apimachinery.meta.v1 import Condition, ObjectMeta


class Route(Model):
    path: str
    port: int = 80


class SiteSpec(Model, rules=[cel_rule("self.replicas >= self.minReplicas", "too few replicas")]):
    image: str
    """The container image."""
    replicas: Annotated[int, Meta(ge=0, le=20)] = 1
    min_replicas: int = 0
    host: str | None = None
    routes: Annotated[tuple[Route, ...], list_type("map", "path")] = ()
    mirrors: tuple[Route, ...] = ()


class SiteStatus(Model):
    replicas: int = 0
    conditions: tuple[Condition, ...] = ()


class Site(
    CustomResource,
    group="example.com",
    short_names=["st"],
    columns=[PrinterColumn("Replicas", ".spec.replicas")],
    scale=ScaleSubresource(),
):
    """A site that is served by a Deployment."""

    spec: SiteSpec
    status: SiteStatus = SiteStatus()


def site(name: str = "shop", **spec) -> Site:
    return Site(metadata=ObjectMeta(name=name), spec=SiteSpec(**{"image": "nginx", **spec}))


OPEN_CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: sites, kind: Site}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
"""A CRD that accepts anything, so that objects may have more than the class, or not fit it."""


def stored(name: str = "shop", **spec) -> dict:
    return {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": name}, "spec": spec}
