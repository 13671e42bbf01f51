"""Runs code in containers. Most tests need no cluster, only its processes."""

import asyncio

import pytest

from kube.cri.programs.coroutines import run_to_exit_code
from kube.cri.programs.log import HostProgramContainerLog
from kube.simulation.network.hosts import SimulatedHost
from kube.testing.seeded_run import SeededRun

simulation = pytest.mark.kube_simulation(seeds=2)


def simulate(test, seed=0, **settings):
    """Runs a coroutine function as the marker would, and returns its result."""
    results = []

    async def keep_result(**arguments):
        results.append(await test(**arguments))

    arguments = {"kube_cluster": None} if "programs" in settings else {}
    SeededRun(seed, is_verbose=False, **settings).call(keep_result, arguments)
    return results[0]


class Container:
    """Awaiting it returns the exit code, and fails if the code has raised an exception."""

    def __init__(self, main, name="web", **environment):
        loop = asyncio.get_running_loop()
        self.process = loop.network.create_process(SimulatedHost(name, "10.0.0.1"), f"container {name}")
        self.process.environment = environment
        self._errors = []

        def run():
            return run_to_exit_code(lambda _: main(), None, lambda text, _: self._errors.append(text))

        self._task = asyncio.create_task(self.process.run(run, HostProgramContainerLog(loop.time)))
        self.terminate = self._task.cancel
        self.kill = self.process.kill

    def __await__(self):
        code = yield from asyncio.shield(self._task).__await__()
        assert not self._errors, self._errors[0]
        return code


def run_in_containers(*functions, in_test=lambda: None, **settings):
    """Returns the lines for the summary."""

    async def test():
        in_test()
        for function in functions:

            async def main(function=function):
                function()

            await Container(main)

    run = SeededRun(0, is_verbose=False, **settings)
    run.call(test, {})
    return run.notes
