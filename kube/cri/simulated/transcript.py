"""Parses transcripts, which script the output of commands in simulated containers. Does no I/O.

    $ cat /etc/hostname
    web-0
    $ ls /missing*
    2> ls: no such file
    [exit 2]

A line that starts with ``$`` is a command, in which ``*`` matches any text. The following lines are its
output. docs/guides/scripted-pods.md describes all forms.
"""

import re
import shlex
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values
from kube.cri.wildcard import matches_wildcard

Action = Literal["stdout", "stderr", "sleep", "stdin", "exit"]

_DIRECTIVE: Final = re.compile(r"\[(exit|sleep|stdin)(?: +([^\]]+))?\]\s*")
_SHELLS: Final = ("sh", "bash", "ash", "zsh")


class Step(NamedTuple):
    """One step of a scripted command. ``value`` is the output text, the seconds for ``sleep`` or the code for
    ``exit``. The ``stdin`` action copies input to output.
    """

    action: Action
    value: str | float = ""


class TranscriptEntry(NamedTuple):
    command: str
    """The words of the command, separated by spaces."""
    steps: tuple[Step, ...]


@memoize(32)
def parse_transcript(text: str) -> tuple[TranscriptEntry, ...]:
    """Raises ValueError if the transcript is invalid."""
    answers: list[tuple[str, list[Step]]] = []
    for line in text.splitlines():
        if line.startswith("$"):
            answers.append((" ".join(shlex.split(line[1:])), []))
        elif answers:
            answers[-1][1].append(_parse_step(line))
        elif line.strip():
            raise ValueError(line)
    return tuple(TranscriptEntry(command, tuple(steps)) for command, steps in answers)


def _parse_step(line: str) -> Step:
    directive = _DIRECTIVE.fullmatch(line)
    if directive is None:
        return Step("stderr", f"{line[3:]}\n") if line.startswith("2> ") else Step("stdout", f"{line}\n")
    match directive.groups():
        case "exit", str(code):
            return Step("exit", annotation_values.parse_exit_code(code))
        case "sleep", str(duration):
            return Step("sleep", annotation_values.parse_durations(duration)[0][0])
        case "stdin", None:
            return Step("stdin")
    raise ValueError(line)


def find_command_steps(answers: Sequence[TranscriptEntry], command: Sequence[str]) -> tuple[Step, ...] | None:
    """Returns the steps of the first matching entry, or None. ``sh -c COMMAND`` also matches an entry for
    COMMAND alone.
    """
    texts = [" ".join(command)]
    if is_shell_script(command):
        texts.append(" ".join(_split_words(command[2])))
    for answer in answers:
        if any(matches_wildcard(answer.command, text) for text in texts):
            return answer.steps
    return None


def _split_words(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:  # unclosed quote
        return line.split()


def is_shell_script(command: Sequence[str]) -> bool:
    """Returns whether the command is ``sh -c SCRIPT``."""
    return len(command) == 3 and is_shell(command) and command[1] in ("-c", "-ec", "-lc")


def is_shell(command: Sequence[str]) -> bool:
    return bool(command) and command[0].rpartition("/")[2] in _SHELLS
