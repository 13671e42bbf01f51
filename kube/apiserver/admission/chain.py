"""The admission chain, which runs all mutating plugins in order and then all validating plugins."""

import time
from collections.abc import Awaitable, Callable, Sequence
from functools import cache, partial
from types import CoroutineType
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.interface import Mutator, ValidatingPlugin
from kube.apiserver.admission.metrics import AdmissionLatencyRecorder, Step
from kube.apiserver.storage.interface import ResourceEmptinessTracker
from kube.base.metrics import Metrics

_MAX_PLANS: Final = 1024
"""The maximum number of cached plugin call lists. A full cache is cleared, so that lists for deleted CRDs
don't accumulate.
"""

_Key = tuple[str, str, str, str]
"""Operation, group, plural and subresource."""


class _AdmissionCallPlan(Struct, frozen=True):
    """The plugin methods to call in one admission step, for one operation on one resource."""

    calls: tuple[Callable[[AdmissionContext], Any], ...]
    times: AdmissionLatencyRecorder


class AdmissionChain:
    """Runs the admission plugins in order. A plugin can be both a mutator and a validator. The ``stopwatch``
    argument is the clock for latency metrics, in seconds.
    """

    def __init__(
        self,
        mutators: Sequence[Mutator] = (),
        validators: Sequence[ValidatingPlugin] = (),
        *,
        metrics: Metrics | None = None,
        stopwatch: Callable[[], float] = time.perf_counter,
    ) -> None:
        self.mutators = tuple(mutators)
        self.validators = tuple(validators)
        self._plans: dict[Step, dict[_Key, _AdmissionCallPlan]] = {"admit": {}, "validate": {}}
        self._times = cache(partial(AdmissionLatencyRecorder, metrics or Metrics()))
        """A cached factory for latency recorders. Resources with the same plugins share one recorder."""
        self._stopwatch = stopwatch
        for plugin in {*self.mutators, *self.validators}:
            if (presence := getattr(plugin, "configured_by", None)) is not None:
                presence.readers.append(self._clear_cached_call_plans)

    def list_configuration_trackers(self, group: str, plural: str) -> list[ResourceEmptinessTracker]:
        """Returns the trackers of the objects, such as webhooks and quotas, that can affect a resource's admission."""
        return [
            presence
            for plugin in (*self.mutators, *self.validators)
            if (presence := getattr(plugin, "configured_by", None)) is not None
            and (plugin.resources is None or (group, plural) in plugin.resources)
        ]

    def _clear_cached_call_plans(self) -> None:
        for plans in self._plans.values():
            plans.clear()

    def admit(self, ctx: AdmissionContext) -> Awaitable[Any]:
        """Runs the mutating plugins and returns the resulting object. Raises ApiError.

        If a webhook or policy changes the object, all plugins are reinvoked once (KEP-1144).
        """
        return self._run_admission_phase("admit", ctx, ctx.object)

    def validate(self, ctx: AdmissionContext) -> Awaitable[None]:
        """Runs the validating plugins, and raises the ApiError of the first one that rejects the request."""
        return self._run_admission_phase("validate", ctx, None)

    async def _run_admission_phase(self, step: Step, ctx: AdmissionContext, result: Any) -> Any:
        """Runs either the mutating or the validating plugins, depending on ``step``. Pass the object to
        mutate as ``result``, or None when validating.
        """
        resource = ctx.resource
        key = ctx.operation, resource.group, resource.plural, ctx.subresource
        plan = self._plans[step].get(key) or self._build_plugin_call_plan(step, key)
        stopwatch = self._stopwatch
        readings = [stopwatch()]
        try:
            while True:
                for call in plan.calls:
                    made = call(ctx)
                    if made is not result:
                        if type(made) is CoroutineType:
                            made = await made
                        if made is not result:
                            result, ctx = made, replace(ctx, object=made)
                    readings.append(stopwatch())
                if not ctx.reinvocation.is_wanted or ctx.reinvocation.is_second:
                    break
                ctx.reinvocation.is_second = True
        except BaseException:
            plan.times.record_rejected_admission([*readings, stopwatch()])
            raise
        plan.times.record_admitted_request(readings)
        return result

    def _build_plugin_call_plan(self, step: Step, key: _Key) -> _AdmissionCallPlan:
        """Builds and caches the list of plugin calls for an operation on a resource. Webhook and policy
        plugins are left out until their first configuration object is created.
        """
        operation, group, plural, subresource = key
        calls = []
        called: list[str] = []
        idle: list[str] = []
        plugins = self.mutators if step == "admit" else self.validators
        for plugin in plugins:
            if (
                operation not in plugin.operations
                or (plugin.resources is not None and (group, plural) not in plugin.resources)
                or subresource not in getattr(plugin, "subresources", (subresource,))
            ):
                continue
            presence: ResourceEmptinessTracker | None = getattr(plugin, "configured_by", None)
            if presence is not None and presence.is_empty:
                idle.append(plugin.name)
            else:
                called.append(plugin.name)
                calls.append(getattr(plugin, step))
        found = _AdmissionCallPlan(tuple(calls), self._times(step, operation, tuple(called), tuple(idle)))
        if len(self._plans[step]) >= _MAX_PLANS:
            self._clear_cached_call_plans()
        self._plans[step][key] = found
        return found
