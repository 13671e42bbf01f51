"""A run has millions of steps, so a step must not pay for features that it does not use."""

import asyncio
import os
import random
import select
import socket
import sys
import time
from collections import Counter
from pathlib import Path

import pytest

from kube.simulation.loop import VirtualTimeLoop
from kube.simulation.network.real_servers import RealServers
from kube.simulation.patches.loop import PatchedLoop
from kube.simulation.patches.native_sockets import get_ports
from tests.simulation.patches.runs import Container

pytestmark = pytest.mark.kube_simulation(seeds=1)

STEPS = 100


async def list_regular_calls(step, functions):
    """Returns those of the functions that are called for most repetitions of the step."""
    calls = Counter()

    def count(frame, event, builtin):
        if event in ("call", "c_call"):
            calls[builtin.__qualname__ if event == "c_call" else frame.f_code.co_qualname] += 1

    sys.setprofile(count)
    try:
        for _ in range(STEPS):
            await step()
    finally:
        sys.setprofile(None)
    return [each for each in functions if calls[each.__qualname__] > STEPS / 2]


async def iterate():
    await asyncio.sleep(0)


async def block():
    time.sleep(1)


async def poll_real_socket():
    with socket.socket() as sock:
        select.select([sock], [], [], 0)


@pytest.mark.parametrize(
    ("step", "needless"),
    [
        (iterate, [os.dup, PatchedLoop.activate_modules, VirtualTimeLoop._admit]),
        (block, [RealServers.wait, get_ports, random.Random.seed]),
        (poll_real_socket, [get_ports]),
    ],
)
async def test_a_step_of_the_test_does_no_needless_work(step, needless):
    await Container(iterate)  # once a container has ended, the loop looks at each callback
    assert await list_regular_calls(step, [step, *needless]) == [step]


async def test_the_working_directory_is_read_only_at_a_switch_and_set_only_if_it_differs(
    tmp_path, monkeypatch
):
    async def main():
        asyncio.get_running_loop().isolate_modules(["main"], Path.cwd())
        assert await list_regular_calls(iterate, [os.getcwd, os.chdir]) == []
        assert await list_regular_calls(block, [os.getcwd, os.chdir]) == [os.getcwd]

    monkeypatch.chdir(tmp_path)
    assert await Container(main) == 0
