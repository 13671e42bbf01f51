"""Computes how many pods may be evicted, for the status of each PodDisruptionBudget.

Modelled on pkg/controller/disruption.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import DISRUPTION_TARGET, is_pod_ready, is_pod_terminal, with_condition
from kube.api.types.core_v1 import Pod, PodCondition
from kube.api.types.policy_v1 import PodDisruptionBudget, PodDisruptionBudgetStatus
from kube.apimachinery.errors import ApiError, is_conflict
from kube.apimachinery.labels import SelectorError, from_label_selector, matches_if_selector_is_valid
from kube.apimachinery.meta.accessor import find_condition
from kube.apimachinery.time import time_from_unix_seconds, to_seconds
from kube.client.cache.by_selector import SELECTOR_INDEX, find_objects_that_select
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.disruption.budget import (
    build_fail_safe_status,
    calculate_status,
    find_disrupted_pods,
    format_selector_like_go,
    needs_expected_pod_count,
)
from kube.controllers.disruption.scale import OWNERS, ExpectedScaleFinder, UnknownScaleError
from kube.controllers.framework.interface import (
    Environment,
    InvalidObjectError,
    Result,
    Watch,
    describe_keys_missing_from_cache,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.status_writer import OwnStatusWriter

STALE_POD_PREFIX: Final = "~"
"""The work queue key prefix for pods whose DisruptionTarget condition may become stale."""
STALE_DISRUPTION_SECONDS: Final = 120.0


class DisruptionController:
    """Updates the status of PodDisruptionBudgets.

    A work queue key is a PodDisruptionBudget's ``namespace/name``. With the prefix ``~``, it instead names a
    pod whose DisruptionTarget condition may be stale.
    """

    name = "disruption"
    workers = 1

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._now = environment.now
        self._enqueue_after = environment.enqueue_after
        self._budgets = environment.listers.lister(PodDisruptionBudget)
        self._pods = environment.listers.lister(Pod)
        self._scale = ExpectedScaleFinder(environment.listers, environment.client)
        self._pacing = ReconcileThrottle(environment.monotonic)
        self._statuses = OwnStatusWriter(environment.client)

    def watches(self) -> Sequence[Watch[Any]]:
        return (
            Watch(PodDisruptionBudget, self._queue_keys_for_pdb_change, SELECTOR_INDEX),
            self._pacing.throttle_watch(Watch(Pod, self._queue_keys_for_pod_change), self._enqueue_after),
            *(Watch(kind) for kind in OWNERS.values()),
        )

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache((*self._pacing, *self._statuses), self._budgets)

    def _queue_keys_for_pdb_change(
        self, old: PodDisruptionBudget | None, new: PodDisruptionBudget | None
    ) -> Iterable[str]:
        keys = self._statuses.queue_key_unless_own_write(old, new)
        if new is not None and not new.status.expected_pods:
            return (meta_namespace_key(new),)  # as in Kubernetes, its Events are recorded once more
        return keys

    def _queue_keys_for_pod_change(self, old: Pod | None, new: Pod | None) -> Iterable[str]:
        pod = old if new is None else new
        assert pod is not None
        budgets = self._find_pdbs_for_pod(pod)
        if len(budgets) > 1 and (old is None or old.metadata.labels != pod.metadata.labels):
            self._warn_multiple_pdbs(pod, budgets[0])
        if old is not None and new is not None and not _changes_pod_counts(old, new):
            # Any change of a pod is an occasion to read its owner's scale again, which is not watched.
            budgets = list(filter(needs_expected_pod_count, budgets))
        elif old is not None and old.metadata.labels != pod.metadata.labels:
            budgets += self._find_pdbs_for_pod(old)
        keys = [meta_namespace_key(budget) for budget in budgets]
        if new is not None and _disruption_start_time(new) is not None:
            keys.append(f"{STALE_POD_PREFIX}{meta_namespace_key(new)}")
        return keys

    def _find_pdbs_for_pod(self, pod: Pod) -> list[PodDisruptionBudget]:
        metadata = pod.metadata
        return [
            budget
            for budget in find_objects_that_select(self._budgets, pod)
            if matches_if_selector_is_valid(budget.spec.selector, metadata.labels)
        ]

    def _warn_multiple_pdbs(self, pod: Pod, first: PodDisruptionBudget) -> None:
        """Warns that the pod matches several PodDisruptionBudgets, which makes it impossible to evict."""
        metadata = pod.metadata
        message = (
            f'Pod "{metadata.namespace}"/"{metadata.name}" matches multiple PodDisruptionBudgets.  '
            f'Chose "{first.metadata.name}" arbitrarily.'
        )
        self._recorder.event(pod, WARNING, "MultiplePodDisruptionBudgets", message)

    async def reconcile(self, key: str) -> Result:
        if key.startswith(STALE_POD_PREFIX):
            return Result(
                await self._reset_stale_disruption_condition(
                    self._pods.get_by_key(key.removeprefix(STALE_POD_PREFIX))
                )
            )
        budget = self._budgets.get_by_key(key)
        if budget is None:
            self._pacing.forget(key)
            return Result()
        generation = budget.metadata.generation
        if (early := self._pacing.defer_if_throttled(key, generation)) is not None:
            return early
        self._pacing.throttle_by_pod_count(
            key, generation, len(self._pods.objects_in_namespace(budget.metadata.namespace))
        )
        try:
            return Result(await self._sync_pdb(budget))
        except (UnknownScaleError, SelectorError, InvalidObjectError) as error:
            await self._update_status(budget, build_fail_safe_status(budget, error, self._now()))
            return Result()
        except ApiError as error:
            if not is_conflict(error):
                await self._update_status(budget, build_fail_safe_status(budget, error, self._now()))
            raise  # retry with backoff; upstream instead waits for a change or a resync

    async def _sync_pdb(self, budget: PodDisruptionBudget) -> float | None:
        """Updates the status, and returns the seconds until the next requeue. Raises ApiError, NoScaleError,
        SelectorError or InvalidObjectError.
        """
        now, say = self._now(), self._recorder.event
        try:
            selector = from_label_selector(budget.spec.selector)
        except SelectorError as error:
            say(budget, WARNING, "NoPods", f"Failed to get pods: {error}")
            raise
        pods = self._pods.list(selector, namespace=budget.metadata.namespace)
        if not pods:
            say(budget, NORMAL, "NoPods", "No matching pods found")
        expected = len(pods)
        if needs_expected_pod_count(budget):
            expected = await self._get_expected_pod_count(budget, pods)
        evicted = find_disrupted_pods(budget, pods, now)
        for pod in evicted.late:
            # The namespace appears twice on purpose, to match a mistake in upstream's message.
            namespace = budget.metadata.namespace
            message = f"Pod was expected by PDB {namespace}/{namespace} to be deleted but it wasn't"
            say(pod, WARNING, "NotDeleted", message)
        await self._update_status(budget, calculate_status(budget, pods, expected, evicted.pods, now))
        return evicted.wait

    async def _get_expected_pod_count(self, budget: PodDisruptionBudget, pods: Sequence[Pod]) -> int:
        """Returns the expected pod count. Raises ApiError or NoScaleError."""
        try:
            expected, unmanaged = await self._scale.get_expected_scale(pods)
        except (ApiError, UnknownScaleError) as error:
            message = f"Failed to calculate the number of expected pods: {error}"
            self._recorder.event(budget, WARNING, "CalculateExpectedPodCountFailed", message)
            raise
        if unmanaged:
            message = (
                f"Pods selected by this PodDisruptionBudget (selector: {format_selector_like_go(budget.spec.selector)}) were found to be "
                "unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may result in "
                'undefined behavior. To account for these pods please set ".spec.minAvailable" field of the PDB to an '
                "integer value."
            )
            self._recorder.event(budget, WARNING, "UnmanagedPods", message)
        return expected

    async def _update_status(self, budget: PodDisruptionBudget, status: PodDisruptionBudgetStatus) -> None:
        if status != budget.status:
            await self._statuses.write(budget, status)

    async def _reset_stale_disruption_condition(self, pod: Pod | None) -> float | None:
        """Sets the pod's DisruptionTarget condition to False if the pod was not deleted within
        ``STALE_DISRUPTION_SECONDS``. Returns the seconds left until that timeout, if any.
        """
        since = None if pod is None else _disruption_start_time(pod)
        if pod is None or since is None:
            return None
        left = since + STALE_DISRUPTION_SECONDS - self._now()
        if left > 0:
            return left
        condition = PodCondition(
            type=DISRUPTION_TARGET, status="False", observed_generation=pod.metadata.generation
        )
        status = with_condition(pod.status, condition, time_from_unix_seconds(self._now()))
        await self._client.update_status(replace(pod, status=status))
        return None


def _changes_pod_counts(old: Pod, new: Pod) -> bool:
    return (
        old.metadata.labels != new.metadata.labels
        or old.metadata.deletion_timestamp != new.metadata.deletion_timestamp
        or (new.metadata.deletion_timestamp is None and is_pod_ready(old) != is_pod_ready(new))
    )


def _disruption_start_time(pod: Pod) -> float | None:
    """Returns the time at which the pod was marked as a disruption target, or None if it is unmarked,
    terminated or being deleted.
    """
    condition = find_condition(pod.status.conditions, DISRUPTION_TARGET)
    if condition is None or condition.status != "True" or condition.reason == "TerminationByKubelet":
        return None
    if pod.metadata.deletion_timestamp is not None or is_pod_terminal(pod):
        return None
    return 0.0 if condition.last_transition_time is None else to_seconds(condition.last_transition_time)
