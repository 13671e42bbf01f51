"""Dumps a running cluster using only list requests. Secrets and ConfigMaps are never read; the simulated copy
uses placeholders.
"""

from typing import Any, Final

from msgspec import Raw

from kube.api.apiextensions.custom_object import CustomObject
from kube.api.resources import Resource
from kube.apimachinery import serializer
from kube.apimachinery.errors import ApiError, ForbiddenError, is_not_found
from kube.apimachinery.json.text import parse_json
from kube.apimachinery.meta.accessor import with_metadata
from kube.client.typed import TypedClient
from kube.scenarios.inputs.masking import Masker
from kube.scenarios.inputs.origin import register_crd_resources
from kube.snapshots.marks import LISTED_KINDS

_REQUIRED_RESOURCES: Final = (
    "nodes",
    "pods",
    "deployments",
    "replicasets",
    "statefulsets",
    "daemonsets",
    "poddisruptionbudgets",
)
"""The resources that the user must be allowed to list. If any of them were missing, the simulation's results
would be too optimistic or wrong.
"""
_OPTIONAL_RESOURCES: Final = (
    *("namespaces", "replicationcontrollers", "controllerrevisions", "jobs", "cronjobs", "services"),
    *("horizontalpodautoscalers", "priorityclasses", "runtimeclasses", "resourcequotas", "limitranges"),
    *("persistentvolumes", "persistentvolumeclaims", "storageclasses", "csinodes", "csidrivers"),
    *("csistoragecapacities", "deviceclasses", "resourceslices", "resourceclaims", "resourceclaimtemplates"),
    *("serviceaccounts", "mutatingwebhookconfigurations", "validatingwebhookconfigurations"),
    *("mutatingadmissionpolicies", "mutatingadmissionpolicybindings"),
    *("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
    "customresourcedefinitions",
)
_PAGE_SIZE: Final = 500


async def dump_cluster(client: TypedClient, *, mask: bool = True) -> tuple[bytes, list[str]]:
    """Returns the cluster's objects as a JSON List, and the resources that the user is forbidden to list.
    Raises ApiError.

    Custom resources are included only for kinds that own other objects.
    """
    objects: list[Any] = []
    denied: list[str] = []
    listed: dict[str, int | None] = {}

    async def dump_resource(resource: Resource) -> None:
        try:
            items = await _list_all_pages(client, resource)
        except ApiError as error:
            if resource.plural in _REQUIRED_RESOURCES or not (
                isinstance(error, ForbiddenError) or is_not_found(error)
            ):
                raise
            if is_not_found(error):  # older clusters don't serve some of these resources
                if resource.group == "admissionregistration.k8s.io":
                    listed[resource.kind] = 0
            else:
                denied.append(resource.group_resource)
                listed[resource.kind] = None
        else:
            # Like kubectl, leave out the managed fields. The copy then need not keep them up to date.
            objects.extend(with_metadata(each, "managed_fields", ()) for each in items)
            listed.setdefault(resource.kind, len(items))

    for name in (*_REQUIRED_RESOURCES, *_OPTIONAL_RESOURCES):
        await dump_resource(client.resource(name))
    owners = {(each.api_version, each.kind) for obj in objects for each in obj.metadata.owner_references}
    for resource in register_crd_resources(client.resources, objects):
        if (resource.api_version, resource.kind) in owners:
            await dump_resource(resource)
    if mask:
        masker = Masker()
        objects = [
            Raw(
                serializer.encode(
                    masker.mask_object(
                        parse_json(serializer.encode(each)), is_custom=isinstance(each, CustomObject)
                    )
                )
            )
            for each in objects
        ]
    return serializer.encode(
        {"apiVersion": "v1", "kind": "List", LISTED_KINDS: listed, "items": objects}
    ), denied


async def _list_all_pages(client: TypedClient, resource: Resource) -> list[Any]:
    page = await client.list(resource, limit=_PAGE_SIZE)
    items = list(page.items)
    while page.continue_:
        page = await client.list(resource, limit=_PAGE_SIZE, continue_=page.continue_)
        items += page.items
    return items
