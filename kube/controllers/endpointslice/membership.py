"""Matches pods with Services using indexes instead of scanning the namespace. Modelled on
staging/src/k8s.io/endpointslice/util/controller_utils.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from kube.api.helpers.pods import is_pod_ready, is_pod_terminal
from kube.api.types.core_v1 import Pod, Service
from kube.client.cache.by_selector import SELECTOR_INDEX, find_objects_that_select
from kube.client.cache.lister import Lister
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import Watch

BY_LABEL: Final = "service/label"
MIN_SYNC_DELAY: Final = 0.05
"""The minimum number of seconds between two syncs of a Service. Changes during this delay are handled in one sync."""
SYNC_DELAY_PER_POD: Final = 0.0005
"""The additional delay per pod, so that a Service with 1,000 pods is synced at most twice a second."""
MAX_SYNC_DELAY: Final = 1.0


def compute_sync_delay(pods: int) -> float:
    return min(MIN_SYNC_DELAY + pods * SYNC_DELAY_PER_POD, MAX_SYNC_DELAY)


def _index_pod_by_labels(pod: Pod) -> Iterable[str]:
    metadata = pod.metadata
    return [f"{metadata.namespace}/{key}={value}" for key, value in metadata.labels.items()]


def find_service_keys_for_pod(services: Lister[Service], pod: Pod) -> list[str]:
    return [meta_namespace_key(service) for service in find_objects_that_select(services, pod)]


def find_pods_for_service(pods: Lister[Pod], service: Service) -> Sequence[Pod]:
    """Returns the pods that the Service selects, in a stable order."""
    namespace, selector = service.metadata.namespace, service.spec.selector
    values = [f"{namespace}/{key}={value}" for key, value in selector.items()]
    if not values:
        return ()
    rarest = min(values, key=lambda value: pods.count_by_index(BY_LABEL, value))
    found = pods.by_index(BY_LABEL, rarest)
    if len(values) == 1:
        return found
    wanted = selector.items()
    return [pod for pod in found if wanted <= pod.metadata.labels.items()]


def pod_change_affects_endpoints(old: Pod, new: Pod) -> bool:
    """Returns whether a pod update affects its endpoints, ignoring label changes."""
    return (
        (old.metadata.deletion_timestamp is None) != (new.metadata.deletion_timestamp is None)
        or is_pod_ready(old) != is_pod_ready(new)
        or is_pod_terminal(old) != is_pod_terminal(new)
        or old.status.pod_ips != new.status.pod_ips
        or (old.spec.hostname, old.spec.subdomain) != (new.spec.hostname, new.spec.subdomain)
    )


def affected_service_keys(services: Lister[Service], old: Pod | None, new: Pod | None) -> Iterable[str]:
    """Returns the keys of the Services whose endpoints may be affected by a pod change."""
    if new is None or old is None:
        pod = old if new is None else new
        assert pod is not None
        return find_service_keys_for_pod(services, pod)
    if old.metadata.labels == new.metadata.labels:
        return find_service_keys_for_pod(services, new) if pod_change_affects_endpoints(old, new) else ()
    return dict.fromkeys(
        (*find_service_keys_for_pod(services, old), *find_service_keys_for_pod(services, new))
    )


def build_service_watch(keys: Callable[[Service | None, Service | None], Iterable[str]]) -> Watch[Any]:
    return Watch(Service, keys, SELECTOR_INDEX)


def build_pod_watch(services: Lister[Service]) -> Watch[Any]:
    return Watch(
        Pod, lambda old, new: affected_service_keys(services, old, new), {BY_LABEL: _index_pod_by_labels}
    )


def has_managed_endpoints(service: Service) -> bool:
    """Returns whether the Service's endpoints are managed by controllers rather than by users."""
    return service.spec.type != "ExternalName" and bool(service.spec.selector)


def should_pod_be_in_endpoints(pod: Pod, *, include_terminating: bool) -> bool:
    if is_pod_terminal(pod) or not (pod.status.pod_ip or pod.status.pod_ips):
        return False
    return include_terminating or pod.metadata.deletion_timestamp is None


def endpoint_hostname(pod: Pod, service: Service) -> str:
    """Returns the pod's hostname if its subdomain is this Service, and otherwise an empty string."""
    spec = pod.spec
    return spec.hostname if spec.hostname and spec.subdomain == service.metadata.name else ""


class TriggerTimeTracker:
    """Computes the ``endpoints.kubernetes.io/last-change-trigger-time`` annotation: the time of the earliest
    change since the Service's endpoints were last written. Modelled on TriggerTimeTracker in
    staging/src/k8s.io/endpointslice/util.
    """

    def __init__(self) -> None:
        self._pods: dict[str, Mapping[str, str]] = {}
        self._latest: dict[str, Mapping[str, str]] = {}

    def compute_trigger_time(self, key: str, service: Service, pods: Iterable[Pod]) -> str:
        """Returns the value of the last-change-trigger-time annotation: the time of the earliest change since
        the endpoints were last written. Returns "" if that time is unknown.
        """
        before = self._pods.get(key)
        times = self._latest[key] = {}
        changed = []
        for pod in pods:
            for condition in pod.status.conditions:
                if condition.type == "Ready" and condition.last_transition_time is not None:
                    time = times[pod.metadata.name] = condition.last_transition_time
                    if before is not None and time > before.get(pod.metadata.name, ""):
                        changed.append(time)
        if before is None:
            return service.metadata.creation_timestamp or ""
        return min(changed, default="")

    def mark_trigger_time_written(self, key: str) -> None:
        """Records that the endpoints from the last ``compute_trigger_time`` call have been written."""
        self._pods[key] = self._latest.pop(key)

    def forget(self, key: str) -> None:
        self._pods.pop(key, None)
        self._latest.pop(key, None)
