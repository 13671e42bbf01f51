"""Lazy activation of controllers, which are not imported or started until a relevant object exists.

This saves a tenth of the CPU time of cluster startup (``kube bench cluster/startup``). A controller that is
not listed here starts with the cluster.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from kube.api.helpers.csi_migration import migrated_plugin
from kube.api.helpers.legacy_tokens import TYPE
from kube.api.helpers.nodes import TTL_ANNOTATION
from kube.api.helpers.pods import DISRUPTION_TARGET, has_ephemeral_volume
from kube.api.helpers.services import lacks_load_balancer
from kube.api.resources import POD_GROUPS
from kube.apimachinery.meta.accessor import has_condition

Resource = tuple[str, str, str]
"""Group, version and plural."""


def _any(_: Any) -> bool:
    return True


def _has_account_token(secret: Any) -> bool:
    return bool(secret.type == TYPE)


def _is_disrupted(pod: Any) -> bool:
    return has_condition(pod.status.conditions, DISRUPTION_TARGET)


def _is_tracked(pod: Any) -> bool:
    """Returns whether the pod has finalizers, and may therefore be tracked by a Job, including a deleted Job."""
    return bool(pod.metadata.finalizers)


def _is_own_range(cidr: Any) -> bool:
    """Returns whether the ServiceCIDR is user-created, or is the default one and is being deleted."""
    return cidr.metadata.name != "kubernetes" or cidr.metadata.deletion_timestamp is not None


def _has_no_ttl(node: Any) -> bool:
    """Returns whether the node lacks the TTL annotation, which indicates an external kubelet that polls
    Secrets instead of watching them.
    """
    return TTL_ANNOTATION not in node.metadata.annotations


def _is_fake(node: Any) -> bool:
    return "kwok.x-k8s.io/node" in node.metadata.annotations


def _defines_kwok_kind(definition: Any) -> bool:
    return bool(definition.spec.group == "kwok.x-k8s.io")


def _has_csi_driver(volume: Any) -> bool:
    return volume.spec.csi is not None or migrated_plugin(volume.spec) is not None


def _names_disk(pod: Any) -> bool:
    """Returns whether the pod has an inline volume of an in-tree plugin that was migrated to CSI."""
    for volume in pod.spec.volumes:  # noqa: SIM110  # `any` takes twice as long, and there are many pods
        if migrated_plugin(volume) is not None:
            return True
    return False


def _wants_to_grow(claim: Any) -> bool:
    """Returns whether a bound PVC requests a size other than its capacity. Validation only allows a larger size."""
    size = claim.status.capacity.get("storage")
    return size is not None and size != claim.spec.resources.requests.get("storage")


def _claims_devices(pod: Any) -> bool:
    return bool(pod.spec.resource_claims) or pod.status.extended_resource_claim_status is not None


def _shares_claims(group: Any) -> bool:
    return bool(group.spec.resource_claims)


def _has_selector(service: Any) -> bool:
    return bool(service.spec.selector)


def _is_written_by_controller(endpoints: Any) -> bool:
    """Returns whether the endpoints controller created the object, and so must delete it along with its Service."""
    return "endpoints.kubernetes.io/managed-by" in endpoints.metadata.labels


_NODES: Final = ("", "v1", "nodes")
_PODS: Final = ("", "v1", "pods")
_SERVICES: Final = ("", "v1", "services")
_CLAIMS: Final = ("", "v1", "persistentvolumeclaims")
_VOLUMES: Final = ("", "v1", "persistentvolumes")
_JOBS: Final = ("batch", "v1", "jobs")
_REQUESTS: Final = ("certificates.k8s.io", "v1", "certificatesigningrequests")

ACTIVATION: Final[Mapping[str, Mapping[Resource, Callable[[Any], bool]]]] = {
    "daemonset": {("apps", "v1", "daemonsets"): _any},
    "job": {_JOBS: _any, _PODS: _is_tracked},
    "statefulset": {("apps", "v1", "statefulsets"): _any},
    "replicationcontroller": {("", "v1", "replicationcontrollers"): _any},
    "endpointslice": {_SERVICES: _has_selector},
    "endpoint": {_SERVICES: _has_selector, ("", "v1", "endpoints"): _is_written_by_controller},
    "csrapproving": {_REQUESTS: _any},
    "kubelet-serving-approver": {_REQUESTS: _any},
    "csrsigning": {_REQUESTS: _any},
    "csrcleaner": {_REQUESTS: _any},
    "legacy-serviceaccount-token-cleaner": {("", "v1", "secrets"): _has_account_token},
    "ttl-after-finished": {_JOBS: _any},
    "cronjob": {("batch", "v1", "cronjobs"): _any},
    "horizontalpodautoscaling": {("autoscaling", "v2", "horizontalpodautoscalers"): _any},
    "resourcequota": {("", "v1", "resourcequotas"): _any},
    "disruption": {("policy", "v1", "poddisruptionbudgets"): _any, _PODS: _is_disrupted},
    "persistentvolume-binder": {_CLAIMS: _any, _VOLUMES: _any},
    "attachdetach": {
        _VOLUMES: _has_csi_driver,
        _PODS: _names_disk,
        ("storage.k8s.io", "v1", "volumeattachments"): _any,
    },
    "persistentvolume-expander": {_CLAIMS: _wants_to_grow},
    "pvc-protection": {_CLAIMS: _any},
    "pv-protection": {_VOLUMES: _any},
    "volumeattributesclass-protection": {("storage.k8s.io", "v1", "volumeattributesclasses"): _any},
    "ephemeral-volume": {_PODS: has_ephemeral_volume},
    "device-taint-eviction": {("resource.k8s.io", "v1", "devicetaintrules"): _any, _PODS: _claims_devices},
    "podgroup-protection": {POD_GROUPS: _any},
    "podgroup-claims": {POD_GROUPS: _shares_claims},
    "resourceclaim": {_PODS: _claims_devices, ("resource.k8s.io", "v1", "resourceclaims"): _any},
    "service-cidr": {("networking.k8s.io", "v1", "servicecidrs"): _is_own_range},
    "service": {_SERVICES: lacks_load_balancer},
    "ttl": {_NODES: _has_no_ttl},
    "kwok": {
        _NODES: _is_fake,
        ("apiextensions.k8s.io", "v1", "customresourcedefinitions"): _defines_kwok_kind,
    },
    "svm": {("storagemigration.k8s.io", "v1", "storageversionmigrations"): _any},
    "validatingadmissionpolicy-status": {
        ("admissionregistration.k8s.io", "v1", "validatingadmissionpolicies"): _any
    },
}
"""Maps each controller to its trigger predicates by resource. The first matching object starts the controller."""
