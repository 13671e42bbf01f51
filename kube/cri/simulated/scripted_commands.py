"""Simulates exec commands in a container by replaying the output that its transcript annotation specifies."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from kube.cri.simulated.transcript import ScriptedCommand, ScriptedCommandStep, find_command_steps, is_shell
from kube.cri.streaming import Terminal

NOT_FOUND: Final = 127
"""The exit code that shells use for "command not found"."""
_PROMPT: Final = b"$ "
_MAX_LINE: Final = 64 * 1024
_INTERRUPT, _END, _ERASE = 0x03, 0x04, 0x7F

Sleep = Callable[[float], Awaitable[None]]


async def replay_scripted_command(
    answers: Sequence[ScriptedCommand],
    command: Sequence[str],
    terminal: Terminal,
    sleep: Sleep,
    *,
    has_program: bool = False,
) -> int:
    """Simulates a command by playing back its predefined output, and returns its exit code. If the command is
    an interactive shell, each command read from stdin is simulated in the same way.
    """
    steps = find_command_steps(answers, command)
    if steps is not None:
        return await _replay_scripted_actions(steps, terminal, sleep)
    if has_program and not answers:
        message = f'"{" ".join(command)}" is not run: only a rule with hostImage: true allows exec.\n'
        await _write_to_terminal(terminal, message.encode(), error=True)
        return NOT_FOUND
    if is_shell(command) and len(command) == 1:
        return await _run_interactive_shell(answers, terminal, sleep)
    message = f'"{" ".join(command)}" has no scripted output: this container is simulated.'
    hint = "The annotation sim.kube-actors.dev/exec of its pod can script one."
    await _write_to_terminal(terminal, f"{message} {hint}\n".encode(), error=True)
    return NOT_FOUND


async def _replay_scripted_actions(
    steps: Sequence[ScriptedCommandStep], terminal: Terminal, sleep: Sleep
) -> int:
    for action, value in steps:
        match action:
            case "exit":
                return int(value)
            case "sleep":
                await sleep(float(value))
            case "stdin":
                while data := await terminal.read():
                    await terminal.write(data)
            case _:
                await _write_to_terminal(terminal, str(value).encode(), error=action == "stderr")
    return 0


async def _write_to_terminal(terminal: Terminal, text: bytes, *, error: bool = False) -> None:
    await terminal.write(text.replace(b"\n", b"\r\n") if terminal.is_tty else text, error=error)


async def _run_interactive_shell(answers: Sequence[ScriptedCommand], terminal: Terminal, sleep: Sleep) -> int:
    code = 0
    lines = _LineReader(terminal)
    while (line := await lines.read_line()) is not None:
        words = line.split()
        if words[:1] == ["exit"]:
            return int(words[1]) & 255 if words[1:] and words[1].isdecimal() else code
        if words:
            code = await replay_scripted_command(answers, ("sh", "-c", line), terminal, sleep)
    return code


class _LineReader:
    """Reads input line by line. On a TTY it echoes input and supports line editing, like the kernel's line
    discipline.
    """

    def __init__(self, terminal: Terminal) -> None:
        self._terminal = terminal
        self._rest = iter(b"")

    async def read_line(self) -> str | None:
        """Returns the next line, or None at EOF."""
        line = bytearray()
        if self._terminal.is_tty:
            await self._terminal.write(_PROMPT)
        while len(line) < _MAX_LINE:
            byte = next(self._rest, None)
            if byte is None:
                data = await self._terminal.read()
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
