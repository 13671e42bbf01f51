"""Validates the container statuses and ResourceClaim statuses of a pod.

Source of the semantics: pkg/apis/core/validation; KEP-4680 (resource health), KEP-3619 (users), KEP-5004
(extended resources).
"""

from collections.abc import Sequence
from typing import Final

from kube.api.types import core_v1 as v1
from kube.api.validation_base.field import Field
from kube.apimachinery import names

_RESOURCE_HEALTH_VALUES: Final = ("Healthy", "Unhealthy", "Unknown")
_MESSAGE_MAX: Final = 1024
_MAX_LINUX_ID: Final = 2**32 - 1
_RESOURCE_NOT_REQUESTED_MESSAGE: Final = (
    "must match the extended resource name of an entry in spec.initContainers.resources.requests or "
    "spec.containers.resources.requests"
)


def validate_container_statuses(pod: v1.Pod, field: Field) -> None:
    status, spec = pod.status, pod.spec
    os_name = spec.os.name if spec.os is not None else "linux"
    lists: tuple[tuple[str, Sequence[v1.ContainerStatus], Sequence[v1.Container]], ...] = (
        ("containerStatuses", status.container_statuses, spec.containers),
        ("initContainerStatuses", status.init_container_statuses, spec.init_containers),
        ("ephemeralContainerStatuses", status.ephemeral_container_statuses, ()),
    )
    if "ImageVolumeWithDigest" in field.features:
        for name, statuses, _ in lists:
            field.child(name).validate_each(statuses, _validate_image_volumes)
    if not any(each.user or each.allocated_resources_status for _, statuses, _ in lists for each in statuses):
        return
    for name, statuses, _ in lists:
        for at, each in field.child(name).iter_items(statuses):
            if each.user is not None and each.user.linux is not None:
                _validate_user(each.user.linux, os_name, at.child("user", "linux"))
    for name, statuses, containers in lists:
        for each_field, each in field.child(name).iter_items(statuses):
            if not each.allocated_resources_status:
                continue
            at = each_field.child("allocatedResourcesStatus")
            if name == "ephemeralContainerStatuses":
                at.forbidden("must not be specified in container status")
                continue
            container = next((c for c in containers if c.name == each.name), None)
            for resource_field, resource in at.iter_items(each.allocated_resources_status):
                _validate_resource_status(resource, container, resource_field)


def _validate_image_volumes(status: v1.ContainerStatus, field: Field) -> None:
    for mount_field, mount in field.child("volumeMounts").iter_items(status.volume_mounts):
        if mount.volume_status is not None and (image := mount.volume_status.image) is not None:
            at = mount_field.child("volumeStatus", "imageVolumeStatus", "imageRef")
            if not image.image_ref:
                at.required("imageRef must not be empty")
            at.check_max_bytes(image.image_ref, 256)


def _validate_user(user: v1.LinuxContainerUser, os_name: str, field: Field) -> None:
    if os_name == "windows":
        field.forbidden("cannot be set for a windows pod")
        return
    field.child("uid").report_invalid(user.uid, *names.check_in_range(user.uid, 0, _MAX_LINUX_ID))
    field.child("gid").check(user.gid, names.check_group_id)
    field.child("supplementalGroups").validate_each_item(user.supplemental_groups, names.check_group_id)


def _validate_resource_status(
    status: v1.ResourceStatus, container: v1.Container | None, field: Field
) -> None:
    if container is not None:
        claims = {
            f"claim:{claim.name}/{claim.request}" if claim.request else f"claim:{claim.name}"
            for claim in container.resources.claims
        }
        if status.name.startswith("claim:"):
            known = status.name in claims
            detail = (
                "must match one of the container's resource claims in a format 'claim:<claimName>/<request>' or"
                " 'claim:<claimName>' if request is empty"
            )
        else:
            known = status.name in container.resources.requests
            detail = "must match one of the container's resource requests"
        if not known:
            field.child("name").report_invalid(status.name, detail)
    seen: set[str] = set()
    for at, resource in field.child("resources").iter_items(status.resources):
        at.check_enum_attributes(resource, health=_RESOURCE_HEALTH_VALUES)
        if resource.message == "":
            at.child("message").required("must be non-empty if specified")
        elif resource.message is not None and len(resource.message.encode()) > _MESSAGE_MAX:
            at.child("message").too_long(_MESSAGE_MAX)
        at.child("resourceID").check_unique(resource.resource_id, seen)


def validate_claim_statuses(
    statuses: Sequence[v1.PodResourceClaimStatus], spec: v1.PodSpec, field: Field
) -> None:
    known = {claim.name for claim in spec.resource_claims}
    seen: set[str] = set()
    for status_field, status in field.iter_items(statuses):
        at = status_field.child("name")
        if status.name not in known:
            at.report_invalid(status.name, "must match the name of an entry in `spec.resourceClaims`")
        at.check_unique(status.name, seen)
        if (name := status.resource_claim_name) is not None:
            status_field.child("resourceClaimName").check(name, names.name_is_dns_subdomain)


def validate_extended_resource_claim(
    status: v1.PodExtendedResourceClaimStatus, spec: v1.PodSpec, field: Field
) -> None:
    mappings = field.child("requestMappings")
    if not status.request_mappings:
        mappings.required("at least one request mapping is required")
    containers = {container.name: container for container in (*spec.init_containers, *spec.containers)}
    for i, mapping in enumerate(status.request_mappings):
        at = mappings.index(i)
        container = containers.get(mapping.container_name)
        if container is None:
            detail = "must match the name of an entry in spec.initContainers.name or spec.containers.name"
            at.child("containerName").report_invalid(mapping.container_name, detail)
        elif mapping.resource_name not in container.resources.requests:
            at.child("resourceName").report_invalid(mapping.resource_name, _RESOURCE_NOT_REQUESTED_MESSAGE)
        field.child("requestName").check(mapping.request_name, names.check_dns1123_label)
        if mapping in status.request_mappings[:i]:
            at.child("containerName").duplicate(mapping.container_name)
            at.child("resourceName").duplicate(mapping.resource_name)
            at.child("requestName").duplicate(mapping.request_name)
    name = status.resource_claim_name
    field.child("resourceClaimName").check_required(name, names.name_is_dns_subdomain)
