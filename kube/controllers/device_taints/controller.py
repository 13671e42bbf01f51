"""Evicts pods whose devices have a NoExecute taint that their ResourceClaims do not tolerate.

Modelled on pkg/controller/devicetainteviction and KEP-5055.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.device_claims import is_reserved_for, rule_selects_device
from kube.api.helpers.pods import is_pod_terminal
from kube.api.types.core_v1 import Pod
from kube.api.types.resource_v1 import DeviceTaintRule, ResourceClaim, ResourceSlice
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.client.cache.lister import Lister
from kube.client.events import NORMAL
from kube.client.keys import meta_namespace_key
from kube.controllers.device_taints.eviction import (
    NO_EXECUTE_EFFECT,
    PodEvictionReason,
    allocated_device_pool_keys,
    find_eviction_reasons,
    get_device_allocation_results,
    keep_latest_generation_slices,
)
from kube.controllers.device_taints.progress import IN_PROGRESS, EvictionCounts, build_eviction_condition
from kube.controllers.framework.device_users import BY_DEVICE_CLAIM, INDEX, resource_claim_keys
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.nodelifecycle.pods import evict_pod

STATUS_PERIOD: Final = 10.0
"""The minimum number of seconds between updates of a DeviceTaintRule's status condition."""
BY_POOL: Final = "device-taint-eviction/pool"
"""An index of ResourceSlices and allocated ResourceClaims by ``driver/pool``."""


def _index_slice_by_pool(obj: ResourceSlice) -> tuple[str, ...]:
    return (f"{obj.spec.driver}/{obj.spec.pool.name}",)


def _has_no_execute_taint(obj: ResourceSlice) -> bool:
    return any(taint.effect == NO_EXECUTE_EFFECT for device in obj.spec.devices for taint in device.taints)


class DeviceTaintEvictionController:
    """Evicts pods that use tainted devices. Work queue keys are either a pod's ``namespace/name`` or a
    DeviceTaintRule's name.
    """

    name = "device-taint-eviction"
    workers = 8

    def __init__(self, environment: Environment) -> None:
        lister = environment.listers.lister
        self._environment = environment
        self._client = environment.client
        self._pods: Lister[Pod] = lister(Pod)
        self._claims: Lister[ResourceClaim] = lister(ResourceClaim)
        self._slices: Lister[ResourceSlice] = lister(ResourceSlice)
        self._rules: Lister[DeviceTaintRule] = lister(DeviceTaintRule)
        self._evicted: dict[str, int] = {}
        """The number of evicted pods, by DeviceTaintRule name."""
        self._marked: set[str] = set()
        """The keys of pods that will be evicted when their toleration expires."""
        self._meter = ControllerMetrics(environment.metrics, "device_taint_eviction_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(Pod, self._queue_keys_for_pod_change, INDEX),
            Watch(ResourceClaim, self._queue_keys_for_claim_change, {BY_POOL: allocated_device_pool_keys}),
            Watch(ResourceSlice, self._queue_keys_for_slice_change, {BY_POOL: _index_slice_by_pool}),
            Watch(DeviceTaintRule, self._queue_keys_for_taint_rule_change),
        )

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        """Enqueues a pod that was just bound to a node, because the pod's devices may already be tainted."""
        if new is None or not new.spec.node_name or (old is not None and old.spec.node_name):
            return ()
        return own_key(old, new) if resource_claim_keys(new) else ()

    def _queue_keys_for_claim_change(
        self, _: ResourceClaim | None, new: ResourceClaim | None
    ) -> Iterable[str]:
        return () if new is None or new.status.allocation is None else self._pod_keys_using_claim(new)

    def _pod_keys_using_claim(self, claim: ResourceClaim) -> list[str]:
        return [
            meta_namespace_key(pod) for pod in self._pods.by_index(BY_DEVICE_CLAIM, meta_namespace_key(claim))
        ]

    def _queue_keys_for_slice_change(
        self, old: ResourceSlice | None, new: ResourceSlice | None
    ) -> Iterable[str]:
        tainted = [each for each in (old, new) if each is not None and _has_no_execute_taint(each)]
        if not tainted:
            return ()
        claims = self._claims.by_index(BY_POOL, *_index_slice_by_pool(tainted[0]))
        return [key for claim in claims for key in self._pod_keys_using_claim(claim)]

    def _queue_keys_for_taint_rule_change(
        self, old: DeviceTaintRule | None, new: DeviceTaintRule | None
    ) -> Iterable[str]:
        """Enqueues the DeviceTaintRule and the affected pods. The rule goes first, so that its status can
        report the pods before they are evicted.
        """
        if old is not None and new is not None and old.spec == new.spec:
            return ()
        rule = old if new is None else new
        assert rule is not None
        found = [
            key
            for claim in self._claims
            if _rule_selects_claim(rule, claim)
            for key in self._pod_keys_using_claim(claim)
        ]
        return (*own_key(old, new), *found)

    async def reconcile(self, key: str) -> Result:
        if "/" not in key:
            return await self._sync_rule(key)
        pod = self._pods.get_by_key(key)
        was_marked = key in self._marked
        self._marked.discard(key)
        if pod is None or pod.metadata.deletion_timestamp is not None or is_pod_terminal(pod):
            return Result()
        found = list(self._find_eviction_reasons(pod, self._rules))
        if not found:
            if was_marked:
                self._record_event(pod, "Cancelling deletion")
            return Result()
        left = min(reason.time for reason in found) - self._environment.now()
        if left > 0:
            self._marked.add(key)
            return Result(left)
        await self._evict(pod)
        self._meter.record_timed_operation("pod_deletions_total", "pod_deletion_duration_seconds", -left)
        for name in dict.fromkeys(reason.rule.metadata.name for reason in found if reason.rule is not None):
            self._evicted[name] = self._evicted.get(name, 0) + 1
            self._environment.enqueue_after(name, STATUS_PERIOD)
        return Result()

    def _find_eviction_reasons(
        self, pod: Pod, rules: Iterable[DeviceTaintRule]
    ) -> Iterator[PodEvictionReason]:
        """Yields the taints that require the pod to be evicted."""
        if not pod.spec.node_name:
            return
        for key in resource_claim_keys(pod):
            claim = self._claims.get_by_key(key)
            if claim is not None and is_reserved_for(claim, pod):
                for result in get_device_allocation_results(claim):
                    slices = self._slices.by_index(BY_POOL, f"{result.driver}/{result.pool}")
                    yield from find_eviction_reasons(result, slices, rules)

    def _record_event(self, pod: Pod, text: str) -> None:
        self._environment.recorder.event(pod, NORMAL, "DeviceTaintManagerEviction", text)

    async def _evict(self, pod: Pod) -> None:
        self._record_event(pod, "Marking for deletion")
        why = "Device Taint manager: deleting due to NoExecute taint"
        await evict_pod(self._client, pod, "DeletionByDeviceTaintManager", why, self._environment.now())

    # DeviceTaintRule status

    async def _sync_rule(self, name: str) -> Result:
        rule = self._rules.get("", name)
        if rule is None:
            self._evicted.pop(name, None)
            return Result()
        known, now = find_condition(rule.status.conditions, IN_PROGRESS), self._environment.now()
        if known is not None and known.observed_generation == rule.metadata.generation:
            left = to_seconds(known.last_transition_time or time_from_unix_seconds(now)) + STATUS_PERIOD - now
            if left > 0:
                return Result(left)
        wanted = build_eviction_condition(rule, self._count_evictions(rule))
        since = None if known is None else known.last_transition_time
        if known is None or replace(wanted, last_transition_time=since) != known:
            wanted = replace(wanted, last_transition_time=time_from_unix_seconds(now))
            others = tuple(each for each in rule.status.conditions if each.type != IN_PROGRESS)
            status = replace(rule.status, conditions=(*others, wanted))
            await self._client.update_status(replace(rule, status=status))
        return Result(STATUS_PERIOD if wanted.status == "True" else None)

    def _count_evictions(self, rule: DeviceTaintRule) -> EvictionCounts:
        effect, evicted = rule.spec.taint.effect, self._evicted.get(rule.metadata.name, 0)
        if effect not in (NO_EXECUTE_EFFECT, "None"):
            return EvictionCounts((), evicted)
        strict = replace(
            rule, spec=replace(rule.spec, taint=replace(rule.spec.taint, effect=NO_EXECUTE_EFFECT))
        )
        claims = [claim for claim in self._claims if _rule_selects_claim(rule, claim)]
        users = {
            key: self._pods.get_by_key(key) for claim in claims for key in self._pod_keys_using_claim(claim)
        }
        pending = [
            pod
            for pod in users.values()
            if pod is not None
            and pod.metadata.deletion_timestamp is None
            and any(reason.rule is strict for reason in self._find_eviction_reasons(pod, (strict,)))
        ]
        pools = {
            key: keep_latest_generation_slices(self._slices.by_index(BY_POOL, key))
            for each in self._slices
            for key in _index_slice_by_pool(each)
        }
        published = sum(
            rule_selects_device(rule, each.spec.driver, each.spec.pool.name, device.name)
            for slices in pools.values()
            for each in slices
            for device in each.spec.devices
        )
        allocated = sum(
            rule_selects_device(rule, result.driver, result.pool, result.device)
            for claim in claims
            for result in get_device_allocation_results(claim)
        )
        return EvictionCounts(pending, evicted, published, allocated)

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(self._evicted, self._rules)


def _rule_selects_claim(rule: DeviceTaintRule, claim: ResourceClaim) -> bool:
    return any(
        rule_selects_device(rule, result.driver, result.pool, result.device)
        for result in get_device_allocation_results(claim)
    )
