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
from kube.apimachinery.labels import Selector, SelectorError, parse
from kube.apimachinery.meta.accessor import find_condition, has_condition, set_condition
from kube.apimachinery.time import from_seconds
from kube.client.events import NORMAL, WARNING
from kube.client.keys import meta_namespace_key
from kube.controllers.framework.interface import Environment, Result, Watch, left_behind, own_key
from kube.controllers.framework.metrics import Meter
from kube.controllers.podautoscaler.rules import History, limited, memory, stabilized
from kube.controllers.podautoscaler.sources import Answer, Failure, Pods, Question, ask

PERIOD: Final = 15.0
"""The seconds between two metric queries."""
ABLE: Final = "AbleToScale"
ACTIVE: Final = "ScalingActive"
LIMITED: Final = "ScalingLimited"
DISABLED: Final = "ScalingDisabled"
AT_ZERO: Final = "ScaledToZero"
"""The condition that shows that the autoscaler scaled the target to zero. If a user did so, autoscaling is disabled."""
_BELOW_MINIMUM: Final = "Current number of replicas below Spec.MinReplicas"


class NoScaleError(Exception):
    """The autoscaler's target has no scale subresource."""


class _Evaluation:
    """Collects the status during one evaluation of an autoscaler."""

    def __init__(self, autoscaler: HorizontalPodAutoscaler, now: float, monotonic: float) -> None:
        self.autoscaler = autoscaler
        self.now = now
        self.monotonic = monotonic
        self.conditions = autoscaler.status.conditions
        self.metrics: tuple[MetricStatus, ...] = ()
        self.action = self.error = "none"
        """The ``action`` and ``error`` labels for upstream's metrics."""

    def say(self, type_: str, status: bool, reason: str, message: str) -> bool:
        """Sets a condition, and returns whether it differs from the condition in the stored status."""
        if not status and type_ not in (LIMITED, AT_ZERO) and reason != DISABLED:
            self.error = "internal"
        condition = HorizontalPodAutoscalerCondition(
            type=type_, status=str(status), reason=reason, message=message
        )
        self.conditions = set_condition(self.conditions, condition, from_seconds(self.now))
        last = find_condition(self.autoscaler.status.conditions, type_)
        return last is None or (last.status, last.message) != (condition.status, message)

    def status(
        self, current: int, desired: int | None = None, *, rescaled: bool = False
    ) -> HorizontalPodAutoscalerStatus:
        last = self.autoscaler.status
        return HorizontalPodAutoscalerStatus(
            observed_generation=self.autoscaler.metadata.generation,
            current_replicas=current,
            desired_replicas=last.desired_replicas if desired is None else desired,
            last_scale_time=from_seconds(self.now) if rescaled else last.last_scale_time,
            current_metrics=self.metrics,
            conditions=self.conditions,
        )


def _keys(old: HorizontalPodAutoscaler | None, new: HorizontalPodAutoscaler | None) -> Iterable[str]:
    """Ignores status-only updates, so that the controller's own writes do not requeue an autoscaler."""
    return () if old is not None and new is not None and old.spec == new.spec else own_key(old, new)


class HorizontalPodAutoscalerController:
    """Checks each HorizontalPodAutoscaler every 15 seconds. Work queue keys are ``namespace/name``. A failure
    event is recorded only when the failure begins.
    """

    name = "horizontalpodautoscaling"
    workers = 5

    def __init__(self, environment: Environment) -> None:
        self._client = environment.client
        self._recorder = environment.recorder
        self._environment = environment
        self._autoscalers = environment.listers.lister(HorizontalPodAutoscaler)
        self._pods = environment.listers.lister(Pod)
        self._histories: dict[str, History] = {}
        self._selectors: dict[str, Selector] = {}
        self._meter = Meter(environment.metrics, "horizontal_pod_autoscaler_controller")

    def watches(self) -> Sequence[Watch[Any]]:
        return Watch(HorizontalPodAutoscaler, _keys), Watch(Pod, lambda _old, _new: ())

    def differences(self) -> Iterable[str]:
        return left_behind(self._histories, self._autoscalers)

    async def reconcile(self, key: str) -> Result:
        autoscaler = self._autoscalers.get_by_key(key)
        if autoscaler is None:
            self._histories.pop(key, None)
            self._selectors.pop(key, None)
            return Result()
        look = _Evaluation(autoscaler, self._environment.now(), self._environment.monotonic())
        try:
            status = await self._look(key, look)
        except Exception:
            look.error = "internal"
            raise
        finally:
            took, labels = self._environment.monotonic() - look.monotonic, (look.action, look.error)
            self._meter.timed("reconciliations_total", "reconciliation_duration_seconds", took, *labels)
        if status != autoscaler.status:
            await self._client.update_status(replace(autoscaler, status=status))
        return Result(PERIOD)

    async def _look(self, key: str, look: _Evaluation) -> HorizontalPodAutoscalerStatus:
        spec = look.autoscaler.spec
        try:
            row, scale = await self._scale(look.autoscaler)
        except (ApiError, NoScaleError) as error:
            message = f"the HPA controller was unable to get the target's current scale: {error}"
            if look.say(ABLE, False, "FailedGetScale", message):
                self._recorder.event(look.autoscaler, WARNING, "FailedGetScale", str(error))
            return replace(look.autoscaler.status, conditions=look.conditions)
        look.say(
            ABLE,
            True,
            "SucceededGetScale",
            "the HPA controller was able to get the target's current scale",
        )
        current = scale.spec.replicas
        history = self._histories.setdefault(key, History([(look.monotonic, current)]))
        history.forget(look.monotonic - memory(spec))
        least = 1 if spec.min_replicas is None else spec.min_replicas
        if not current and not _may_leave_zero(look.autoscaler, least):
            message = "scaling is disabled since the replica count of the target is zero"
            look.say(ACTIVE, False, DISABLED, message)
            return look.status(0, 0)
        if current > spec.max_replicas:
            wanted, why = spec.max_replicas, "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < least:
            wanted, why = least, _BELOW_MINIMUM
        else:
            answer = await self._ask(key, look, scale)
            if answer is None:
                return look.status(current)
            why = f"{answer.name} above target" if answer.replicas > current else "All metrics below target"
            wanted = _normalized(look, history, current, answer.replicas)
            if not current and wanted < least:
                wanted = least
            if not current and not answer.replicas:
                why = _BELOW_MINIMUM
        if wanted == current:
            return look.status(current, current)
        return await self._rescale(look, row, scale, wanted, why)

    async def _scale(self, autoscaler: HorizontalPodAutoscaler) -> tuple[Resource, Scale]:
        """Returns the target's resource and its Scale. Raises ApiError or NoScaleError."""
        target = autoscaler.spec.scale_target_ref
        group = target.api_version.rpartition("/")[0]
        rows = [row for row in self._client.resources if (row.group, row.kind) == (group, target.kind)]
        if not rows:
            raise NoScaleError(f'no matches for kind "{target.kind}" in group "{group}"')
        row = next((row for row in rows if row.subresource("scale") is not None), None)
        if row is None:
            raise NoScaleError("the server could not find the requested resource")
        if not target.name:
            raise NoScaleError("resource name may not be empty")
        namespace = autoscaler.metadata.namespace
        scale: Scale = await self._client.get_subresource(row, target.name, "scale", namespace=namespace)
        return row, scale

    async def _rescale(
        self, look: _Evaluation, row: Resource, scale: Scale, wanted: int, why: str
    ) -> HorizontalPodAutoscalerStatus:
        """Updates the target's Scale and returns the new status. Raises ApiError on a conflict."""
        autoscaler, current = look.autoscaler, scale.spec.replicas
        body = replace(scale, spec=replace(scale.spec, replicas=wanted))
        text = f"New size: {wanted}; reason: {why}"
        try:
            await self._client.update_subresource(
                row, scale.metadata.name, "scale", body, namespace=scale.metadata.namespace
            )
        except ApiError as error:
            if is_conflict(error):
                raise
            message = f"the HPA controller was unable to update the target scale: {error}"
            if look.say(ABLE, False, "FailedUpdateScale", message):
                self._recorder.event(autoscaler, WARNING, "FailedRescale", f"{text}; error: {error}")
            return look.status(current)
        message = f"the HPA controller was able to update the target scale to {wanted}"
        look.say(ABLE, True, "SucceededRescale", message)
        if wanted:
            look.say(
                AT_ZERO, False, "NotScaledToZero", "the HPA controller did not scale the workload to zero"
            )
        else:
            look.say(AT_ZERO, True, AT_ZERO, "the HPA controller scaled the workload to zero")
        look.action = _action(current, wanted)
        self._recorder.event(autoscaler, NORMAL, "SuccessfulRescale", text)
        self._histories[meta_namespace_key(autoscaler)].changes.append((look.monotonic, wanted - current))
        return look.status(current, wanted, rescaled=True)

    # Metrics

    async def _ask(self, key: str, look: _Evaluation, scale: Scale) -> Answer | None:
        """Returns the result of the metric that needs the most replicas, or None if failed metrics prevent a
        decision.
        """
        autoscaler = look.autoscaler
        found = self._selected(key, look, scale.status.selector)
        if found is None:
            return None
        pods = Pods(found, scale.status.selector, scale.spec.replicas, scale.status.replicas)
        question = Question(self._client, autoscaler, pods, look.now)
        answers: list[Answer] = []
        failures: dict[int, Failure] = {}
        statuses: list[MetricStatus] = []
        for number, metric in enumerate(autoscaler.spec.metrics):
            since, labels = self._environment.monotonic(), ("none", "internal", metric.type)
            try:
                answers.append(await ask(question, metric))
                statuses.append(answers[-1].status)
                action = _action(autoscaler.status.current_replicas or 0, answers[-1].replicas)
                labels = (action, "none", metric.type)
            except Failure as error:
                failures[number] = error
                statuses.append(MetricStatus())
                look.error = "internal"
            took = self._environment.monotonic() - since
            self._meter.timed(
                "metric_computation_total", "metric_computation_duration_seconds", took, *labels
            )
        look.metrics = tuple(statuses)
        best = max(answers, key=lambda answer: answer.replicas, default=None)
        if best is None or (failures and best.replicas < scale.spec.replicas):
            self._fail(look, tuple(failures.values()))
            return None
        known = autoscaler.status.current_metrics
        for number, failure in failures.items():
            if number >= len(known) or known[number].type:  # the failure is new
                self._recorder.event(autoscaler, WARNING, failure.reason, failure.cause)
        message = f"the HPA was able to successfully calculate a replica count from {best.name}"
        look.say(ACTIVE, True, "ValidMetricFound", message)
        return best

    def _fail(self, look: _Evaluation, failures: Sequence[Failure]) -> None:
        first = failures[0]
        message = f"the HPA was unable to compute the replica count: {first.cause}"
        if look.say(ACTIVE, False, first.reason, message):
            say = self._recorder.event
            for failure in failures:
                say(look.autoscaler, WARNING, failure.reason, failure.cause)
            count = f"{len(failures)} invalid out of {len(look.metrics)}"
            text = f"invalid metrics ({count}), first error is: {first}"
            say(look.autoscaler, WARNING, "FailedComputeMetricsReplicas", text)

    def _selected(self, key: str, look: _Evaluation, text: str) -> Sequence[Pod] | None:
        """Returns the pods that match the Scale's selector. Returns None if the selector is missing or
        invalid, or if another autoscaler selects the same pods.
        """
        namespace = look.autoscaler.metadata.namespace
        if not text:
            if look.say(ACTIVE, False, "InvalidSelector", "the HPA target's scale is missing a selector"):
                self._complain(look, "SelectorRequired", "selector is required")
            return None
        try:
            selector = self._selectors[key] = parse(text)
        except SelectorError as error:
            message = f"couldn't convert selector into a corresponding internal selector object: {error}"
            self._refuse(look, "InvalidSelector", message)
            return None
        pods = self._pods.list(selector, namespace=namespace)
        rivals = [
            other
            for other, theirs in self._selectors.items()
            if other.startswith(f"{namespace}/") and any(theirs.matches(pod.metadata.labels) for pod in pods)
        ]
        if len(rivals) > 1:
            message = f"pods by selector {text} are controlled by multiple HPAs: [{' '.join(rivals)}]"
            self._refuse(look, "AmbiguousSelector", message)
            return None
        return pods

    def _refuse(self, look: _Evaluation, reason: str, message: str) -> None:
        if look.say(ACTIVE, False, reason, message):
            self._complain(look, reason, message)

    def _complain(self, look: _Evaluation, reason: str, message: str) -> None:
        for each in (reason, "FailedComputeMetricsReplicas"):
            self._recorder.event(look.autoscaler, WARNING, each, message)


def _may_leave_zero(autoscaler: HorizontalPodAutoscaler, least: int) -> bool:
    """Returns whether the autoscaler itself scaled the target to zero, and can scale up again without pod metrics."""
    return has_condition(autoscaler.status.conditions, AT_ZERO) and (
        least > 0 or any(metric.type in ("Object", "External") for metric in autoscaler.spec.metrics)
    )


def _action(current: int, wanted: int) -> str:
    if wanted == current:
        return "none"
    return "scale_up" if wanted > current else "scale_down"


def _normalized(look: _Evaluation, history: History, current: int, wanted: int) -> int:
    spec = look.autoscaler.spec
    stable, reason = stabilized(history, current, wanted, spec, look.monotonic)
    look.say(ABLE, True, *reason)
    found, reason = limited(history, current, stable, spec, look.monotonic)
    look.say(LIMITED, found != stable, *reason)
    return found
