"""One run of the operator and the test on a cluster of their own, with one fault or none.

A timer alone never ends a trial badly. Silence is counted in ticks of this process, and hardly grows while the server has
a request or a program computes or waits for a processor. A short silence ends a trial only if the state is the learned one.
"""

import asyncio
import secrets
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import msgspec

from kube.actors.cluster.cluster import Cluster
from kube.api.types.authentication_v1 import UserInfo
from kube.api.types.core_v1 import Secret
from kube.apimachinery.errors import NotFoundError
from kube.apiserver.request_log import LIMIT
from kube.base.clock import LoopClock, SystemClock
from kube.client.kubeconfig.kubeconfig import for_cluster
from kube.shake.core.judge import differences, state_differences
from kube.shake.core.masks import Masks
from kube.shake.core.names import Names
from kube.shake.core.plan import Fault
from kube.shake.core.records import Ref, Run
from kube.shake.core.report import section
from kube.shake.programs import CommandProgram, FunctionProgram, Program
from kube.shake.settings import Code, Settings, ShakeSetupError
from kube.shake.tap import OPERATOR, TEST, Tap, touch
from kube.store.kv import prefix_end
from kube.why.secrets import redact, spellings

LOG_LINES: Final = 8
_TICKS: Final = 10
"""The number of ticks in the time ``quiet``."""
_BUSY_SHARE: Final = 0.1
"""The share of a busy tick that counts as silence, so that the run of an operator that never rests ends too."""
_LONGEST_PAUSE: Final = 3.0
"""The seconds after which a killed operator is started and held events are delivered, even if the others are not silent."""
_ALL_PAUSES: Final = 10.0
"""The seconds after which a watch stops lagging, because the test has timeouts of its own."""
_RESTARTS: Final = 5
_REGISTRY: Final = b"/registry/"


class _Name(msgspec.Struct):
    name: str = ""
    namespace: str = ""


class _Head(msgspec.Struct):
    kind: str
    metadata: _Name


_HEAD: Final = msgspec.json.Decoder(_Head)


class _RunFailedError(Exception):
    """The arguments are ``failure`` and ``failure_detail`` of the Run."""


def new_cluster(settings: Settings, **more: Any) -> Cluster:
    """Raises the errors of ``Cluster``."""
    defaults = {"leader_election": False, "namespace_deletion_delay": 0.0}
    # A cluster that listens has 50 more objects. Unless the prepared one has them, each trial creates and compares them.
    if settings.has_commands:
        more["listen"] = ("127.0.0.1", 0)
    if settings.virtual_time:
        more["clock"] = LoopClock(SystemClock().now() + asyncio.get_running_loop().time())
    return Cluster(**{**defaults, **settings.cluster, **more})


@asynccontextmanager
async def prepared_trial(
    settings: Settings, snapshot: object, learned: Sequence[Run], masks: Masks, fault: Fault | None
) -> AsyncIterator["Trial"]:
    """Afterwards the cluster, the processes and the files are gone. ``learned`` is empty in the first run."""
    tokens = {user.username: secrets.token_hex() for user in (OPERATOR, TEST)}
    users = {tokens[user.username]: user for user in (OPERATOR, TEST)}
    access = {"tokens": users} if settings.has_commands else {}
    async with AsyncExitStack() as parts:
        cluster = await parts.enter_async_context(new_cluster(settings, snapshot=snapshot, **access))

        def program(code: Code, user: UserInfo) -> Program:
            made: Program
            if callable(code):
                made = FunctionProgram(code, cluster.loopback, user)
            else:
                folder = parts.enter_context(
                    TemporaryDirectory(prefix="kube-shake-", ignore_cleanup_errors=True)
                )
                authority = cluster.kubeconfig().connection().ca
                config = for_cluster(
                    "shake", cluster.url, ca=authority, token=tokens[user.username], user=user.username
                )
                made = CommandProgram(code, Path(folder), config)
            parts.push_async_callback(made.stop)
            return made

        operator, test = program(settings.operator, OPERATOR), program(settings.test, TEST)
        yield Trial(
            settings, cluster, operator=operator, test=test, learned=learned, masks=masks, fault=fault
        )


class Trial:
    def __init__(
        self,
        settings: Settings,
        cluster: Cluster,
        *,
        operator: Program,
        test: Program,
        learned: Sequence[Run],
        masks: Masks,
        fault: Fault | None,
    ) -> None:
        self.cluster = cluster
        self.test = test
        self._settings = settings
        self._operator = operator
        self._learned = learned
        self._masks = masks
        self._fault = fault
        self._tap = Tap(cluster, fault, Names(learned), masks, self._kill)
        self._tick = settings.quiet / _TICKS
        self._quiet = settings.quiet if learned else settings.learning_quiet
        self._patience = settings.learning_quiet if fault is None else settings.patience
        self._timeout = settings.timeout + (0 if fault is None else _ALL_PAUSES + 2 * settings.patience)
        self._first_watches = frozenset[str]()
        self._expected_watches = frozenset.intersection(
            *[run.first_watches for run in learned] or [frozenset()]
        )
        self._checkpoints: list[Run] = []
        self._is_down = self._has_passed = False
        self._restarts = 0
        self._silence = self._pause = self._pauses = self._test_seconds = 0.0
        self._elapsed = 0.0
        """The time of the present step: the operator's start, the test, or the settling."""

    async def run(self, number: int = 0) -> Run:
        """Runs with another ``number`` have other resourceVersions. So what is derived from those is learned to differ.
        Raises ShakeSetupError.
        """
        for _ in range(number):
            await touch(self.cluster, self.cluster.reader.resource("namespaces"), "", "default")
        self._tap.secrets |= spellings(await self.cluster.reader.list(Secret))
        self.cluster.loopback.interceptor.faults = self._tap
        try:
            await self._start_operator()
            await self._start_test()
            while await self._until_checkpoint():
                run = await self._settled_run()
                is_judged = self._fault is not None and self._can_compare()
                if is_judged and differences(self._learned, run, self._masks):
                    return run
                self._checkpoints.append(run)
                self._tap.open_gate()
            return await self._settled_run()
        except _RunFailedError as error:
            return await self._record(*error.args)
        finally:
            self._tap.catch_up(lags_again=False)
            self.cluster.loopback.interceptor.faults = None
            await (
                self.test.stop()
            )  # a deletion that waits at a checkpoint goes on waiting, so a replay shows that state

    async def _start_operator(self) -> None:
        await self._operator.start()
        if not await self._until(lambda: self._tap.has_called):
            remedy = "it must use the kubeconfig that $KUBECONFIG names"
            raise _RunFailedError(
                "the operator does not connect", f"no request in {self._timeout:g} s; {remedy}"
            )
        await self._until_silent(self._quiet / 2)
        self._first_watches = self._open_watches()

    async def _start_test(self) -> None:
        if self._fault is not None and self._fault.action == "hold":
            self._tap.lag(self._fault.target)
        await self.test.start()

    async def _until_checkpoint(self) -> bool:
        """Returns False when the test has passed."""
        self._elapsed = self._test_seconds
        if not await self._until(lambda: self._tap.gate is not None or self.test.ending() is not None):
            raise _RunFailedError("the test does not end", f"it was stopped after {self._timeout:g} s")
        self._test_seconds = self._elapsed
        if self._tap.gate is not None:
            return True
        ending = self.test.ending()
        await self.test.stop()  # with what it has left running
        if ending:
            said = self.test.log().strip().splitlines()[-1:] if not callable(self._settings.test) else []
            raise _RunFailedError("the test fails", "; ".join([ending, *said]))
        self._has_passed = True
        return False

    async def _settled_run(self) -> Run:
        await self._settle()
        if self._tap.old_revision:
            self._tap.show_old_state()
            await self._restart()
            await self._settle()
        return await self._record()

    def _can_compare(self) -> bool:
        """Whether the learned runs have a state for this place of the test."""
        has_checkpoint = all(len(run.checkpoints) > len(self._checkpoints) for run in self._learned)
        return bool(self._learned) and (self._has_passed or has_checkpoint)

    async def _settle(self) -> None:
        """An operator may be in a back-off. So a state that is not the learned one has to last for the time ``patience``."""
        self._elapsed = self._silence = 0.0
        while True:
            await self._until_silent(self._quiet)
            changes = self._tap.changes
            if not self._can_compare() or not state_differences(
                self._learned, await self._record(), self._masks
            ):
                return
            if not await self._changes_again(changes):
                return

    async def _changes_again(self, changes: int) -> bool:
        await self._until(lambda: self._tap.changes > changes or self._is_out_of_patience())
        return self._tap.changes > changes

    async def _until_silent(self, seconds: float) -> None:
        def is_silent() -> bool:
            is_waited_for = self._is_connected() or self._is_out_of_patience()
            return self._silence >= seconds and not self._is_paused() and is_waited_for

        if not await self._until(is_silent):
            raise self._unsettled()

    def _unsettled(self) -> _RunFailedError:
        latest = [write for write in self._tap.writes if write.changed][-20:]
        counts = Counter(f"{each.verb} {each.ref} {', '.join(each.fields[:3])}".strip() for each in latest)
        return _RunFailedError(
            "the cluster never settles", "; ".join(each for each, _ in counts.most_common(2))
        )

    def _is_out_of_patience(self) -> bool:
        return self._silence >= self._patience

    def _open_watches(self) -> frozenset[str]:
        return frozenset(watch.call.request.resource.kind for watch in self._tap.open_watches())

    def _is_connected(self) -> bool:
        return self._tap.has_called and self._expected_watches <= self._open_watches()

    def _is_paused(self) -> bool:
        """Whether the fault keeps the operator from working."""
        return self._is_down or self._tap.has_held_events

    # -- the passing of time

    async def _until(self, is_done: Callable[[], bool]) -> bool:
        """Look after the operator and the fault until ``is_done``. Returns False if the step's time is over before that."""
        while not is_done():
            if self._elapsed >= self._timeout:
                return False
            changes = self._tap.changes
            await asyncio.sleep(self._tick)
            self._elapsed += self._tick
            if self._tap.changes > changes:
                self._silence = 0.0
            else:
                is_busy = self._tap.unanswered or self._operator.is_busy() or self.test.is_busy()
                self._silence += self._tick * (_BUSY_SHARE if is_busy else 1)
            if self._tap.changes > LIMIT:
                raise self._unsettled()
            if not self._is_down and (ending := self._operator.ending()) is not None:
                await self._after_crash(ending)
            elif self._is_paused():
                await self._go_on_when_due()
        return True

    async def _after_crash(self, ending: str) -> None:
        """To end after an error is no bug, because Kubernetes would start the operator again."""
        self._restarts += 1
        if self._tap.fault_at is None or self._restarts > _RESTARTS:
            raise _RunFailedError("the operator ends", ending or "it must keep running, in the foreground")
        await self._restart()

    async def _go_on_when_due(self) -> None:
        """A fault lasts until the test and the cluster have done all that they can do meanwhile."""
        if self._tap.old_revision and not self._is_connected() and not self._is_out_of_patience():
            return  # it has not read all of the old state yet
        self._pause += self._tick
        self._pauses += self._tick
        if (self._silence < self._quiet / 2 or self._tap.hidden) and self._pause < _LONGEST_PAUSE:
            return
        self._silence = self._pause = 0.0
        if self._is_down:
            await self._restart()
        else:
            is_hold = self._fault is not None and self._fault.action == "hold"
            self._tap.catch_up(lags_again=is_hold and self._pauses < _ALL_PAUSES)

    def _kill(self) -> None:
        self._is_down = True
        self._operator.kill()

    async def _restart(self) -> None:
        """The Leases of the old process are deleted, so that the new one need not wait until they have expired."""
        await self._operator.stop()
        for (
            watch
        ) in self._tap.open_watches():  # the server may not have noticed yet that their client is gone
            watch.cancel()
        for namespace, name in sorted(self._tap.leases):
            with suppress(NotFoundError):
                await self.cluster.reader.delete("leases", name, namespace=namespace)
        self._is_down = self._tap.has_called = False
        self._silence = 0.0
        await self._operator.start()

    async def _record(self, failure: str = "", detail: str = "") -> Run:
        tap, objects = self._tap, set[tuple[Ref, bytes]]()
        for stored in (await self.cluster.store.range(_REGISTRY, prefix_end(_REGISTRY))).kvs:
            value = stored.value
            with suppress(msgspec.DecodeError):  # the store has more than API objects
                head = _HEAD.decode(value)
                objects.add((tap.ref(head.kind, head.metadata.namespace, head.metadata.name), value))
        return Run(
            writes=tuple(tap.writes),
            objects=frozenset(objects),
            checkpoints=tuple(self._checkpoints),
            is_complete=self._has_passed,
            suffixes=frozenset(tap.suffixes),
            secrets=frozenset(tap.secrets),
            first_watches=self._first_watches,
            watches=frozenset(tap.watches),
            accepts_stale_lists=tap.accepts_stale_lists,
            fault_at=tap.fault_at,
            failure=failure,
            failure_detail=self._redacted(detail),
            log=self._redacted(self._operator.log()),
        )

    def _redacted(self, text: str) -> str:
        return redact(text, self._tap.secrets.union(*(run.secrets for run in self._learned)))

    def setup_error(self, run: Run) -> ShakeSetupError:
        """For a run without faults that has failed."""
        return ShakeSetupError(
            f"{run.failure}, even without faults: {run.failure_detail}"
            + section("The test's output", self._redacted(self.test.log()).splitlines()[-LOG_LINES:])
            + section("The operator's log", run.log.splitlines()[-LOG_LINES:])
        )
