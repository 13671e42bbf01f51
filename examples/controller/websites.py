"""Each Website owns a Deployment, and has an entry in kube-public, which a finalizer removes."""

import os
from typing import Annotated

from msgspec import Meta

from kube import Client, Controller, CustomResource, Model
from kube.api.types.apps_v1 import Deployment, DeploymentSpec
from kube.api.types.core_v1 import ConfigMap, Container, PodSpec, PodTemplateSpec
from kube.apimachinery.meta.v1 import Condition, LabelSelector, ObjectMeta


class WebsiteSpec(Model):
    image: str
    replicas: Annotated[int, Meta(ge=0, le=20)] = 1


class WebsiteStatus(Model):
    ready_replicas: int = 0
    conditions: tuple[Condition, ...] = ()


class Website(CustomResource, group="example.com", version="v1"):
    """A site that is served by a Deployment."""

    spec: WebsiteSpec
    status: WebsiteStatus = WebsiteStatus()


async def reconcile(site: Website, client: Client) -> None:
    name, replicas = site.metadata.name, site.spec.replicas
    labels, pod = {"website": name}, PodSpec(containers=(Container(name="web", image=site.spec.image),))
    template = PodTemplateSpec(metadata=ObjectMeta(labels=labels), spec=pod)
    spec = DeploymentSpec(replicas=replicas, selector=LabelSelector(match_labels=labels), template=template)
    [web] = await client.apply(Deployment(metadata=ObjectMeta(name=name), spec=spec), owner=site, force=True)
    await client.apply(entry(site))

    status = web.status
    is_current = status.observed_generation == web.metadata.generation
    is_ready = is_current and status.replicas == status.updated_replicas == status.ready_replicas == replicas
    fields = WebsiteStatus(ready_replicas=status.ready_replicas)
    await client.set_condition(site, "Ready", is_ready, fields=fields)


async def remove_entry(site: Website, client: Client) -> None:
    await client.delete(entry(site), missing_ok=True)


def entry(site: Website) -> ConfigMap:
    name = f"{site.metadata.name}.{site.metadata.namespace}"
    return ConfigMap(metadata=ObjectMeta(name=name, namespace="kube-public"), data={"host": name})


controller = Controller(Website, reconcile, owns=[Deployment], finalizers={"example.com/entry": remove_entry})

if __name__ == "__main__":
    port = os.environ.get("PROBE_PORT")
    controller.main(lease="websites", listen=("", int(port)) if port else None)
