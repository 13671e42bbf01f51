"""Runs a user's operator beside the load generator, which has no event loop."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from kube.base.process.pids import descendants
from kube.base.process.usage import read_cpu_seconds, read_memory_bytes
from kube.bench.errors import BenchmarkError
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
    return sum(read_cpu_seconds(pid, with_children=True) for pid in (root, *descendants(root)))


def measure_peak_memory(root: int) -> float:
    """Returns the sum of the peaks of a process and its running descendants, in MiB. Needs Linux."""
    return sum(read_memory_bytes(pid, "VmHWM") for pid in (root, *descendants(root))) / 2**20
