import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from kube.cri.interface import RuntimeServiceError
from kube.cri.simulated.scripted_commands import NOT_FOUND
from kube.cri.simulated.streams import SimulatedStreams
from tests.cri.conftest import Rig


async def test_only_a_host_image_runs_commands_and_it_has_no_terminal(rig: Rig):
    container = await rig.container(await rig.sandbox())
    written = []
    terminal = SimpleNamespace(
        has_stdin=True, is_tty=False, write=lambda data, **_: asyncio.sleep(0, written.append(data))
    )
    run = partial(SimulatedStreams(rig.runtime, rig.clock).exec, container, ["psql"], terminal)
    assert await run() == NOT_FOUND
    program = rig.runtime.get_container(container).program = SimpleNamespace(execute=None)
    assert await run() == NOT_FOUND
    assert [b"hostImage" in each for each in written] == [False, True]
    program.execute = lambda *_: asyncio.sleep(0, 0)
    terminal.is_tty = True
    with pytest.raises(RuntimeServiceError, match="leave out -t"):
        await run()
