"""The steps of ``kube shake``: prepare a cluster, learn, disturb, judge."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from fnmatch import fnmatchcase
from itertools import count
from math import inf
from typing import Any, get_args

from kube.actors.cluster.cluster import Cluster
from kube.apimachinery.config_files import hint
from kube.apimachinery.errors import ApiError
from kube.base.tasks import TaskOwner
from kube.sdk.client import Client
from kube.shake.core.judge import Difference, differences
from kube.shake.core.masks import Masks
from kube.shake.core.names import Names
from kube.shake.core.plan import Action, Fault, plan
from kube.shake.core.records import Run
from kube.shake.core.report import Finding, ShakeResult, writes_around
from kube.shake.settings import Settings, ShakeSetupError
from kube.shake.trial import LOG_LINES, new_cluster, prepared_trial


class Shaker:
    """``result`` grows while the trials run, so it is of use after an interruption too. ``on_progress`` is called when it
    has changed. Raises ValueError for the settings, and the methods raise ShakeSetupError.
    """

    def __init__(
        self, settings: Settings, on_progress: Callable[[ShakeResult], None] = lambda _: None
    ) -> None:
        self.result = ShakeResult()
        self._settings = settings
        self._on_progress = on_progress
        self._masks = Masks(settings.ignore)
        self._jobs = settings.jobs
        self._snapshot: object = None
        self._learned: list[Run] = []
        self._numbers = count()
        for pattern in settings.only:
            action, actions = pattern.partition(":")[0], get_args(Action)
            if not any(fnmatchcase(each, action) for each in actions):
                raise ValueError(f"there is no fault {action!r}: {hint(action, actions, 'faults')}")

    async def shake(self) -> None:
        now = asyncio.get_running_loop().time
        begin = now()
        try:
            await self._prepare()
            await self._learn()
            waiting = deque(self._chosen_faults())
            self.result.planned = len(waiting)
            self._on_progress(self.result)

            async def work() -> None:
                while waiting and now() - begin < (self._settings.budget or inf):
                    await self._try(waiting.popleft())
                    self.result.trials += 1
                    self._on_progress(self.result)

            await _together([work() for _ in range(self._jobs)])
            if waiting:
                self.result.notes.append("The time budget ended before the last trials.")
        finally:
            self.result.seconds = round(now() - begin, 1)

    async def replay(self, name: str, then: Callable[[Cluster], Awaitable[None]]) -> None:
        """Run one trial, and keep its cluster and its operator until ``then`` returns."""
        now = asyncio.get_running_loop().time
        begin = now()
        await self._prepare()
        await self._learn()
        names = Names(self._learned)
        faults = {str(each): each for run in self._learned for each in plan([run], names, self._masks).faults}
        if name not in faults:
            raise ShakeSetupError(f"there is no trial {name!r}: {hint(name, [*faults], 'trials')}")
        async with prepared_trial(
            self._settings, self._snapshot, self._learned, self._masks, faults[name]
        ) as trial:
            run = await trial.run()
            if run.fault_at is None:
                self.result.not_reached.append(name)
            elif found := differences(self._learned, run, self._masks):
                self._report(faults[name], run, found)
            self.result.planned = self.result.trials = 1
            self.result.seconds = round(now() - begin, 1)
            await then(trial.cluster)

    async def _prepare(self) -> None:
        settings = self._settings
        async with new_cluster(settings) as cluster:
            if settings.has_commands:
                # The first request over HTTP makes the server write the status of its FlowSchemas. Trials are spared that.
                async with Client.from_kubeconfig(cluster.kubeconfig()) as client:
                    await client.list("namespaces")
            if settings.setup:
                try:
                    await cluster.client.apply(settings.setup)
                    await cluster.settled(settings.quiet, timeout=settings.timeout)
                except (ApiError, OSError) as error:  # a TimeoutError is an OSError
                    raise ShakeSetupError(f"the set-up has failed: {error}") from None
            self._snapshot = await cluster.snapshot()

    async def _learn(self) -> None:
        """The first run is alone. The others show whether runs can share the machine."""
        await self._learn_once()
        if self._jobs > 1:
            try:
                together = min(max(self._settings.runs - 1, 2), self._jobs)
                await _together([self._learn_once() for _ in range(together)])
            except ShakeSetupError:
                self._jobs = 1
                self.result.notes.append(
                    "The trials ran one at a time, because runs side by side failed. Does the operator listen on a fixed port?"
                )
        while len(self._learned) < self._settings.runs:
            await self._learn_once()
        if not any(write.by == "operator" and write.changed for run in self._learned for write in run.writes):
            raise ShakeSetupError(
                "the operator has changed nothing, so there is nothing to disturb: let the test create what the operator "
                "acts on, and wait for the result"
            )

    async def _learn_once(self) -> None:
        """Run the test without faults."""
        async with prepared_trial(self._settings, self._snapshot, self._learned, self._masks, None) as trial:
            run = await trial.run(next(self._numbers))
            if run.failure:
                raise trial.setup_error(run)
            self._learned.append(run)

    def _chosen_faults(self) -> Sequence[Fault]:
        planned = plan(self._learned, Names(self._learned), self._masks)
        self.result.left_out = planned.left_out
        patterns = [each if ":" in each else f"{each}:*" for each in self._settings.only]
        for pattern in patterns:
            if not any(fnmatchcase(str(fault), pattern) for fault in planned.faults):
                names = [str(fault) for fault in planned.faults]
                raise ShakeSetupError(f"no trial matches {pattern!r}: {hint(pattern, names, 'trials')}")
        return [
            each for each in planned.faults if any(fnmatchcase(str(each), one) for one in patterns or "*")
        ]

    async def _run(self, fault: Fault) -> Run:
        async with prepared_trial(self._settings, self._snapshot, self._learned, self._masks, fault) as trial:
            return await trial.run()

    async def _try(self, fault: Fault) -> None:
        """A new difference counts if it shows in a second trial, and not in one more run without faults."""
        first = await self._run(fault)
        if first.fault_at is None:
            self.result.not_reached.append(str(fault))
            return
        found = differences(self._learned, first, self._masks)
        if not found or self._is_known(fault, found):
            return
        second = await self._run(fault)
        if second.fault_at is not None and self._repeated(first, second):
            await self._learn_once()
            if found := self._repeated(first, second):
                self._report(fault, second, found)
                return
        self.result.not_repeated.append(str(fault))

    def _repeated(self, first: Run, second: Run) -> list[Difference]:
        earlier = {each.what for each in differences(self._learned, first, self._masks)}
        return [each for each in differences(self._learned, second, self._masks) if each.what in earlier]

    def _is_known(self, fault: Fault, found: Sequence[Difference]) -> bool:
        """Whether a finding has these differences. Then the fault is added to it."""
        for finding in self.result.findings:
            if {each.what for each in finding.differences} == {each.what for each in found}:
                finding.also.append(str(fault))
                return True
        return False

    def _report(self, fault: Fault, run: Run, found: list[Difference]) -> None:
        if not self._is_known(fault, found):
            finding = Finding(
                trial=str(fault),
                fault=fault.story,
                differences=found,
                writes=writes_around(run),
                log=run.log.splitlines()[-LOG_LINES:],
                replay=self._settings.replay(str(fault)),
            )
            self.result.findings.append(finding)


async def _together(works: Sequence[Coroutine[Any, Any, None]]) -> None:
    """Run them side by side. The first error cancels the others, and is raised when they have cleaned up."""
    async with TaskOwner("shake", on_error=lambda *_: None) as tasks:
        started = [tasks.start(work, name="trials") for work in works]
        # Without the shield, a cancellation would reach the tasks twice, and interrupt their clean-up.
        await asyncio.gather(*map(asyncio.shield, started))
