import asyncio
import subprocess
import sys

import pytest

from kube.base.process.child import create_subprocess, start_process
from kube.base.process.pids import kill_group

CHILD = "import time; print('started', flush=True); time.sleep(120); print('survived')"
PARENT = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {CHILD!r}], stdout=1)"


@pytest.mark.parametrize("start", [create_subprocess, start_process])
def test_killing_a_group_ends_the_children_too_on_the_selector_loop(start):
    async def main():
        process = await start(sys.executable, "-c", PARENT, stdout=subprocess.PIPE, start_new_session=True)
        assert (await process.stdout.readline()).strip() == b"started"
        kill_group(process.pid)
        assert await process.stdout.read() == b""
        assert await process.wait() != 0

    with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
        runner.run(main())
