"""Parses transcripts, which script the output of commands in simulated containers. Does no I/O.

    $ cat /etc/hostname
    web-0
    $ ls /missing*
    2> ls: no such file
    [exit 2]

A line that starts with ``$`` is a command, in which ``*`` matches any text. The following lines are its
output. docs/guides/simulated-nodes.md describes all forms.
"""

import re
import shlex
from collections.abc import Iterable, Sequence
from typing import Final, Literal, NamedTuple

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values
from kube.cri.wildcard import matches_wildcard

Action = Literal["stdout", "stderr", "sleep", "stdin", "exit"]

_DIRECTIVE: Final = re.compile(r"\[(exit|sleep|stdin)(?: +([^\]]+))?\]\s*")
_SHELLS: Final = ("sh", "bash", "ash", "zsh")
_SHELL_PREPARATIONS: Final = ("clear", "command", "type", "which")
_DISCARDED_OUTPUT: Final = re.compile(r"[12&]?> ?(?:/dev/null|&[12])")


class ScriptedCommandStep(NamedTuple):
    """One step of a scripted command. ``value`` is the output text, the seconds for ``sleep`` or the code for
    ``exit``. The ``stdin`` action copies input to output.
    """

    action: Action
    value: str | float = ""


class ScriptedCommand(NamedTuple):
    command: str
    """The words of the command, separated by spaces."""
    steps: tuple[ScriptedCommandStep, ...]


@memoize(32)
def parse_transcript(text: str) -> tuple[ScriptedCommand, ...]:
    """Raises ValueError if the transcript is invalid."""
    answers: list[tuple[str, list[ScriptedCommandStep]]] = []
    for line in text.splitlines():
        if line.startswith("$"):
            answers.append((" ".join(shlex.split(line[1:])), []))
        elif answers:
            answers[-1][1].append(_parse_transcript_line(line))
        elif line.strip():
            raise ValueError(line)
    return tuple(ScriptedCommand(command, tuple(steps)) for command, steps in answers)


def _parse_transcript_line(line: str) -> ScriptedCommandStep:
    directive = _DIRECTIVE.fullmatch(line)
    if directive is None:
        return (
            ScriptedCommandStep("stderr", f"{line[3:]}\n")
            if line.startswith("2> ")
            else ScriptedCommandStep("stdout", f"{line}\n")
        )
    match directive.groups():
        case "exit", str(code):
            return ScriptedCommandStep("exit", annotation_values.parse_exit_code(code))
        case "sleep", str(duration):
            return ScriptedCommandStep("sleep", annotation_values.parse_durations(duration)[0][0])
        case "stdin", None:
            return ScriptedCommandStep("stdin")
    raise ValueError(line)


def find_command_steps(
    answers: Sequence[ScriptedCommand], command: Sequence[str]
) -> tuple[ScriptedCommandStep, ...] | None:
    """Returns the simulated steps of the first entry in ``answers`` that matches the command, or None. The
    command ``sh -c X`` also matches an entry for ``X``.
    """
    texts = [" ".join(command)]
    if shell := parse_shell_script(command):
        texts.append(" ".join(_split_words(shell.operands[0])))
    for answer in answers:
        if any(matches_wildcard(answer.command, text) for text in texts):
            return answer.steps
    return None


def _split_words(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:  # unclosed quote
        return line.split()


class ShellOptions(NamedTuple):
    letters: set[str]
    """The options that are switched on, such as ``e`` for ``-e`` and ``-o errexit``."""
    operands: Sequence[str]


def parse_shell_options(arguments: Sequence[str], letters: Iterable[str] = ()) -> ShellOptions:
    """Parses the arguments of a shell or of ``set``. ``letters`` are the options that are on already."""
    found = set(letters)
    rest = list(arguments)
    while rest and re.fullmatch(r"[-+][A-Za-z]+|--(login|noprofile|norc|posix|verbose|)", rest[0]):
        option = rest.pop(0)
        if option == "--":
            break
        if option.startswith("--"):
            continue
        for letter in option[1:]:
            name = rest.pop(0) if letter in "oO" and rest else letter
            switch = found.add if option.startswith("-") else found.discard
            switch({"errexit": "e", "noexec": "n"}.get(name, name))
    return ShellOptions(found, rest)


def parse_shell_script(command: Sequence[str]) -> ShellOptions | None:
    """Recognizes ``sh -c SCRIPT`` with any other options. The script is the first operand."""
    if command and command[0].rpartition("/")[2] in ("env", "busybox"):
        command = command[1:]
    found = parse_shell_options(command[1:])
    return found if is_shell(command) and found.operands and found.letters & {"c", "n"} == {"c"} else None


def is_shell(command: Sequence[str]) -> bool:
    return bool(command) and command[0].rpartition("/")[2] in _SHELLS


def opens_shell(command: Sequence[str]) -> bool:
    """Recognizes a shell that reads its commands from stdin, and the scripts with which k9s and other
    dashboards choose one, such as ``command -v bash >/dev/null && exec bash || exec sh``.
    """
    if (shell := parse_shell_script(command)) is None:
        options = parse_shell_options(command[1:])
        return is_shell(command) and not options.operands and "c" not in options.letters
    script = _DISCARDED_OUTPUT.sub("", shell.operands[0])
    statements = [words for each in re.split(r"[;&|()\n]", script) if (words := each.split())]
    starts = [
        words[1:] if words[0] == "exec" else words
        for words in statements
        if words[0] not in _SHELL_PREPARATIONS
    ]
    return bool(starts) and all(not parse_shell_script(each) and opens_shell(each) for each in starts)
