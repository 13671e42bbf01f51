# ruff: noqa: INP001  # a script
"""Each Website owns a Deployment, and has an entry in kube-public, which a finalizer removes."""

from typing import Any

from kube import Client, Controller


async def reconcile(site: Any, client: Client) -> None:
    name, replicas = site.metadata.name, site.spec["replicas"]
    labels, container = {"website": name}, {"name": "web", "image": site.spec["image"]}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}
    [web] = await client.apply(deployment, owner=site, force=True)
    await client.apply(entry(site))

    status = web.status
    is_current = status.observed_generation == web.metadata.generation
    is_ready = is_current and status.replicas == status.updated_replicas == status.ready_replicas == replicas
    await client.set_condition(site, "Ready", is_ready, fields={"readyReplicas": status.ready_replicas})


async def remove_entry(site: Any, client: Client) -> None:
    await client.delete(entry(site), missing_ok=True)


def entry(site: Any) -> dict[str, Any]:
    name = f"{site.metadata.name}.{site.metadata.namespace}"
    metadata = {"name": name, "namespace": "kube-public"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"host": name}}


controller = Controller(
    "websites", reconcile, owns=["deployments"], finalizers={"example.com/entry": remove_entry}
)

if __name__ == "__main__":
    controller.main(lease="websites")
