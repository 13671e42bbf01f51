"""Maintains a StatefulSet's pods and their PVCs. Modelled on pkg/controller/statefulset."""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from kube.api.helpers.pods import DISRUPTION_TARGET
from kube.api.types.apps_v1 import ControllerRevision, StatefulSet
from kube.api.types.core_v1 import PersistentVolumeClaim, Pod, PodTemplateSpec
from kube.apimachinery.errors import ApiError, is_already_exists, is_not_found
from kube.apimachinery.meta.accessor import has_condition, is_controlled_by
from kube.client.cache.by_selector import SELECTOR_INDEX
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.client.workqueue import NotYetError
from kube.controllers.framework.dependents import OwnerKeyMapper, changes_replica_state
from kube.controllers.framework.history import (
    RevisionHistory,
    decode_template,
    get_history_limit,
    make_revision_event_handler,
)
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    delete,
    describe_keys_missing_from_cache,
)
from kube.controllers.framework.ownership import (
    INDEXES,
    ControllerRefManager,
    parse_owner_selector,
    validate_owner_selector,
)
from kube.controllers.framework.pacing import ReconcileThrottle
from kube.controllers.framework.pod_control import BURST, slow_start_batch_sizes
from kube.controllers.framework.replacement import ReplacementBackoff, failed_before_running, shortest_delay
from kube.controllers.framework.status_writer import OwnStatusWriter
from kube.controllers.statefulset.identity import (
    build_pod,
    build_pvcs,
    get_ordinal,
    has_identity_label,
    is_named_after,
    pvc_name,
    split_pod_name,
    with_identity_labels,
)
from kube.controllers.statefulset.plan import (
    StatefulSetPlan,
    StatefulSetSnapshot,
    calculate_status,
    get_pod_revision,
    plan_next_pod_actions,
    seconds_until_available,
)
from kube.controllers.statefulset.retention import (
    deletes_pvcs_on_scale_down,
    desired_owner_references,
    has_other_controller,
    is_owned_by_previous_pod,
    policy_deletes_pvcs,
)

REVISION_HASH: Final = "controller.kubernetes.io/hash"
DELAY_PER_POD: Final = 1e-4
"""The delay between two reconciles of a StatefulSet, in seconds per pod. It is higher than for other
controllers, because a StatefulSet's pods take longer to check.
"""


class PVCTerminatingError(NotYetError):
    """A PVC that a new pod needs is being deleted."""


class StatefulSetController:
    """Reconciles StatefulSets. Work queue keys are ``namespace/name``."""

    name = "statefulset"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._client = environment.client
        self._sets = environment.listers.lister(StatefulSet)
        self._pods = environment.listers.lister(Pod)
        self._claims = environment.listers.lister(PersistentVolumeClaim)
        self._refs = ControllerRefManager(environment.client, environment.gather)
        revisions = environment.listers.lister(ControllerRevision)
        self._history = RevisionHistory(environment.client, self._refs, revisions, REVISION_HASH)
        self._pacing = ReconcileThrottle(environment.monotonic, pace=DELAY_PER_POD)
        self._statuses = OwnStatusWriter(environment.client)
        self._replacements = ReplacementBackoff(environment.monotonic)
        self._evicted: dict[str, set[str]] = {}
        """The pods that were evicted before they ran, by StatefulSet key. They are remembered here, because
        they may be gone from the cache by the next reconcile.
        """

    def watches(self) -> Sequence[Watch[Any]]:
        observe = partial(OwnerKeyMapper, "StatefulSet", "apps", self._sets, parse_owner_selector)
        pods = partial(self._owner_keys_for_pod_change, observe())
        return (
            Watch(StatefulSet, self._queue_keys_for_set_change, SELECTOR_INDEX),
            self._pacing.throttle_watch(Watch(Pod, pods, INDEXES), self._environment.enqueue_after),
            Watch(ControllerRevision, make_revision_event_handler(observe()), INDEXES),
            Watch(PersistentVolumeClaim, self._queue_keys_for_pvc_change),
        )

    def _queue_keys_for_set_change(self, old: StatefulSet | None, new: StatefulSet | None) -> Iterable[str]:
        keys = self._statuses.queue_key_unless_own_write(old, new)
        if old is not None and new is not None and old.status.current_revision != new.status.current_revision:
            return (meta_namespace_key(new),)  # the previous revision may have to be deleted now
        return keys

    def _owner_keys_for_pod_change(
        self, observe: OwnerKeyMapper[StatefulSet], old: Pod | None, new: Pod | None
    ) -> Iterable[str]:
        """Returns the keys of the StatefulSets to reconcile after a pod change."""
        if old is not None and new is not None and not changes_replica_state(old, new):
            return ()
        found = tuple(observe(old, new))
        if new is not None:
            return found
        assert old is not None
        if failed_before_running(old) and has_condition(old.status.conditions, DISRUPTION_TARGET):
            for key in found:
                self._evicted.setdefault(key, set()).add(old.metadata.name)
        if found:
            return found
        # A deleted pod `web-0` without an owner may have blocked StatefulSet `web` from using that name.
        namespace, name = old.metadata.namespace, old.metadata.name.rpartition("-")[0]
        waiting = self._sets.get(namespace, name)
        return () if waiting is None else (meta_namespace_key(waiting),)

    def _queue_keys_for_pvc_change(
        self, old: PersistentVolumeClaim | None, new: PersistentVolumeClaim | None
    ) -> Iterable[str]:
        """Enqueues the StatefulSets that may have to recreate a deleted PVC."""
        if new is not None:
            return ()
        assert old is not None
        name = old.metadata.name
        sets = self._sets.objects_in_namespace(old.metadata.namespace)
        # The name is TEMPLATE-SET-ORDINAL, and the first two parts may contain dashes.
        words = name.split("-")
        candidates = ("-".join(words[start:-1]) for start in range(1, len(words) - 1))
        return [
            meta_namespace_key(each)
            for each in filter(None, map(sets.get, candidates))
            for template in each.spec.volume_claim_templates
            if name.startswith(f"{template.metadata.name}-{each.metadata.name}-")
        ]

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(
            (*self._pacing, *self._statuses, *self._replacements, *self._evicted), self._sets
        )

    async def reconcile(self, key: str) -> Result:
        stateful_set = self._sets.get_by_key(key)
        if stateful_set is None:
            self._pacing.forget(key)
            self._replacements.forget(key)
            self._evicted.pop(key, None)
            return Result()
        if (early := self._pacing.defer_if_throttled(key, stateful_set.metadata.generation)) is not None:
            return early
        if stateful_set.spec.update_strategy.type == "Recreate":
            # Controllers can't read feature gates, so assume that StatefulSetRecreateStrategy is off, its
            # default.
            why = "uses Recreate strategy but feature gate StatefulSetRecreateStrategy is disabled"
            self._environment.recorder.event(
                stateful_set, WARNING, "UnknownStrategy", f"statefulset {key} {why}"
            )
            return Result()
        return Result(await self._sync_stateful_set(key, stateful_set))

    async def _sync_stateful_set(self, key: str, stateful_set: StatefulSet) -> float | None:
        """Syncs one StatefulSet, and returns the seconds until it is requeued."""
        selector = parse_owner_selector(stateful_set)
        validate_owner_selector(stateful_set, selector)
        update, surplus, old = await self._history.sync_revisions(stateful_set)
        revisions = {each.metadata.name: each for each in (*old, *surplus, update)}
        current = revisions.get(stateful_set.status.current_revision, update)
        pods = await self._refs.claim(
            stateful_set, selector, self._pods, Pod, is_member=partial(is_named_after, stateful_set)
        )
        numbered = {split_pod_name(pod.metadata.name)[1]: pod for pod in pods}
        view = StatefulSetSnapshot(
            stateful_set, numbered, current.metadata.name, update.metadata.name, self._environment.now()
        )
        templates = {each.metadata.name: decode_template(each) for each in (current, update)}
        step = plan_next_pod_actions(view)
        wait = self._apply_replacement_backoff(key, step)
        revised, error = await self._apply_plan(view, step, templates)
        self._pacing.throttle_by_pod_count(key, stateful_set.metadata.generation, len(pods))
        created = self._find_created_pods(stateful_set, step.create)
        status = calculate_status(replace(view, pods=numbered | created), revised)
        if status != replace(stateful_set.status, conditions=()):
            await self._statuses.write(stateful_set, status)
        if error is not None:
            raise error
        await self._delete_old_revisions(view, (*old, *surplus), pods)
        return shortest_delay(wait, seconds_until_available(view))

    def _find_created_pods(self, stateful_set: StatefulSet, ordinals: Iterable[int]) -> dict[int, Pod]:
        """The status counts these at once. Otherwise it would be outdated when it is written."""
        meta = stateful_set.metadata
        return {
            ordinal: pod
            for ordinal in ordinals
            if (pod := self._pods.get(meta.namespace, f"{meta.name}-{ordinal}")) is not None
            and is_controlled_by(pod, stateful_set)
        }

    def _apply_replacement_backoff(self, key: str, step: StatefulSetPlan) -> float | None:
        """Removes the pod replacements that must still wait from the plan. Returns the shortest wait in
        seconds.
        """
        created = {f"{key.rpartition('/')[2]}-{ordinal}": ordinal for ordinal in step.create}
        evicted = self._evicted.get(key, set())
        # Back off only for pods that were rejected or evicted before they ran.
        names = [pod.metadata.name for pod in step.ended if failed_before_running(pod)]
        names += [name for name in created if name in evicted]
        waits = {name: self._replacements.reserve_replacement_or_get_delay(key, name) for name in names}
        evicted.difference_update(name for name, wait in waits.items() if not wait)
        step.ended = [pod for pod in step.ended if not waits.get(pod.metadata.name)]
        step.create = [ordinal for name, ordinal in created.items() if not waits.get(name)]
        return shortest_delay(*(wait or None for wait in waits.values()))

    async def _delete_old_revisions(
        self, view: StatefulSetSnapshot, old: Sequence[ControllerRevision], pods: Iterable[Pod]
    ) -> None:
        """Deletes unused revisions beyond the history limit, oldest first."""
        limit = get_history_limit(view.stateful_set)
        if len(old) <= limit:
            return
        live = {view.current, view.update, *map(get_pod_revision, pods)}
        unused = sorted(
            (each for each in old if each.metadata.name not in live), key=lambda each: each.revision
        )
        for each in unused[: max(0, len(unused) - limit)]:
            await delete(self._client, each)

    # Pods

    async def _apply_plan(
        self, view: StatefulSetSnapshot, step: StatefulSetPlan, templates: dict[str, PodTemplateSpec]
    ) -> tuple[int, Exception | None]:
        """Executes the plan. Returns the number of pods that were deleted for an update, and the first error."""
        stateful_set = view.stateful_set
        calls: list[Callable[[], Awaitable[object]]] = []
        for ordinal in step.create:
            revision = view.revision_for(ordinal)
            pod = build_pod(stateful_set, templates[revision], revision, ordinal)
            calls.append(partial(self._create_pod, stateful_set, pod, ordinal))
        calls += [
            partial(self._repair_pod, stateful_set, pod)
            for pod in self._find_pods_to_repair(stateful_set, step.keep)
        ]
        calls += [partial(self._update_pvc_owners, stateful_set, pod) for pod in step.scaled_down]
        error = await self._run_in_slow_start_batches(calls)
        if error is None:
            doomed = (*step.ended, *step.delete)[:BURST]
            error = await self._run_in_slow_start_batches(
                [partial(self._delete_pod, stateful_set, pod) for pod in doomed]
            )
        if error is None:
            error = await self._run_in_slow_start_batches(
                [partial(self._delete_pod, stateful_set, pod) for pod in step.revise]
            )
            return len(step.revise), error
        return 0, error

    async def _run_in_slow_start_batches(
        self, calls: Sequence[Callable[[], Awaitable[object]]]
    ) -> Exception | None:
        """Runs the calls in slow-start batches, and returns the first error without starting further batches."""
        done = 0
        for size in slow_start_batch_sizes(len(calls)):
            for result in await self._environment.gather(calls[done : done + size]):
                if isinstance(result, Exception):
                    return result
            done += size
        return None

    async def _create_pod(self, stateful_set: StatefulSet, pod: Pod, ordinal: int) -> None:
        if deletes_pvcs_on_scale_down(stateful_set):
            held = self._get_pod_pvcs(stateful_set, pod)
            if any(each is not None and is_owned_by_previous_pod(each, pod) for each in held):
                return  # wait until the previous pod's PVC is deleted, which requeues the StatefulSet
        try:
            await self._create_missing_pvcs(stateful_set, pod, ordinal)
            pod = await self._client.create(pod)
        except (ApiError, NotYetError) as error:
            if not (isinstance(error, ApiError) and is_already_exists(error)):
                self._record_event("Create", stateful_set, f"Pod {pod.metadata.name}", error)
            raise
        self._record_event("Create", stateful_set, f"Pod {pod.metadata.name}", None)
        await self._update_pvc_owners(stateful_set, pod)

    async def _delete_pod(self, stateful_set: StatefulSet, pod: Pod) -> None:
        try:
            await self._client.delete(Pod, pod.metadata.name, namespace=pod.metadata.namespace)
        except ApiError as error:
            if not is_not_found(error):
                self._record_event("Delete", stateful_set, f"Pod {pod.metadata.name}", error)
                raise
        self._record_event("Delete", stateful_set, f"Pod {pod.metadata.name}", None)

    def _find_pods_to_repair(self, stateful_set: StatefulSet, pods: Iterable[Pod]) -> list[Pod]:
        """Returns the pods that lack an identity label, lack a PVC, or have a PVC with the wrong owners."""
        is_settled = stateful_set.status.observed_generation == stateful_set.metadata.generation
        checks_all = not is_settled or policy_deletes_pvcs(stateful_set)
        return [
            pod
            for pod in pods
            if not has_identity_label(pod)
            or ((checks_all or pod.status.phase == "Pending") and self._pvcs_need_repair(stateful_set, pod))
        ]

    def _pvcs_need_repair(self, stateful_set: StatefulSet, pod: Pod) -> bool:
        held = self._get_pod_pvcs(stateful_set, pod)
        return (None in held and pod.status.phase == "Pending") or any(
            claim is not None
            and desired_owner_references(claim, stateful_set, pod) != claim.metadata.owner_references
            for claim in held
        )

    def _get_pod_pvcs(self, stateful_set: StatefulSet, pod: Pod) -> list[PersistentVolumeClaim | None]:
        """Returns the pod's PVCs from the cache, with None for each missing PVC."""
        metadata = pod.metadata
        return [
            self._claims.get(metadata.namespace, pvc_name(template, metadata.name))
            for template in stateful_set.spec.volume_claim_templates
        ]

    async def _repair_pod(self, stateful_set: StatefulSet, pod: Pod) -> None:
        """Repairs an existing pod's PVCs, and the identity labels of an adopted pod."""
        ordinal = get_ordinal(stateful_set, pod)
        assert ordinal is not None
        if pod.status.phase == "Pending" and pod.metadata.deletion_timestamp is None:
            await self._create_missing_pvcs(stateful_set, pod, ordinal)
        await self._update_pvc_owners(stateful_set, pod)
        if not has_identity_label(pod):
            await self._client.update(with_identity_labels(pod, ordinal))
            self._record_event("Update", stateful_set, f"Pod {pod.metadata.name}", None)

    # PVCs

    async def _create_missing_pvcs(self, stateful_set: StatefulSet, pod: Pod, ordinal: int) -> None:
        """Creates the pod's missing PVCs. Raises ApiError or ``PVCTerminatingError``."""
        for claim in build_pvcs(stateful_set, ordinal).values():
            name = claim.metadata.name
            held = self._claims.get(claim.metadata.namespace, name)
            if held is not None:
                if held.metadata.deletion_timestamp is not None:
                    raise PVCTerminatingError(f"pvc {name} is being deleted")
                continue
            what = f"Claim {name} Pod {pod.metadata.name}"
            try:
                await self._client.create(claim)
            except ApiError as error:
                if is_already_exists(error):
                    continue
                self._record_event("Create", stateful_set, what.replace(" Pod", " for Pod"), error)
                raise
            self._record_event("Create", stateful_set, what, None, "success")

    async def _update_pvc_owners(self, stateful_set: StatefulSet, pod: Pod) -> None:
        """Updates the owner references of the pod's PVCs according to the retention policy."""
        for claim in self._get_pod_pvcs(stateful_set, pod):
            if claim is None:
                continue
            references = desired_owner_references(claim, stateful_set, pod)
            if references == claim.metadata.owner_references:
                continue
            if has_other_controller(claim, stateful_set, pod):
                message = (
                    f"PersistentVolumeClaim {claim.metadata.name} has a conflicting OwnerReference that acts as a "
                    "manging controller, the retention policy is ignored for this claim"
                )
                self._environment.recorder.event(stateful_set, WARNING, "ConflictingController", message)
            metadata = replace(claim.metadata, owner_references=references)
            await self._client.update(replace(claim, metadata=metadata))

    def _record_event(
        self,
        verb: str,
        stateful_set: StatefulSet,
        what: str,
        error: Exception | None,
        end: str = "successful",
    ) -> None:
        text = f"{verb} {what} in StatefulSet {stateful_set.metadata.name}"
        event = self._environment.recorder.event
        if error is None:
            event(stateful_set, NORMAL, f"Successful{verb}", f"{text} {end}")
        else:
            event(stateful_set, WARNING, f"Failed{verb}", f"{text} failed error: {error}")
