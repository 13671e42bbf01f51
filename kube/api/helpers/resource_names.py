"""Functions that classify resource names such as ``cpu``: native, extended, integer or overcommittable.

Source of the semantics: pkg/apis/core/helper; the API page "Resource management for pods and containers".
"""

from typing import Final

from kube.apimachinery import names
from kube.apimachinery.quantity import NANO, Quantity, QuantityError, parse_quantity
from kube.base.cache import memoize

CPU: Final = "cpu"
MEMORY: Final = "memory"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"
STORAGE: Final = "storage"
PODS: Final = "pods"
HUGE_PAGES_PREFIX: Final = "hugepages-"
REQUESTS_PREFIX: Final = "requests."
DEVICE_CLASS_PREFIX: Final = "deviceclass.resource.kubernetes.io/"
"""A resource name made of this prefix and a DeviceClass name requests a device of that class."""
EXTENDED_RESOURCE_CLAIM_ANNOTATION: Final = "resource.kubernetes.io/extended-resource-claim"
"""The annotation on a ResourceClaim that the scheduler created for a pod's extended resources."""

COUNTED_OBJECTS: Final = frozenset(
    {
        PODS,
        "resourcequotas",
        "services",
        "replicationcontrollers",
        "secrets",
        "configmaps",
        "persistentvolumeclaims",
        "services.nodeports",
        "services.loadbalancers",
    }
)
STANDARD_CONTAINER_RESOURCES: Final = frozenset({CPU, MEMORY, EPHEMERAL_STORAGE})
STANDARD_QUOTA_RESOURCES: Final = frozenset(
    {
        *STANDARD_CONTAINER_RESOURCES,
        *(f"{prefix}.{name}" for prefix in ("requests", "limits") for name in STANDARD_CONTAINER_RESOURCES),
        *COUNTED_OBJECTS,
        "requests.storage",
    }
)
STANDARD_RESOURCES: Final = STANDARD_QUOTA_RESOURCES | {STORAGE}
POD_LEVEL_RESOURCES: Final = (CPU, HUGE_PAGES_PREFIX, MEMORY)
"""The resources that a pod as a whole can request (KEP-2837). ``HUGE_PAGES_PREFIX`` stands for all names with
that prefix.
"""

_CACHE_SIZE: Final = 4096


def is_huge_page_resource(name: str) -> bool:
    return name.startswith(HUGE_PAGES_PREFIX)


def is_huge_page_quota_resource(name: str) -> bool:
    return name.startswith((HUGE_PAGES_PREFIX, "requests.hugepages-"))


def is_native_resource(name: str) -> bool:
    """Returns whether the resource name has no domain or is under kubernetes.io."""
    return "/" not in name or "kubernetes.io/" in name


@memoize(_CACHE_SIZE)
def is_extended_resource_name(name: str) -> bool:
    """Returns whether this is an extended resource, that is, a valid name outside of kubernetes.io. Extended
    resources have integer amounts, and their limits must equal their requests.
    """
    if is_native_resource(name) or name.startswith(REQUESTS_PREFIX):
        return False
    return not names.check_label_key(f"{REQUESTS_PREFIX}{name}")


def may_be_dra_resource(name: str) -> bool:
    """Returns whether the resource can be provided through dynamic resource allocation (DRA)."""
    return name.startswith(DEVICE_CLASS_PREFIX) or is_extended_resource_name(name)


def is_integer_resource(name: str) -> bool:
    """Returns whether quantities of the resource must be integers."""
    return name in COUNTED_OBJECTS or is_extended_resource_name(name)


def is_overcommit_allowed(name: str) -> bool:
    """Whether a request may be below the limit."""
    return is_native_resource(name) and not is_huge_page_resource(name)


def is_standard_resource_name(name: str) -> bool:
    return name in STANDARD_RESOURCES or is_huge_page_quota_resource(name)


def is_standard_container_resource(name: str) -> bool:
    return name in STANDARD_CONTAINER_RESOURCES or is_huge_page_resource(name)


def is_standard_quota_resource(name: str) -> bool:
    return name in STANDARD_QUOTA_RESOURCES or is_huge_page_quota_resource(name)


def is_pod_level_resource(name: str) -> bool:
    """Whether a pod as a whole can request the resource (KEP-2837)."""
    return name in (CPU, MEMORY) or is_huge_page_resource(name)


def is_whole_number_of_huge_pages(name: str, quantity: Quantity) -> bool:
    """Whether the amount of a ``hugepages-<size>`` resource is a whole number of pages."""
    try:
        page = parse_quantity(name.removeprefix(HUGE_PAGES_PREFIX))
    except QuantityError:
        return False
    return page > 0 and page % NANO == 0 and parse_quantity(quantity) % page == 0
