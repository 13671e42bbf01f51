"""Evaluates the jq expressions of KWOK Stages in a subprocess.

The jq library blocks its process and can't be interrupted, so an infinite loop in an expression would
otherwise freeze the whole cluster.
"""

import os
import sys
from contextlib import suppress
from functools import partial
from subprocess import PIPE, Popen
from threading import Timer
from typing import Any, Final

import msgspec

from kube.base.concurrency.offload import run_in_thread
from kube.base.process.interpreter import can_start_python, require_python
from kube.base.unpatched import asyncio
from kube.controllers.kwok.expressions import evaluate_jq

TIMEOUT: Final = 5.0
"""The timeout in seconds for evaluating all expressions on one object."""
_SUBPROCESS_SOURCE: Final = """
import functools, json, signal, sys
import jq
compiled = functools.lru_cache(64)(jq.compile)
end_after = getattr(signal, "alarm", int)  # Windows has none
print(flush=True)
for line in sys.stdin:
    program, given = json.loads(line)
    end_after(60)
    print(json.dumps(compiled(program).input_text(given).first()), flush=True)
    end_after(0)
"""
"""The Python source of the jq subprocess. Each evaluation is limited by SIGALRM, so that an infinite loop
ends even if the parent process has been killed.
"""
_INTERPRETER_OPTIONS: Final = ("-P", "-X", "utf8")
"""Interpreter options: don't import modules from the working directory, and use UTF-8 for I/O."""


class JqProcess:
    """A jq subprocess that is started on first use and restarted after a timeout."""

    def __init__(self) -> None:
        self._process: Popen[bytes] | None = None
        self._lock = asyncio.Lock()

    async def evaluate(self, program: str, obj: bytes) -> Any:
        """Runs a jq program on a JSON object and returns the first result. Raises TimeoutError."""
        if not can_start_python():  # a packaged application goes without the timeout
            return evaluate_jq(program, obj)
        question = msgspec.json.encode((program, obj.decode())) + b"\n"
        async with self._lock:
            is_new = self._process is None
            process = self._process = self._process or _start_subprocess()
            ask = partial(_query_jq_subprocess, process, question, is_new=is_new)
            response = b""
            try:
                response = await run_in_thread(ask)
            finally:
                if not response:
                    await self.aclose()
            if not response:
                raise TimeoutError
            return msgspec.json.decode(response)

    async def aclose(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            # Closing stdin fails if the subprocess left a request unread.
            with suppress(OSError), process:
                process.kill()


def _start_subprocess() -> Popen[bytes]:
    python, environment = require_python(), None
    if sys.platform == "win32" and sys.prefix != sys.base_prefix:
        # A venv's python.exe is a launcher. If it is killed while it starts the interpreter, that process survives
        # and keeps the pipes open. multiprocessing bypasses the launcher in the same way.
        python = getattr(sys, "_base_executable", python)
        environment = os.environ | {"__PYVENV_LAUNCHER__": require_python()}
    return Popen(  # noqa: S603  # our own interpreter and program
        (python, *_INTERPRETER_OPTIONS, "-c", _SUBPROCESS_SOURCE),
        env=environment,
        stdin=PIPE,
        stdout=PIPE,
        start_new_session=True,  # shield the subprocess from Ctrl-C
    )


def _query_jq_subprocess(process: Popen[bytes], question: bytes, *, is_new: bool) -> bytes:
    """Sends a request to jq and returns the response. Returns empty bytes if jq timed out or ran out of memory."""
    assert process.stdin is not None
    assert process.stdout is not None
    if is_new:
        process.stdout.readline()  # wait until the subprocess is ready
    limit = Timer(TIMEOUT, process.kill)
    limit.start()
    try:
        process.stdin.write(question)
        process.stdin.flush()
        return process.stdout.readline()
    except OSError, ValueError:  # the pipe is broken, or closed
        return b""
    finally:
        limit.cancel()
