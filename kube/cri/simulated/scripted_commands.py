"""Simulates exec commands in a container, from its transcript annotation or as plain commands."""

import re
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from itertools import count
from typing import Final

from kube.cri.simulated.plain_commands import PROBABLY_ENDLESS, CommandEffects, simulate_command
from kube.cri.simulated.transcript import (
    ScriptedCommand,
    ScriptedCommandStep,
    find_command_steps,
    opens_shell,
)
from kube.cri.streaming import Terminal

NOT_FOUND: Final = 127
"""The exit code that shells use for "command not found"."""
_PROMPT: Final = b"$ "
_MAX_LINE: Final = 64 * 1024
_INTERRUPT, _END, _ERASE = 0x03, 0x04, 0x7F
_END_OF_TTY_INPUT: Final = re.compile(rb"[\x03\x04]")

Sleep = Callable[[float], Awaitable[None]]
Simulate = Callable[[tuple[str, ...]], CommandEffects | None]


async def replay_scripted_command(
    answers: Sequence[ScriptedCommand],
    command: Sequence[str],
    terminal: Terminal,
    sleep: Sleep,
    *,
    has_program: bool = False,
    simulate: Simulate = simulate_command,
) -> int:
    """Simulates a command, and returns its exit code. If the command is an interactive shell, each command read
    from stdin is simulated in the same way.
    """
    if has_program and not answers:
        message = f'"{" ".join(command)}" is not run: only a rule with hostImage: true allows exec.\n'
        await _write_to_terminal(terminal, message.encode(), error=True)
        return NOT_FOUND
    session = _Session(answers, terminal, sleep, simulate)
    if session.is_shell(command):
        return await session.run_shell()
    return await session.run_command(command)


class _Session:
    def __init__(
        self, answers: Sequence[ScriptedCommand], terminal: Terminal, sleep: Sleep, simulate: Simulate
    ) -> None:
        self._answers = answers
        self._terminal = terminal
        self._sleep = sleep
        self._simulate = simulate
        self._input = _LineReader(terminal)

    def is_shell(self, command: Sequence[str]) -> bool:
        return opens_shell(command) and find_command_steps(self._answers, command) is None

    async def run_shell(self) -> int:
        code = 0
        while (line := await self._input.read_line()) is not None:
            words = line.split()
            if words[:1] == ["exit"]:
                return int(words[1]) & 255 if words[1:] and words[1].isdecimal() else code
            if words and not self.is_shell(("sh", "-c", line)):
                code = await self.run_command(("sh", "-c", line))
        return code

    async def run_command(self, command: Sequence[str]) -> int:
        steps = find_command_steps(self._answers, command)
        if steps is not None:
            return await self._replay(steps)
        effects = self._simulate(tuple(command)) if command else None
        if effects is not None and effects is not PROBABLY_ENDLESS:
            return await self._replay(_iter_steps(effects))
        message = f'"{" ".join(command)}" has no scripted output: this container is simulated.'
        hint = "The annotation sim.kube-actors.dev/exec of its pod can script one."
        await _write_to_terminal(self._terminal, f"{message} {hint}\n".encode(), error=True)
        return NOT_FOUND

    async def _replay(self, steps: Iterable[ScriptedCommandStep]) -> int:
        for action, value in steps:
            match action:
                case "exit":
                    return int(value)
                case "sleep":
                    await self._sleep(float(value))
                case "stdin":
                    await self._input.copy_to_output()
                case _:
                    await _write_to_terminal(self._terminal, str(value).encode(), error=action == "stderr")
        return 0


def _iter_steps(effects: CommandEffects) -> Iterator[ScriptedCommandStep]:
    time = 0.0
    repetitions = count() if effects.period else (0,)
    for repetition in repetitions:
        for seconds, line in effects.output[effects.repeat_from if repetition else 0 :]:
            due = seconds + repetition * effects.period
            if due > time:
                yield ScriptedCommandStep("sleep", due - time)
                time = due
            yield ScriptedCommandStep("stdout", f"{line}\n")
    if effects.run_time > time:
        yield ScriptedCommandStep("sleep", effects.run_time - time)
    yield ScriptedCommandStep("exit", effects.exit_code)


async def _write_to_terminal(terminal: Terminal, text: bytes, *, error: bool = False) -> None:
    await terminal.write(text.replace(b"\n", b"\r\n") if terminal.is_tty else text, error=error)


async def discard_input(terminal: Terminal) -> None:
    """Returns at the end of the input."""
    while data := await terminal.read():
        if terminal.is_tty and _END_OF_TTY_INPUT.search(data):
            return


class _LineReader:
    """Reads input line by line. On a TTY it echoes input and supports line editing, like the kernel's line
    discipline.
    """

    def __init__(self, terminal: Terminal) -> None:
        self._terminal = terminal
        self._rest = iter(b"")
        self._has_ended = False

    async def _read(self) -> bytes:
        data = bytes(self._rest)
        if not data and not self._has_ended:
            data = await self._terminal.read()
            self._has_ended = not data
        return data

    async def copy_to_output(self) -> None:
        """Copies the input up to its end, or on a TTY up to Ctrl-C or Ctrl-D."""
        while data := await self._read():
            if self._terminal.is_tty and (end := _END_OF_TTY_INPUT.search(data)):
                self._rest = iter(data[end.end() :])
                await self._terminal.write(data[: end.start()])
                return
            await self._terminal.write(data)

    async def read_line(self) -> str | None:
        """Returns the next line, or None at EOF."""
        line = bytearray()
        if self._terminal.is_tty:
            await self._terminal.write(_PROMPT)
        while len(line) < _MAX_LINE:
            byte = next(self._rest, None)
            if byte is None:
                data = await self._read()
                if not data:
                    return line.decode("utf-8", "replace") if line else None
                self._rest = iter(data)
                continue
            if byte in b"\r\n":
                await self._echo(b"\r\n")
                break
            if self._terminal.is_tty and byte in (_INTERRUPT, _END, _ERASE):
                if byte == _END and not line:
                    return None
                if byte == _ERASE and line:
                    line.pop()
                    await self._echo(b"\b \b")
                elif byte == _INTERRUPT:
                    line.clear()
                    await self._echo(b"^C\r\n")
                    await self._echo(_PROMPT)
                continue
            line.append(byte)
            await self._echo(bytes((byte,)))
        return line.decode("utf-8", "replace")

    async def _echo(self, text: bytes) -> None:
        if self._terminal.is_tty:
            await self._terminal.write(text)
