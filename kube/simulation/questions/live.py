"""Dumps a running cluster using only list requests. Secrets and ConfigMaps are never read; the simulated copy
uses placeholders.
"""

from typing import Any, Final

from kube.api.resources import Resource
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, ForbiddenError, is_not_found
from kube.client.typed import TypedClient
from kube.simulation.scenario.inputs.origin import define

_NECESSARY: Final = (
    "nodes",
    "pods",
    "deployments",
    "replicasets",
    "statefulsets",
    "daemonsets",
    "poddisruptionbudgets",
)
"""Resources that must be listable. Without any one of them, the results would be too optimistic or wrong."""
_OTHERS: Final = (
    *("namespaces", "replicationcontrollers", "controllerrevisions", "jobs", "cronjobs", "services"),
    *("horizontalpodautoscalers", "priorityclasses", "runtimeclasses", "resourcequotas", "limitranges"),
    *("persistentvolumes", "persistentvolumeclaims", "storageclasses", "csinodes", "csidrivers"),
    *("csistoragecapacities", "deviceclasses", "resourceslices", "resourceclaims", "resourceclaimtemplates"),
    "customresourcedefinitions",
)
_PAGE: Final = 500


async def dump(client: TypedClient) -> tuple[bytes, list[str]]:
    """Returns the cluster's objects as a JSON List, and the resources that the user is forbidden to list.
    Raises ApiError.

    Custom resources are included only for kinds that own other objects.
    """
    objects: list[Any] = []
    denied: list[str] = []

    async def add(resource: Resource) -> None:
        try:
            objects.extend(await _list(client, resource))
        except ApiError as error:
            if resource.plural in _NECESSARY or not (
                isinstance(error, ForbiddenError) or is_not_found(error)
            ):
                raise
            if not is_not_found(error):  # older clusters don't serve some of these resources
                denied.append(resource.group_resource)

    for name in (*_NECESSARY, *_OTHERS):
        await add(client.resource(name))
    owners = {(each.api_version, each.kind) for obj in objects for each in obj.metadata.owner_references}
    for resource in define(client.resources, objects):
        if (resource.api_version, resource.kind) in owners:
            await add(resource)
    return serializer.encode({"apiVersion": "v1", "kind": "List", "items": objects}), denied


async def _list(client: TypedClient, resource: Resource) -> list[Any]:
    page = await client.list(resource, limit=_PAGE)
    items = list(page.items)
    while page.continue_:
        page = await client.list(resource, limit=_PAGE, continue_=page.continue_)
        items += page.items
    return items
