"""The admission chain: all mutators in their order, and later all validators."""

import time
from collections.abc import Awaitable, Callable, Sequence
from functools import cache, partial
from types import CoroutineType
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kube.apiserver.admission.context import AdmissionContext
from kube.apiserver.admission.interface import Mutator, Validator
from kube.apiserver.admission.metrics import Step, StepTimes
from kube.apiserver.storage.interface import Presence
from kube.base.metrics import Metrics

_MAX_PLANS: Final = 1024
"""Plans outlive the definitions of custom resources, so a full table is emptied."""

_Key = tuple[str, str, str, str]
"""Operation, group, plural and subresource."""


class _Plan(Struct, frozen=True):
    """The methods of plugins that a step calls for an operation on a resource."""

    calls: tuple[Callable[[AdmissionContext], Any], ...]
    times: StepTimes


class Chain:
    """Plugins in their order. A plugin that mutates and validates is in both lists. ``stopwatch`` returns seconds."""

    def __init__(
        self,
        mutators: Sequence[Mutator] = (),
        validators: Sequence[Validator] = (),
        *,
        metrics: Metrics | None = None,
        stopwatch: Callable[[], float] = time.perf_counter,
    ) -> None:
        self.mutators = tuple(mutators)
        self.validators = tuple(validators)
        self._plans: dict[Step, dict[_Key, _Plan]] = {"admit": {}, "validate": {}}
        self._times = cache(partial(StepTimes, metrics or Metrics()))
        """Plans with the same plugins share their times, so that their number does not grow with the resources."""
        self._stopwatch = stopwatch
        for plugin in {*self.mutators, *self.validators}:
            if (presence := getattr(plugin, "configured_by", None)) is not None:
                presence.readers.append(self._forget_plans)

    def _forget_plans(self) -> None:
        for plans in self._plans.values():
            plans.clear()

    def admit(self, ctx: AdmissionContext) -> Awaitable[Any]:
        """The object after all mutators have changed it. Raises ApiError.

        If a webhook or policy has changed it, all run a second time, as KEP-1144 describes.
        """
        return self._run("admit", ctx, ctx.object)

    def validate(self, ctx: AdmissionContext) -> Awaitable[None]:
        """Raises the ApiError of the first validator that refuses."""
        return self._run("validate", ctx, None)

    async def _run(self, step: Step, ctx: AdmissionContext, result: Any) -> Any:
        """``result`` is what a plugin returns if it changes nothing."""
        resource = ctx.resource
        key = ctx.operation, resource.group, resource.plural, ctx.subresource
        plan = self._plans[step].get(key) or self._plan(step, key)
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
            plan.times.refused([*readings, stopwatch()])
            raise
        plan.times.passed(readings)
        return result

    def _plan(self, step: Step, key: _Key) -> _Plan:
        """The plan for a request, which is made once for each operation on a resource. It leaves out the plugins that no
        object of the cluster configures, and is made anew when the first one comes.
        """
        operation, group, plural, subresource = key
        calls = []
        called: list[str] = []
        idle: list[str] = []
        for plugin in self.mutators if step == "admit" else self.validators:
            if (
                operation not in plugin.operations
                or (plugin.resources is not None and (group, plural) not in plugin.resources)
                or subresource not in getattr(plugin, "subresources", (subresource,))
            ):
                continue
            presence: Presence | None = getattr(plugin, "configured_by", None)
            if presence is not None and presence.is_empty:
                idle.append(plugin.name)
            else:
                called.append(plugin.name)
                calls.append(getattr(plugin, step))
        found = _Plan(tuple(calls), self._times(step, operation, tuple(called), tuple(idle)))
        if len(self._plans[step]) >= _MAX_PLANS:
            self._forget_plans()
        self._plans[step][key] = found
        return found
