"""Each plain command gives the output and exit code of a real shell, as a container's command and in an exec."""

import asyncio
import os
import shutil
import subprocess
from math import inf

import pytest

from kube.cri.interface import ContainerConfig
from kube.cri.log_file import GAP_NOTICE
from kube.cri.simulated import scripted_log
from tests.cri.conftest import FOREVER, Rig
from tests.cri.simulated.test_transcript import Terminal

VARIABLES = {"NAME": "web", "EMPTY": "", "SPACED": " a   b ", "LINES": "a\nb"}
SCRIPTS = [
    "echo; echo ''; echo \"\" a",
    'echo --- \'->\' "|" \';\' "&&" \\; \\$NAME "\\$NAME"',
    'echo a $EMPTY b "$EMPTY" c',
    'echo $SPACED "$SPACED" x${SPACED}y',
    'echo "$LINES" $LINES "c\nd"',
    'echo "it\'s $NAME" \'say "hi"\' a\\\nb # note',
    "echo one; sleep 0.01; echo two",
    "echo a&&false&&echo b;echo c",
    "false; exit",
    "exit 259; echo a",
    "true && :",
    "set -e; false && true; echo a; true && false; echo b",
    "touch /dev/null && echo touched",
    "if [ 2 -gt 1 ]; then echo or else; else echo no; fi",
    "if [ $NAME = db ]\nthen\n  exit 1\nelse\n  exit 2\nfi",
    "echo start; while true; do echo tick; sleep 0.01; done; echo never",
    "while :\ndo\n  sleep 0.01\n  echo a\n  echo b\ndone",
    "until false; do echo a; sleep 0.01; echo b; done",
    "while true; do echo busy; done",
    "while true; do echo a; while true; do echo b; sleep 0.01; done; done",
    "while true; do echo once; exit 3; done",
    "set -e; while true; do echo once; false; done",
    "exit 4; while true; do sleep 1; done",
    "if [ 1 -eq 1 ]; then while true; do echo a; sleep 0.01; done; fi",
]
MAX_LINES = 7


def run_in_real_shell(script):
    """Returns the first lines, and the exit code if there are no more."""
    environment = os.environ | VARIABLES
    with subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE, env=environment) as shell:
        lines = [line for _, line in zip(range(MAX_LINES), shell.stdout, strict=False)]
        if len(lines) < MAX_LINES:
            return lines, shell.wait()
        shell.kill()
        return lines, None


async def start(rig, command=(), **settings):
    config = ContainerConfig(
        "web", "web", "ref", command=command, envs=tuple(VARIABLES.items()), annotations=FOREVER, **settings
    )
    container = await rig.runtime.create_container(await rig.sandbox(), config)
    await rig.runtime.start_container(container)
    return container


@pytest.mark.skipif(os.name == "nt" or not shutil.which("sh"), reason="needs a POSIX shell")
@pytest.mark.parametrize("script", SCRIPTS)
class TestBesideARealShell:
    async def test_a_container_logs_and_exits_alike(self, rig: Rig, script):
        container = await start(rig, ("sh", "-c", script))
        await rig.advance(1)
        log, status = rig.streams.container_log(container), rig.runtime.get_container(container).status
        lines = [log.read_line(number).text for number in log.available_line_range()[:MAX_LINES]]
        assert (lines, status.exit_code if status.finished_at else None) == run_in_real_shell(script)

    async def test_an_exec_prints_and_exits_alike(self, rig: Rig, script):
        terminal = Terminal()
        running = asyncio.create_task(rig.streams.exec(await start(rig), ("sh", "-c", script), terminal))
        for _ in range(MAX_LINES + 1):
            await rig.advance(0.02)
        code = running.result() if running.done() else None
        await rig.runtime.stop_pod_sandbox("u")
        assert await running == (137 if code is None else code)
        assert (terminal.out.splitlines(keepends=True)[:MAX_LINES], code) == run_in_real_shell(script)


async def test_the_lines_of_a_loop_appear_at_their_times(rig: Rig):
    container = await start(rig, ("sh", "-c", "echo a; sleep 5; while :; do echo b; sleep 2; echo c; done"))
    log, begin = rig.streams.container_log(container), rig.clock.now()
    times = [0, 5, 7, 7, 9, 9]
    for second in range(1, 11):
        await rig.advance(1)
        assert len(log.available_line_range()) == sum(each <= second for each in times)
    assert [log.read_line(number).time - begin for number in range(6)] == times


@pytest.mark.parametrize(
    "command",
    [
        ("sh", "-c", "command -v bash >/dev/null && exec bash || exec sh"),
        ("sh", "-c", "clear; (bash || ash || sh)"),
        ("sh", "-c", "which bash >/dev/null 2>&1 && bash -l || sh"),
        ("bash", "-il"),
    ],
)
async def test_the_usual_ways_to_open_a_shell_work(rig: Rig, command):
    terminal = Terminal(b"bash\ntouch /a\nif [ -f /a ]; then echo $NAME; fi\nfalse")
    assert await rig.streams.exec(await start(rig), command, terminal) == 1
    assert terminal.out == b"web\n"


@pytest.mark.parametrize("script", ["nginx; sh", "command -v bash", "sh run.sh", "while :; do date; done"])
async def test_other_scripts_are_still_refused(rig: Rig, script):
    assert await rig.streams.exec(await start(rig), ("sh", "-c", script), Terminal()) == 127


class OpenTerminal(Terminal):
    """Its client never closes the input."""

    async def read(self):
        return await super().read() or await asyncio.sleep(inf)


@pytest.mark.parametrize("terminal", [Terminal, lambda typed: OpenTerminal(typed + b"\x04\x04", is_tty=True)])
async def test_each_stream_ends_with_its_input(rig: Rig, terminal):
    container = await rig.container(await rig.sandbox(exec="$ cat\n[stdin]"))
    await rig.streams.attach(container, terminal(b"ignored\n"))
    for command, typed in ((["cat"], b"text"), (["sh"], b"cat\ntext")):
        assert await rig.streams.exec(container, command, used := terminal(typed)) == 0
        assert b"text" in used.out


async def test_with_stdin_once_an_attach_lasts_until_the_container_exits(rig: Rig):
    container = await start(rig, ("sh", "-c", "sleep 1; echo done"), stdin_once=True)
    attached = asyncio.create_task(rig.streams.attach(container, terminal := Terminal()))
    await rig.advance(2)
    await attached
    assert terminal.out == b"done\n"


async def test_an_attached_client_that_falls_behind_is_told_of_the_gap(rig: Rig, monkeypatch):
    monkeypatch.setattr(scripted_log, "MAX_LINES", 2)
    container = await start(rig, ("sh", "-c", "sleep 1; echo a; echo b; echo c; echo d"), stdin_once=True)
    attached = asyncio.create_task(rig.streams.attach(container, terminal := Terminal()))
    await rig.advance(2)
    await attached
    assert terminal.out == GAP_NOTICE + b"c\nd\n"
