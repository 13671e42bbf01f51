"""Defaults of the core kinds; pods and services have modules of their own.

Source of the semantics: pkg/apis/core/v1/defaults.go and conversion.go.
"""

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kube.api.defaults.fields import Default, make_field_defaulter
from kube.api.defaults.pod import default_pod, default_pod_template_spec
from kube.api.defaults.quantities import default_resource_list
from kube.api.defaults.service import default_service
from kube.api.defaults.volumes import FILESYSTEM, SHARED_SOURCE_DEFAULTS, default_claim_spec
from kube.api.types import core_v1 as v1
from kube.apimachinery.meta.struct import EMPTY_MAP

NAMESPACE_NAME_LABEL: Final = "kubernetes.io/metadata.name"


def default_namespace(namespace: v1.Namespace) -> v1.Namespace:
    name, labels = namespace.metadata.name, namespace.metadata.labels
    if name and labels.get(NAMESPACE_NAME_LABEL) != name:
        labels = {**labels, NAMESPACE_NAME_LABEL: name}
        namespace = replace(namespace, metadata=replace(namespace.metadata, labels=labels))
    if namespace.status.phase:
        return namespace
    return replace(namespace, status=replace(namespace.status, phase="Active"))


def default_node(node: v1.Node) -> v1.Node:
    spec, status = node.spec, node.status
    capacity, allocatable = default_resource_list(status.capacity), default_resource_list(status.allocatable)
    if not allocatable:
        allocatable = capacity
    if capacity is not status.capacity or allocatable is not status.allocatable:
        node = replace(node, status=replace(status, capacity=capacity, allocatable=allocatable))
    if spec.pod_cidr and spec.pod_cidr not in spec.pod_cidrs[:1]:
        return replace(node, spec=replace(spec, pod_cidrs=(spec.pod_cidr,)))
    if spec.pod_cidrs and not spec.pod_cidr:
        return replace(node, spec=replace(spec, pod_cidr=spec.pod_cidrs[0]))
    return node


def default_secret(secret: v1.Secret) -> v1.Secret:
    """Merges ``stringData`` into ``data``, overwriting entries with the same key, and defaults the type to Opaque."""
    if secret.string_data:
        data = {**secret.data, **{key: text.encode() for key, text in secret.string_data.items()}}
        secret = replace(secret, data=data, string_data=EMPTY_MAP)
    return secret if secret.type else replace(secret, type="Opaque")


def default_replication_controller(
    controller: v1.ReplicationController,
) -> v1.ReplicationController:
    spec, metadata = controller.spec, controller.metadata
    changes: dict[str, Any] = {}
    if spec.replicas is None:
        changes["replicas"] = 1
    if spec.template is not None:
        labels = spec.template.metadata.labels
        if labels and not spec.selector:
            changes["selector"] = labels
        if labels and not metadata.labels:
            controller = replace(controller, metadata=replace(metadata, labels=labels))
        if (template := default_pod_template_spec(spec.template)) is not spec.template:
            changes["template"] = template
    return replace(controller, spec=replace(spec, **changes)) if changes else controller


_LIMIT_RANGE_ITEM_FIELDS: Final = ("max", "min", "default", "default_request", "max_limit_request_ratio")


def _default_limit_range_item(item: v1.LimitRangeItem) -> v1.LimitRangeItem:
    lists = {name: getattr(item, name) for name in _LIMIT_RANGE_ITEM_FIELDS}
    filled = {name: default_resource_list(each) for name, each in lists.items()}
    if item.type == "Container":
        filled["default"] = _fill_missing_quantities(filled["default"], filled["max"])
        filled["default_request"] = _fill_missing_quantities(filled["default_request"], filled["default"])
        filled["default_request"] = _fill_missing_quantities(filled["default_request"], filled["min"])
    changes = {name: each for name, each in filled.items() if each is not lists[name]}
    return replace(item, **changes) if changes else item


def _fill_missing_quantities(given: Mapping[str, Any], from_: Mapping[str, Any]) -> Mapping[str, Any]:
    missing = {name: quantity for name, quantity in from_.items() if name not in given}
    return {**given, **missing} if missing else given


default_persistent_volume_claim: Final = make_field_defaulter(
    spec=default_claim_spec,
    status=make_field_defaulter(
        phase="Pending", capacity=default_resource_list, allocated_resources=default_resource_list
    ),
)

DEFAULTS: Final[Mapping[type, Default]] = frozendict(
    {
        v1.Endpoints: make_field_defaulter(
            subsets=make_field_defaulter(ports=make_field_defaulter(protocol="TCP"))
        ),
        v1.LimitRange: make_field_defaulter(spec=make_field_defaulter(limits=_default_limit_range_item)),
        v1.Namespace: default_namespace,
        v1.Node: default_node,
        v1.PersistentVolume: make_field_defaulter(
            spec=make_field_defaulter(
                persistent_volume_reclaim_policy="Retain",
                volume_mode=FILESYSTEM,
                capacity=default_resource_list,
                **SHARED_SOURCE_DEFAULTS,
            ),
            status=make_field_defaulter(phase="Pending"),
        ),
        v1.PersistentVolumeClaim: default_persistent_volume_claim,
        v1.Pod: default_pod,
        v1.PodLogOptions: make_field_defaulter(stream="All"),
        v1.PodTemplate: make_field_defaulter(template=default_pod_template_spec),
        v1.ReplicationController: default_replication_controller,
        v1.ResourceQuota: make_field_defaulter(
            spec=make_field_defaulter(hard=default_resource_list),
            status=make_field_defaulter(hard=default_resource_list, used=default_resource_list),
        ),
        v1.Secret: default_secret,
        v1.Service: default_service,
    }
)
