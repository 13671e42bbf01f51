"""Scales the targets of HorizontalPodAutoscalers.

Modelled on reconcileAutoscaler in pkg/controller/podautoscaler/horizontal.go.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kube.api.resources import Resource
from kube.api.types.autoscaling_v1 import Scale
from kube.api.types.autoscaling_v2 import (
    HorizontalPodAutoscaler,
    HorizontalPodAutoscalerCondition,
    HorizontalPodAutoscalerStatus,
    MetricStatus,
)
from kube.api.types.core_v1 import Pod
from kube.apimachinery.errors import ApiError, is_conflict
from kube.apimachinery.label_index import SelectorIndex
from kube.apimachinery.labels import Selector, SelectorError, parse_label_selector
from kube.apimachinery.meta.accessor import find_condition, has_condition, set_condition
from kube.apimachinery.time import time_from_unix_seconds
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import (
    Environment,
    Result,
    Watch,
    describe_keys_missing_from_cache,
    own_key,
)
from kube.controllers.framework.metrics import ControllerMetrics
from kube.controllers.podautoscaler.rules import (
    ScalingHistory,
    apply_scaling_limits,
    history_retention_seconds,
    stabilize_recommendation,
)
from kube.controllers.podautoscaler.sources import (
    MetricEvaluationContext,
    MetricEvaluationError,
    MetricReplicaProposal,
    TargetPods,
    compute_replicas_for_metric,
)

PERIOD: Final = 15.0
"""The seconds between two metric queries."""
ABLE_TO_SCALE: Final = "AbleToScale"
ACTIVE: Final = "ScalingActive"
LIMITED: Final = "ScalingLimited"
DISABLED: Final = "ScalingDisabled"
SCALED_TO_ZERO: Final = "ScaledToZero"
"""The condition that records that the autoscaler scaled its target to zero. If a target has zero replicas
without this condition, a user scaled it down, and autoscaling stops.
"""
_BELOW_MINIMUM: Final = "Current number of replicas below Spec.MinReplicas"


class NoScaleError(Exception):
    """The autoscaler's target has no scale subresource."""


class _AutoscalerStatusBuilder:
    """Collects the status during one evaluation of an autoscaler."""

    def __init__(self, autoscaler: HorizontalPodAutoscaler, now: float, monotonic: float) -> None:
        self.autoscaler = autoscaler
        self.now = now
        self.monotonic = monotonic
        self.conditions = autoscaler.status.conditions
        self.metrics: tuple[MetricStatus, ...] = ()
        self.action = self.error = "none"
        """The values of the ``action`` and ``error`` labels in the HPA controller's Prometheus metrics."""

    def update_condition(self, type_: str, status: bool, reason: str, message: str) -> bool:
        """Sets a condition, and returns whether it differs from the condition in the stored status."""
        if not status and type_ not in (LIMITED, SCALED_TO_ZERO) and reason != DISABLED:
            self.error = "internal"
        condition = HorizontalPodAutoscalerCondition(
            type=type_, status=str(status), reason=reason, message=message
        )
        self.conditions = set_condition(self.conditions, condition, time_from_unix_seconds(self.now))
        last = find_condition(self.autoscaler.status.conditions, type_)
        return last is None or (last.status, last.message) != (condition.status, message)

    def build_status(
        self, current: int, desired: int | None = None, *, rescaled: bool = False
    ) -> HorizontalPodAutoscalerStatus:
        last = self.autoscaler.status
        return HorizontalPodAutoscalerStatus(
            observed_generation=self.autoscaler.metadata.generation,
            current_replicas=current,
            desired_replicas=last.desired_replicas if desired is None else desired,
            last_scale_time=time_from_unix_seconds(self.now) if rescaled else last.last_scale_time,
            current_metrics=self.metrics,
            conditions=self.conditions,
        )


def _queue_keys_for_autoscaler_change(
    old: HorizontalPodAutoscaler | None, new: HorizontalPodAutoscaler | None
) -> Iterable[str]:
    """Ignores status-only updates, so that the controller's own writes do not requeue an autoscaler."""
    return () if old is not None and new is not None and old.spec == new.spec else own_key(old, new)


class HorizontalPodAutoscalerController:
    """Checks each HorizontalPodAutoscaler every 15 seconds. Work queue keys are ``namespace/name``. A
    persistent failure is recorded as an event only once.
    """

    name = "horizontalpodautoscaling"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._environment = environment
        self._autoscalers = environment.listers.lister(HorizontalPodAutoscaler)
        self._pods = environment.listers.lister(Pod)
        self._histories: dict[str, ScalingHistory] = {}
        self._selectors: dict[str, Selector] = {}
        self._selector_index = SelectorIndex[str]()
        self._meter = ControllerMetrics(environment.metrics, "horizontal_pod_autoscaler_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return Watch(HorizontalPodAutoscaler, _queue_keys_for_autoscaler_change), Watch(
            Pod, lambda _old, _new: ()
        )

    def differences(self) -> Iterable[str]:
        return describe_keys_missing_from_cache(self._histories, self._autoscalers)

    async def reconcile(self, key: str) -> Result:
        autoscaler = self._autoscalers.get_by_key(key)
        if autoscaler is None:
            self._histories.pop(key, None)
            self._selectors.pop(key, None)
            self._selector_index.discard(key)
            return Result()
        look = _AutoscalerStatusBuilder(autoscaler, self._environment.now(), self._environment.monotonic())
        try:
            status = await self._reconcile_autoscaler(key, look)
        except Exception:
            look.error = "internal"
            raise
        finally:
            took, labels = self._environment.monotonic() - look.monotonic, (look.action, look.error)
            self._meter.record_timed_operation(
                "reconciliations_total", "reconciliation_duration_seconds", took, *labels
            )
        if status != autoscaler.status:
            await self._client.update_status(replace(autoscaler, status=status))
        return Result(PERIOD)

    async def _reconcile_autoscaler(
        self, key: str, look: _AutoscalerStatusBuilder
    ) -> HorizontalPodAutoscalerStatus:
        spec = look.autoscaler.spec
        try:
            resource, scale = await self._get_target_scale(look.autoscaler)
        except (ApiError, NoScaleError) as error:
            message = f"the HPA controller was unable to get the target's current scale: {error}"
            if look.update_condition(ABLE_TO_SCALE, False, "FailedGetScale", message):
                self._recorder.event(look.autoscaler, WARNING, "FailedGetScale", str(error))
            return replace(look.autoscaler.status, conditions=look.conditions)
        look.update_condition(
            ABLE_TO_SCALE,
            True,
            "SucceededGetScale",
            "the HPA controller was able to get the target's current scale",
        )
        current = scale.spec.replicas
        history = self._histories.setdefault(key, ScalingHistory([(look.monotonic, current)]))
        history.drop_history_before(look.monotonic - history_retention_seconds(spec))
        least = 1 if spec.min_replicas is None else spec.min_replicas
        if not current and not _can_scale_from_zero(look.autoscaler, least):
            message = "scaling is disabled since the replica count of the target is zero"
            look.update_condition(ACTIVE, False, DISABLED, message)
            return look.build_status(0, 0)
        if current > spec.max_replicas:
            wanted, why = spec.max_replicas, "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < least:
            wanted, why = least, _BELOW_MINIMUM
        else:
            answer = await self._compute_replicas_for_metrics(key, look, scale)
            if answer is None:
                return look.build_status(current)
            why = f"{answer.name} above target" if answer.replicas > current else "All metrics below target"
            wanted = _normalize_desired_replicas(look, history, current, answer.replicas)
            if not current and wanted < least:
                wanted = least
            if not current and not answer.replicas:
                why = _BELOW_MINIMUM
        if wanted == current:
            return look.build_status(current, current)
        return await self._update_target_scale(look, resource, scale, wanted, why)

    async def _get_target_scale(self, autoscaler: HorizontalPodAutoscaler) -> tuple[Resource, Scale]:
        """Returns the target's resource and its Scale. Raises ApiError or NoScaleError."""
        target = autoscaler.spec.scale_target_ref
        group = target.api_version.rpartition("/")[0]
        resources = [
            resource
            for resource in self._client.resources
            if (resource.group, resource.kind) == (group, target.kind)
        ]
        if not resources:
            raise NoScaleError(f'no matches for kind "{target.kind}" in group "{group}"')
        resource = next(
            (resource for resource in resources if resource.subresource("scale") is not None), None
        )
        if resource is None:
            raise NoScaleError("the server could not find the requested resource")
        if not target.name:
            raise NoScaleError("resource name may not be empty")
        namespace = autoscaler.metadata.namespace
        scale: Scale = await self._client.get_subresource(resource, target.name, "scale", namespace=namespace)
        return resource, scale

    async def _update_target_scale(
        self, look: _AutoscalerStatusBuilder, resource: Resource, scale: Scale, wanted: int, why: str
    ) -> HorizontalPodAutoscalerStatus:
        """Updates the target's Scale and returns the new status. Raises ApiError on a conflict."""
        autoscaler, current = look.autoscaler, scale.spec.replicas
        body = replace(scale, spec=replace(scale.spec, replicas=wanted))
        text = f"New size: {wanted}; reason: {why}"
        try:
            await self._client.update_subresource(
                resource, scale.metadata.name, "scale", body, namespace=scale.metadata.namespace
            )
        except ApiError as error:
            if is_conflict(error):
                raise
            message = f"the HPA controller was unable to update the target scale: {error}"
            if look.update_condition(ABLE_TO_SCALE, False, "FailedUpdateScale", message):
                self._recorder.event(autoscaler, WARNING, "FailedRescale", f"{text}; error: {error}")
            return look.build_status(current)
        message = f"the HPA controller was able to update the target scale to {wanted}"
        look.update_condition(ABLE_TO_SCALE, True, "SucceededRescale", message)
        if wanted:
            look.update_condition(
                SCALED_TO_ZERO,
                False,
                "NotScaledToZero",
                "the HPA controller did not scale the workload to zero",
            )
        else:
            look.update_condition(
                SCALED_TO_ZERO, True, SCALED_TO_ZERO, "the HPA controller scaled the workload to zero"
            )
        look.action = _scale_direction_metric_label(current, wanted)
        self._recorder.event(autoscaler, NORMAL, "SuccessfulRescale", text)
        self._histories[meta_namespace_key(autoscaler)].changes.append((look.monotonic, wanted - current))
        return look.build_status(current, wanted, rescaled=True)

    # Metrics

    async def _compute_replicas_for_metrics(
        self, key: str, look: _AutoscalerStatusBuilder, scale: Scale
    ) -> MetricReplicaProposal | None:
        """Returns the result of the metric that needs the most replicas, or None if failed metrics prevent a
        decision.
        """
        autoscaler = look.autoscaler
        found = self._select_target_pods(key, look, scale.status.selector)
        if found is None:
            return None
        pods = TargetPods(found, scale.status.selector, scale.spec.replicas, scale.status.replicas)
        question = MetricEvaluationContext(self._client, autoscaler, pods, look.now)
        answers: list[MetricReplicaProposal] = []
        failures: dict[int, MetricEvaluationError] = {}
        statuses: list[MetricStatus] = []
        for number, metric in enumerate(autoscaler.spec.metrics):
            since, labels = self._environment.monotonic(), ("none", "internal", metric.type)
            try:
                answers.append(await compute_replicas_for_metric(question, metric))
                statuses.append(answers[-1].status)
                action = _scale_direction_metric_label(
                    autoscaler.status.current_replicas or 0, answers[-1].replicas
                )
                labels = (action, "none", metric.type)
            except MetricEvaluationError as error:
                failures[number] = error
                statuses.append(MetricStatus())
                look.error = "internal"
            took = self._environment.monotonic() - since
            self._meter.record_timed_operation(
                "metric_computation_total", "metric_computation_duration_seconds", took, *labels
            )
        look.metrics = tuple(statuses)
        best = max(answers, key=lambda answer: answer.replicas, default=None)
        if best is None or (failures and best.replicas < scale.spec.replicas):
            self._report_metric_failures(look, tuple(failures.values()))
            return None
        known = autoscaler.status.current_metrics
        for number, failure in failures.items():
            # Warn only if the metric did not fail last time. An empty `type` marks an earlier failure.
            if number >= len(known) or known[number].type:
                self._recorder.event(autoscaler, WARNING, failure.reason, failure.cause)
        message = f"the HPA was able to successfully calculate a replica count from {best.name}"
        look.update_condition(ACTIVE, True, "ValidMetricFound", message)
        return best

    def _report_metric_failures(
        self, look: _AutoscalerStatusBuilder, failures: Sequence[MetricEvaluationError]
    ) -> None:
        first = failures[0]
        message = f"the HPA was unable to compute the replica count: {first.cause}"
        if look.update_condition(ACTIVE, False, first.reason, message):
            say = self._recorder.event
            for failure in failures:
                say(look.autoscaler, WARNING, failure.reason, failure.cause)
            count = f"{len(failures)} invalid out of {len(look.metrics)}"
            text = f"invalid metrics ({count}), first error is: {first}"
            say(look.autoscaler, WARNING, "FailedComputeMetricsReplicas", text)

    def _select_target_pods(
        self, key: str, look: _AutoscalerStatusBuilder, text: str
    ) -> Sequence[Pod] | None:
        """Returns the pods that match the Scale's selector. Returns None if the selector is missing or
        invalid, or if another autoscaler selects the same pods.
        """
        namespace = look.autoscaler.metadata.namespace
        if not text:
            if look.update_condition(
                ACTIVE, False, "InvalidSelector", "the HPA target's scale is missing a selector"
            ):
                self._record_failure_events(look, "SelectorRequired", "selector is required")
            return None
        try:
            selector = self._selectors[key] = parse_label_selector(text)
        except SelectorError as error:
            message = f"couldn't convert selector into a corresponding internal selector object: {error}"
            self._report_selector_error(look, "InvalidSelector", message)
            return None
        pods = self._pods.list(selector, namespace=namespace)
        self._selector_index.put(key, selector)
        rivals = {
            other
            for pod in pods
            for other in self._selector_index.find_candidates(pod.metadata.labels)
            if other != key
            and other.startswith(f"{namespace}/")
            and self._selectors[other].matches(pod.metadata.labels)
        }
        if rivals:
            names = " ".join(each for each in self._selectors if each == key or each in rivals)
            message = f"pods by selector {text} are controlled by multiple HPAs: [{names}]"
            self._report_selector_error(look, "AmbiguousSelector", message)
            return None
        return pods

    def _report_selector_error(self, look: _AutoscalerStatusBuilder, reason: str, message: str) -> None:
        if look.update_condition(ACTIVE, False, reason, message):
            self._record_failure_events(look, reason, message)

    def _record_failure_events(self, look: _AutoscalerStatusBuilder, reason: str, message: str) -> None:
        for each in (reason, "FailedComputeMetricsReplicas"):
            self._recorder.event(look.autoscaler, WARNING, each, message)


def _can_scale_from_zero(autoscaler: HorizontalPodAutoscaler, least: int) -> bool:
    """Returns whether the autoscaler may scale its target up from zero replicas. Both of these must be true:

    - The autoscaler, not a user, scaled the target to zero.
    - minReplicas (``least``) is above zero, or there is an Object or External metric.
    """
    return has_condition(autoscaler.status.conditions, SCALED_TO_ZERO) and (
        least > 0 or any(metric.type in ("Object", "External") for metric in autoscaler.spec.metrics)
    )


def _scale_direction_metric_label(current: int, wanted: int) -> str:
    if wanted == current:
        return "none"
    return "scale_up" if wanted > current else "scale_down"


def _normalize_desired_replicas(
    look: _AutoscalerStatusBuilder, history: ScalingHistory, current: int, wanted: int
) -> int:
    spec = look.autoscaler.spec
    stable, reason = stabilize_recommendation(history, current, wanted, spec, look.monotonic)
    look.update_condition(ABLE_TO_SCALE, True, *reason)
    found, reason = apply_scaling_limits(history, current, stable, spec, look.monotonic)
    look.update_condition(LIMITED, found != stable, *reason)
    return found
