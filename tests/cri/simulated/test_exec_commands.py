"""The exec probes and hooks of coroutines are interpreted."""

import pytest

from kube.base.clock import LoopClock
from kube.cri.interface import ContainerConfig, ExecTimeoutError, Mount
from kube.cri.simulated.exec_commands import interpret_command, parse_command
from kube.simulation.loop import run


@pytest.mark.parametrize(
    ("script", "code"),
    [
        ("cat /data/ready", 0),
        ("cat /data/absent", 1),
        ("cat /not-mounted", 0),
        ("sleep 1; exit 3", 3),
        ("pg_isready", 0),
    ],
)
def test_a_command_gives_its_exit_code_or_succeeds_if_it_is_unknown(tmp_path, script, code):
    async def main():
        return await interpret_command(("sh", "-c", script), container, 2, LoopClock(0))

    (tmp_path / "ready").touch()
    container = ContainerConfig("main", "web", "", mounts=(Mount("/data", str(tmp_path)),))
    assert run(main()).exit_code == code


def test_a_long_sleep_times_out():
    async def main():
        await interpret_command(("sleep", "3"), ContainerConfig("main", "web", ""), 2, LoopClock(0))

    with pytest.raises(ExecTimeoutError):
        run(main())


@pytest.mark.parametrize("script", ["touch /data/a", "while true; do work; done"])
def test_a_command_with_side_effects_or_a_loop_is_unknown(script):
    assert parse_command(("sh", "-c", script), ["/data"]) is None
