"""Runs a user's operator beside the load generator, which has no event loop."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

from kube.base.process.pids import descendants
from kube.bench.errors import BenchmarkError
from kube.bench.processes import HAS_PROC, megabytes, processor_seconds
from kube.client.kubeconfig.kubeconfig import Kubeconfig
from kube.shake.programs import SubprocessProgram
from kube.shake.settings import ShakeSetupError


@dataclass(frozen=True)
class OperatorProcess:
    program: SubprocessProgram
    runner: asyncio.Runner

    def check(self) -> None:
        """Raises BenchmarkError if the operator has ended."""
        self.runner.run(asyncio.sleep(0))  # only a running loop notices an exit
        if (reason := self.program.exit_reason()) is not None:
            raise BenchmarkError(f"the operator has ended with {reason or 'exit status 0'}")


@contextmanager
def start_operator(command: Sequence[str], folder: Path, config: Kubeconfig) -> Iterator[OperatorProcess]:
    """Adds the end of the operator's output to a BenchmarkError of the block."""
    program = SubprocessProgram(command, folder, config)
    with asyncio.Runner() as runner:
        try:
            runner.run(program.start())
            yield OperatorProcess(program, runner)
        except (BenchmarkError, ShakeSetupError) as error:
            output = "\n".join(program.read_output_tail().splitlines()[-20:])
            raise BenchmarkError(
                f"{error}\nThe end of its output:\n{output}" if output else str(error)
            ) from None
        finally:
            runner.run(program.stop())


def measure_processor_time(root: int) -> float:
    """Returns the seconds of a process and its descendants, including those that have ended."""
    seconds = 0.0
    for pid in (root, *descendants(root)):
        with suppress(psutil.Error, OSError):  # it has just ended
            times = psutil.Process(pid).cpu_times()
            seconds += processor_seconds([pid]) if HAS_PROC else times.user + times.system
            seconds += times.children_user + times.children_system
    return seconds


def measure_peak_memory(root: int) -> float:
    """Returns the sum of the peaks of a process and its running descendants, in MiB. Needs Linux."""
    total = 0.0
    for pid in (root, *descendants(root)):
        with suppress(OSError, ValueError):  # it has just ended, or is a zombie
            total += megabytes(pid, "VmHWM")
    return total
