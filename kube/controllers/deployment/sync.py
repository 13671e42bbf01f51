"""The state and the writes of a single Deployment reconcile."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from kube.api.types.apps_v1 import Deployment, DeploymentCondition, DeploymentStatus, ReplicaSet
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, is_already_exists
from kube.apimachinery.gofmt import quote
from kube.apimachinery.meta.accessor import find_condition, is_controlled_by
from kube.client.events import NORMAL, WARNING
from kube.client.workqueue import NotYetError
from kube.controllers.deployment import progress, revisions, rollout
from kube.controllers.deployment.arithmetic import is_rolling_update, new_replica_set_size, spec_replicas
from kube.controllers.deployment.progress import PROGRESSING
from kube.controllers.deployment.rollout import ReplicaSetScaleAction
from kube.controllers.framework.interface import Environment, delete
from kube.controllers.framework.pod_control import is_namespace_terminating

SCALING_EVENT_REASON: Final = "ScalingReplicaSet"


class TemplateCollisionError(NotYetError):
    """Raised when a ReplicaSet with a different template already has the new ReplicaSet's name. The next
    reconcile picks another name.
    """


class DeploymentSync:
    """Reconciles one Deployment. ``sets`` are its ReplicaSets, and ``pods_of`` returns the pods of a ReplicaSet."""

    def __init__(
        self,
        environment: Environment,
        deployment: Deployment,
        sets: Iterable[ReplicaSet],
        pods_of: Callable[[ReplicaSet], Sequence[Pod]],
    ) -> None:
        self._environment = environment
        self._client = environment.client
        self._pods_of = pods_of
        self._deployment = deployment
        self._sets = {each.metadata.name: each for each in sets}

    async def run(self) -> float | None:
        """Reconciles the Deployment. If a progress deadline is running, returns the seconds until the
        Deployment must be checked again.
        """
        if self._deployment.metadata.deletion_timestamp is not None:
            await self._sync_status_only(
                revisions.find_new_replica_set(self._deployment, self._sets.values())
            )
            return None
        await self._sync_paused_condition()
        deployment = self._deployment
        if deployment.spec.paused or rollout.is_scaling_event(deployment, self._sets.values()):
            await self._scale_without_rollout()
            return None
        if is_rolling_update(deployment):
            return await self._run_rolling_update()
        return await self._run_recreate_strategy()

    # Strategies

    async def _scale_without_rollout(self) -> None:
        """Scales without rolling out, which happens while the Deployment is paused or when only its size has
        changed.
        """
        new, old = await self._find_new_and_old_sets()
        await self._apply_scale_steps(rollout.plan_scaling(self._deployment, new, old))
        if self._deployment.spec.paused:
            await self._delete_old_replica_sets(new)
        await self._sync_status_only(new)

    async def _run_rolling_update(self) -> float | None:
        new = await self._ensure_new_replica_set()
        name, old = new.metadata.name, self._old_replica_sets(new)
        scaled = await self._apply_scale_steps(
            rollout.plan_new_replica_set_scaling(self._deployment, new, old)
        )
        if not scaled:
            scaled = await self._apply_scale_steps(
                rollout.plan_old_replica_set_scale_down(self._deployment, self._sets[name], old)
            )
        return await self._sync_rollout_status(self._sets[name], scaled=scaled)

    async def _run_recreate_strategy(self) -> float | None:
        new, old = await self._find_new_and_old_sets()
        if await self._apply_scale_steps(rollout.plan_scaling_old_sets_to_zero(old)):
            return await self._sync_rollout_status(new, scaled=True)
        pods = [pod for each in old for pod in self._pods_of(each)]
        if rollout.are_old_pods_running(old, pods):
            return await self._sync_rollout_status(new, scaled=True)
        new = new if new is not None else await self._ensure_new_replica_set()
        name = new.metadata.name
        if spec_replicas(new) != spec_replicas(self._deployment):
            await self._apply_scale_steps([ReplicaSetScaleAction(name, spec_replicas(self._deployment))])
        return await self._sync_rollout_status(self._sets[name], scaled=False)

    async def _sync_rollout_status(self, new: ReplicaSet | None, *, scaled: bool) -> float | None:
        if not scaled and progress.is_rollout_complete(self._deployment, self._deployment.status):
            await self._delete_old_replica_sets(new)
        now = self._environment.now()
        status = progress.calculate_rollout_status(self._deployment, self._all_replica_sets(), new, now)
        if status != self._deployment.status:
            await self._update_status(status=status)
        return progress.seconds_until_deadline(self._deployment, status, now)

    async def _sync_status_only(self, new: ReplicaSet | None) -> None:
        if new is not None:
            new = self._sets.get(new.metadata.name)
        now = self._environment.now()
        status = progress.calculate_status(self._deployment, self._all_replica_sets(), new, now)
        if status != self._deployment.status:
            await self._update_status(status=status)

    # ReplicaSet operations

    def _all_replica_sets(self) -> list[ReplicaSet]:
        return list(self._sets.values())

    def _old_replica_sets(self, new: ReplicaSet | None) -> list[ReplicaSet]:
        return revisions.find_old_replica_sets(self._sets.values(), new)

    async def _find_new_and_old_sets(self) -> tuple[ReplicaSet | None, list[ReplicaSet]]:
        """Returns the new ReplicaSet (or None) and the old ones, after updating the new one's revision annotations."""
        new = revisions.find_new_replica_set(self._deployment, self._sets.values())
        old = self._old_replica_sets(new)
        if new is not None:
            new = await self._update_revision(new, old)
        return new, old

    async def _ensure_new_replica_set(self) -> ReplicaSet:
        new, old = await self._find_new_and_old_sets()
        return await self._create_replica_set(old) if new is None else new

    async def _update_revision(self, found: ReplicaSet, old: Sequence[ReplicaSet]) -> ReplicaSet:
        wanted = revisions.with_updated_revision_annotations(
            self._deployment, found, revisions.next_revision(old)
        )
        if wanted is not found:
            return await self._update_replica_set(wanted)
        condition = None
        status = self._deployment.status
        if (
            progress.has_progress_deadline(self._deployment)
            and find_condition(status.conditions, PROGRESSING) is None
        ):
            message = f"Found new replica set {quote(found.metadata.name)}"
            condition = self._build_progressing_condition("True", progress.FOUND_NEW_REPLICA_SET, message)
        await self._update_status(condition=condition, revision=revisions.get_revision(found))
        return found

    async def _create_replica_set(self, old: Sequence[ReplicaSet]) -> ReplicaSet:
        deployment = self._deployment
        revision = revisions.next_revision(old)
        size = new_replica_set_size(deployment, old, 0)
        wanted = revisions.build_replica_set(deployment, revision, size)
        name = wanted.metadata.name
        try:
            created = self._sets[name] = await self._client.create(wanted)
        except ApiError as error:
            created = self._sets[name] = await self._handle_create_error(wanted, error)
            await self._update_status(revision=revision)
            return created
        if size > 0:
            self._record_event(NORMAL, SCALING_EVENT_REASON, f"Scaled up replica set {name} from 0 to {size}")
        condition = None
        if progress.has_progress_deadline(deployment):
            message = f"Created new replica set {quote(name)}"
            condition = self._build_progressing_condition("True", progress.NEW_REPLICA_SET, message)
        await self._update_status(condition=condition, revision=revision)
        return created

    async def _handle_create_error(self, wanted: ReplicaSet, error: ApiError) -> ReplicaSet:
        """Handles a failed create. Returns the existing ReplicaSet if it has the same owner and template, and
        raises otherwise.
        """
        deployment, name = self._deployment, wanted.metadata.name
        if is_already_exists(error):
            found = await self._client.get(ReplicaSet, name, namespace=deployment.metadata.namespace)
            if is_controlled_by(found, deployment) and revisions.templates_equal_ignoring_hash(
                found.spec.template, wanted.spec.template
            ):
                return found
            count = (deployment.status.collision_count or 0) + 1
            await self._update_status(status=replace(deployment.status, collision_count=count))
            raise TemplateCollisionError(f"{name} has another template") from error
        if not is_namespace_terminating(error):
            message = f"Failed to create new replica set {quote(name)}: {error}"
            if progress.has_progress_deadline(deployment):
                await self._update_status(
                    condition=self._build_progressing_condition("False", progress.CREATE_ERROR, message)
                )
            self._record_event(WARNING, progress.CREATE_ERROR, message)
        raise error

    async def _apply_scale_steps(self, steps: Iterable[ReplicaSetScaleAction]) -> bool:
        """Applies the scaling steps, and returns whether any size changed."""
        changed = False
        for step in steps:
            before = self._sets[step.name]
            after = revisions.with_replicas(before, step.replicas, self._deployment)
            if after is before:
                continue
            await self._update_replica_set(after)
            size = spec_replicas(before)
            if size != step.replicas:
                changed = True
                way = "up" if step.replicas > size else "down"
                self._record_event(
                    NORMAL,
                    SCALING_EVENT_REASON,
                    f"Scaled {way} replica set {step.name} from {size} to {step.replicas}",
                )
        return changed

    async def _update_replica_set(self, replica_set: ReplicaSet) -> ReplicaSet:
        stored = await self._client.update(replica_set)
        self._sets[stored.metadata.name] = stored
        return stored

    async def _delete_old_replica_sets(self, new: ReplicaSet | None) -> None:
        for each in revisions.find_replica_sets_to_delete(self._deployment, self._old_replica_sets(new)):
            await delete(self._client, each)

    # Deployment status updates

    async def _sync_paused_condition(self) -> None:
        status = self._deployment.status
        conditions = progress.update_paused_condition(self._deployment, self._environment.now())
        if conditions != status.conditions:
            await self._update_status(status=replace(status, conditions=conditions))

    async def _update_status(
        self,
        *,
        status: DeploymentStatus | None = None,
        condition: DeploymentCondition | None = None,
        revision: int = 0,
    ) -> None:
        """Writes the given status, condition and revision annotation, unless nothing would change."""
        deployment = self._deployment
        status = deployment.status if status is None else status
        if condition is not None:
            conditions = progress.with_condition(status.conditions, condition)
            status = replace(status, conditions=conditions)
        metadata = deployment.metadata
        if revision and metadata.annotations.get(revisions.REVISION) != str(revision):
            annotations = {**metadata.annotations, revisions.REVISION: str(revision)}
            metadata = replace(metadata, annotations=annotations)
        if status is deployment.status and metadata is deployment.metadata:
            return
        self._deployment = await self._client.update_status(
            replace(deployment, metadata=metadata, status=status)
        )

    def _build_progressing_condition(self, status: str, reason: str, message: str) -> DeploymentCondition:
        return progress.new_condition(PROGRESSING, status, reason, message, self._environment.now())

    def _record_event(self, type_: str, reason: str, message: str) -> None:
        self._environment.recorder.event(self._deployment, type_, reason, message)
