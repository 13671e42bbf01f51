"""Runs a user's operator beside the load generator, which has no event loop."""

import asyncio
import os
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from kube.base.process.pids import descendants
from kube.base.process.usage import read_cpu_seconds, read_memory_bytes
from kube.bench.errors import BenchmarkError
from kube.bench.processes import directory, read_run_queue_seconds
from kube.bench.reporting.report import Report
from kube.bench.running.operator_proxy import OperatorProxy
from kube.bench.running.request_counts import AuditLog
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from kube.shake.programs import SubprocessProgram
from kube.shake.settings import ShakeSetupError

GRACE_SECONDS = 10.0


class OperatorProcess:
    """The figures cover the process and its descendants since the last start, and need Linux."""

    def __init__(
        self,
        program: SubprocessProgram,
        runner: asyncio.Runner,
        report: Report,
        log: AuditLog | OperatorProxy,
    ) -> None:
        self.log = log
        """Has the operator's requests."""
        self._program = program
        self._runner = runner
        self._report = report
        self._is_started = False
        self._is_terminating = False

    def start(self) -> None:
        try:
            self._runner.run(self._program.start())
        except ShakeSetupError as error:
            raise BenchmarkError(str(error)) from None
        self._is_started = True
        self._is_terminating = False

    def terminate(self, wait_until: Callable[[Callable[[], bool], float], object]) -> None:
        """Like a kubelet, it lets the operator release its leader's Lease before it kills it."""
        self._is_terminating = True
        if sys.platform != "win32":
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self._program.pid, signal.SIGTERM)
            wait_until(lambda: self._find_exit_reason() is not None, GRACE_SECONDS)
        self.kill()

    def kill(self) -> None:
        if self._is_started:
            self._report.orphan_seconds += sum(map(read_cpu_seconds, self._list_pids()[1:]))
        self._is_started = False
        self._runner.run(self._program.stop())

    def revive(self) -> None:
        """Starts the operator again if it has ended, because a cleanup needs it to remove its finalizers."""
        if self._is_terminating or self._find_exit_reason() is not None:
            self.kill()
            self.start()

    def check(self) -> None:
        """Raises BenchmarkError if the operator has ended."""
        if (reason := self._find_exit_reason()) is not None:
            raise BenchmarkError(f"the operator has ended with {reason or 'exit status 0'}")

    def describe_output(self) -> str:
        output = "\n".join(self._program.read_output_tail().splitlines()[-20:])
        return f"\nThe end of the operator's output:\n{output}" if output else ""

    def measure_processor_time(self) -> float:
        """Includes the descendants that have ended."""
        return sum(read_cpu_seconds(pid, with_children=True) for pid in self._list_pids())

    def measure_run_queue_time(self) -> float:
        return sum(read_run_queue_seconds(pid) for pid in self._list_pids())

    def measure_peak_memory(self) -> float:
        """Returns the sum of the peaks of the running processes, in MiB."""
        return sum(read_memory_bytes(pid, "VmHWM") for pid in self._list_pids()) / 2**20

    def _list_pids(self) -> list[int]:
        return [self._program.pid, *descendants(self._program.pid)]

    def _find_exit_reason(self) -> str | None:
        self._runner.run(asyncio.sleep(0))  # only a running loop notices an exit
        return self._program.exit_reason()


@contextmanager
def open_operator(
    command: Sequence[str], config: Kubeconfig, report: Report, log: AuditLog | OperatorProxy
) -> Iterator[OperatorProcess]:
    """Yields an operator that is not started yet, and kills it on exit."""
    with directory() as folder, asyncio.Runner() as runner:
        operator = OperatorProcess(SubprocessProgram(command, folder, config), runner, report, log)
        try:
            yield operator
        finally:
            operator.kill()
