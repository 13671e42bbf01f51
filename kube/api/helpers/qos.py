"""Computes a pod's quality of service class, which determines its eviction order and OOM score.

Source of the semantics: pkg/apis/core/helper/qos; the API page "Pod Quality of Service Classes".
"""

from typing import Final

from kube.api.helpers.resources import is_pod_level_resources_set
from kube.api.releases.features import EnabledFeatureGates
from kube.api.types.core_v1 import Pod, PodSpec, ResourceRequirements
from kube.apimachinery.quantity import Quantity, parse_quantity
from kube.base.cache import memoize, memoize_recent_calls
from kube.base.concurrency.cost import charge_loop_work_budget

GUARANTEED: Final = "Guaranteed"
BURSTABLE: Final = "Burstable"
BEST_EFFORT: Final = "BestEffort"

_COST_PER_CONTAINER: Final = 20
"""The estimated CPU time to process one container, in the units of `kube.base.concurrency.cost`."""


def get_pod_qos_class(pod: Pod) -> str:
    """Returns the QoS class from the pod's status, or computes it from the spec if it is unset."""
    return pod.status.qos_class or compute_pod_qos(pod.spec)


def compute_pod_qos_with_gates(spec: PodSpec, features: EnabledFeatureGates) -> str:
    """Computes the pod's QoS class. If the PodLevelResourcesFixKubeletQOSClass gate is off, even an empty
    ``spec.resources`` takes precedence over the containers' resources.
    """
    if spec.resources is not None and "PodLevelResourcesFixKubeletQOSClass" not in features:
        return _classify_qos((_qos_requests_and_limits(spec.resources),))
    return compute_pod_qos(spec)


@memoize_recent_calls
def compute_pod_qos(spec: PodSpec) -> str:
    if spec.resources is not None and is_pod_level_resources_set(spec):
        return _classify_qos((_qos_requests_and_limits(spec.resources),))
    charge_loop_work_budget(_COST_PER_CONTAINER * (len(spec.containers) + len(spec.init_containers)))
    return _classify_qos(
        tuple(
            _qos_requests_and_limits(container.resources)
            for container in (*spec.containers, *spec.init_containers)
        )
    )


_Compute = tuple[Quantity | None, Quantity | None]
"""A pair of CPU and memory quantities."""


def _qos_requests_and_limits(requirements: ResourceRequirements) -> tuple[_Compute, _Compute]:
    """Returns the CPU and memory requests and limits, which determine the QoS class."""
    requests, limits = requirements.requests, requirements.limits
    return (requests.get("cpu"), requests.get("memory")), (limits.get("cpu"), limits.get("memory"))


@memoize(4096)
def _classify_qos(requirements: tuple[tuple[_Compute, _Compute], ...]) -> str:
    requests: dict[int, int] = {}
    limits: dict[int, int] = {}
    guaranteed = True
    for requested, limited in requirements:
        _add_positive_quantities(requests, requested)
        if _add_positive_quantities(limits, limited) != len(limited):
            guaranteed = False
    if not requests and not limits:
        return BEST_EFFORT
    return GUARANTEED if guaranteed and requests == limits else BURSTABLE


def _add_positive_quantities(total: dict[int, int], quantities: _Compute) -> int:
    """Adds the positive quantities to ``total``, and returns how many there were."""
    found = 0
    for which, quantity in enumerate(quantities):
        if quantity is not None and (value := parse_quantity(quantity)) > 0:
            total[which] = total.get(which, 0) + value
            found += 1
    return found
