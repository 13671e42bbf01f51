"""Transcripts script the commands of simulated containers."""

import pytest

from kube.cri.simulated.scripted_commands import replay_scripted_command
from kube.cri.simulated.transcript import parse_transcript

SCRIPT = """
$ cat /etc/hostname
web-0
$ ls "/my files"*
2> ls: no such file
[exit 2]
$ tee
[stdin]
$ wait
[sleep 1m]
done
$ true
"""


class Terminal:
    def __init__(self, typed: bytes = b"", *, is_tty: bool = False) -> None:
        self.is_tty = is_tty
        self.has_stdin = True
        self.typed = [typed]
        self.out = self.error = b""

    async def read(self) -> bytes:
        return self.typed.pop() if self.typed else b""

    async def write(self, data: bytes, *, error: bool = False) -> None:
        if error:
            self.error += data
        else:
            self.out += data

    async def wait_for_resize(self) -> None: ...


async def run(command, terminal, slept=None):
    async def sleep(seconds):
        slept.append(seconds)

    return await replay_scripted_command(parse_transcript(SCRIPT), command, terminal, sleep)


@pytest.mark.parametrize(
    ("command", "out", "error", "code"),
    [
        (["cat", "/etc/hostname"], b"web-0\n", b"", 0),
        (["sh", "-c", "cat  /etc/hostname"], b"web-0\n", b"", 0),
        (["ls", "/my files/x"], b"", b"ls: no such file\n", 2),
        (["true"], b"", b"", 0),
        (["tee"], b"typed\n", b"", 0),
    ],
)
async def test_scripted_commands_print_their_output(command, out, error, code):
    terminal = Terminal(b"typed\n")
    assert await run(command, terminal) == code
    assert (terminal.out, terminal.error) == (out, error)


async def test_an_unknown_command_says_how_to_script_it():
    terminal = Terminal()
    assert await run(["cat", "/etc/passwd"], terminal) == 127
    assert b"sim.kube-actors.dev/exec" in terminal.error


async def test_a_transcript_can_pause():
    slept = []
    assert await run(["wait"], Terminal(), slept) == 0
    assert slept == [60]


@pytest.mark.parametrize(
    ("typed", "is_tty", "out", "code"),
    [
        (b"cat /etc/hostname\nexit\ntrue\n", False, b"web-0\n", 0),
        (b"ls '/my files'", False, b"", 2),
        (b"exit 3\n", False, b"", 3),
        (b"truX\x7fe\r\x04", True, b"$ truX\b \be\r\n$ ", 0),
        (b"no\x03exit\r", True, b"$ no^C\r\n$ exit\r\n", 0),
    ],
)
async def test_a_shell_reads_commands(typed, is_tty, out, code):
    terminal = Terminal(typed, is_tty=is_tty)
    assert await run(["/bin/sh"], terminal) == code
    assert terminal.out == out


@pytest.mark.parametrize("text", ["no command", "$ a\n[exit 256]", "$ a\n[exit]", "$ a\n[sleep soon]", '$ "'])
def test_an_invalid_transcript_is_rejected(text):
    with pytest.raises(ValueError):  # `behaviour` writes the message
        parse_transcript(text)
