"""Lets pods wait for devices that must be prepared before the pod can be bound (KEP-5007)."""

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import DeviceRequestAllocationResult, ResourceClaim
from kube.apimachinery.meta.v1 import Condition
from kube.client.cache.lister import Lister
from kube.client.events import NORMAL
from kube.client.keys import meta_namespace_key
from kube.scheduler.framework.handle import FrameworkHandle
from kube.scheduler.framework.status import SUCCESS, Code, Status

_METRIC_LABELS: Final = ("profile", "driver", "status")
_WAIT_SECONDS_BUCKETS: Final = tuple(0.1 * 2**i for i in range(14))


class _BindingWait(Struct, frozen=True):
    """Records that a pod is waiting for its devices' binding conditions. ``keys`` identify the ResourceClaims
    that it waits for.
    """

    keys: list[str]
    since: float
    profile: str


class BindingConditionWaiter:
    def __init__(self, handle: FrameworkHandle, claims: Lister[ResourceClaim], plugin: str) -> None:
        self._handle = handle
        self._claims = claims
        self._plugin = plugin
        self._waiting: dict[str, _BindingWait] = {}
        """The pods that are waiting for their devices' binding conditions, by pod UID."""
        self._late: set[str] = set()
        """The UIDs of claims whose devices were not ready in time."""
        self._seconds = handle.metrics.histogram(
            "scheduler_dra_bindingconditions_wait_duration_seconds",
            "How long pods wait for devices that must be prepared.",
            _METRIC_LABELS,
            _WAIT_SECONDS_BUCKETS,
        )
        self._allocations = handle.metrics.counter(
            "scheduler_dra_bindingconditions_allocations_total",
            "Allocations of devices that must be prepared, by the result.",
            _METRIC_LABELS,
        )

    def start_wait(self, pod: Pod, claims: Sequence[ResourceClaim], node_name: str) -> Status:
        late = [claim for claim in claims if not _binding_conditions_met(claim)]
        if not late:
            return SUCCESS
        keys = [meta_namespace_key(claim) for claim in late]
        found = self._waiting[pod.metadata.uid] = _BindingWait(
            keys, self._handle.now(), pod.spec.scheduler_name
        )
        text = f"waiting for binding conditions for device on node {node_name}"
        self._handle.record(pod, NORMAL, "BindingConditionsPending", text)
        return self._compute_binding_wait_status(found)

    def on_claim_changed(self, claim: ResourceClaim) -> None:
        """Allows or rejects the pods that are waiting for a claim that changed."""
        if claim.status.allocation is None:
            self._late.discard(claim.metadata.uid)
        for uid, wait in tuple(self._waiting.items()):
            if meta_namespace_key(claim) not in wait.keys:
                continue
            status, pod = self._compute_binding_wait_status(wait), self._handle.waiting_pods.get(uid)
            if pod is None or status.code is Code.WAIT:
                continue
            del self._waiting[uid]
            self._record_metrics(wait, "success" if status.is_success else "failed")
            if status.is_success:
                pod.allow(self._plugin)
            else:
                pod.reject(self._plugin, status.message)

    def _record_metrics(self, wait: _BindingWait, status: str) -> None:
        seconds = self._handle.now() - wait.since
        for claim in filter(None, map(self._claims.get_by_key, wait.keys)):
            for result in _allocation_results(claim):
                self._seconds.get_or_create_series(wait.profile, result.driver, status).observe(seconds)
                if result.binding_conditions:
                    self._allocations.get_or_create_series(wait.profile, result.driver, status).inc()

    def _compute_binding_wait_status(self, wait: _BindingWait) -> Status:
        claims = [self._claims.get_by_key(key) for key in wait.keys]
        for claim in claims:
            if claim is not None and (fault := binding_failure_message(claim)):
                return Status(Code.ERROR, (fault,))
        is_ready = all(
            claim is not None and claim.status.allocation is not None and _binding_conditions_met(claim)
            for claim in claims
        )
        return SUCCESS if is_ready else Status(Code.WAIT)

    def finish_wait(self, pod: Pod) -> None:
        """Stops waiting for the pod's devices. Claims that are still not ready are marked as timed out."""
        wait = self._waiting.pop(pod.metadata.uid, None)
        if wait is None:
            return
        claims = filter(None, map(self._claims.get_by_key, wait.keys))
        late = {claim.metadata.uid for claim in claims if not _binding_conditions_met(claim)}
        self._late |= late
        self._record_metrics(wait, "timeout" if late else "success")

    def has_timed_out(self, claim: ResourceClaim) -> bool:
        return claim.metadata.uid in self._late


def _device_conditions_with_status_true(
    claim: ResourceClaim, result: DeviceRequestAllocationResult
) -> dict[str, Condition]:
    for each in claim.status.devices:
        if (each.driver, each.pool, each.device) == (result.driver, result.pool, result.device):
            return {condition.type: condition for condition in each.conditions if condition.status == "True"}
    return {}


def _allocation_results(claim: ResourceClaim) -> Sequence[DeviceRequestAllocationResult]:
    return () if claim.status.allocation is None else claim.status.allocation.devices.results


def _binding_conditions_met(claim: ResourceClaim) -> bool:
    return all(
        _device_conditions_with_status_true(claim, result).keys() >= set(result.binding_conditions)
        for result in _allocation_results(claim)
        if result.binding_conditions
    )


def binding_failure_message(claim: ResourceClaim) -> str:
    """Returns the reason that a device's binding failed, or an empty string."""
    for result in _allocation_results(claim):
        found = _device_conditions_with_status_true(claim, result) if result.binding_conditions else {}
        for name in result.binding_failure_conditions:
            if name in found:
                why = f'reason={found[name].reason}, message="{found[name].message}"'
                return f"device binding failed: claim={claim.metadata.name}, {why}"
    return ""
