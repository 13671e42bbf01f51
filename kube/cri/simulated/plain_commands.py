"""Interprets simple shell commands, so that a simulated container sleeps, prints and exits as its command
says. Does no I/O.

The supported commands are ``sleep``, ``echo``, ``touch``, ``exit``, ``set``, ``true``, ``false`` and ``:``. A shell
script may join them with ``;``, ``&&`` or newlines, and may use ``if`` and ``while true``. Any
other command has no effect.
"""

import operator
import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values
from kube.cri.simulated.transcript import parse_shell_options, parse_shell_script

MAX_SCRIPT: Final = 4096
_MIN_LOOP_SECONDS: Final = 0.01
"""A loop without a pause would print an unlimited number of lines at once."""
_WORD_PART: Final = re.compile(r"""'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ \t\n;&|<>()'"\\]+""", re.DOTALL)
_TOKEN: Final = re.compile(
    rf"(?P<blank>[ \t]+|\\\n|#[^\n]*)|(?P<separator>;|&&|\n)|(?P<word>(?:{_WORD_PART.pattern})+)|.", re.DOTALL
)
_EXPANSION: Final = re.compile(r"""\\([$`"\\\n])|\$(\w+)|\$\{(\w+)\}|[$`]""")
_ENDLESS_LOOP_HEADS: Final = (["while", "true"], ["while", ":"], ["until", "false"])
_INFINITE_LOOP_PATTERN: Final = re.compile(
    r"\b(?:while\s+(?:true|:)|until\s+false)\s*;?\s*do\b(.*?)\bdone\b", re.DOTALL
)
_LOOP_EXIT_PATTERN: Final = re.compile(r"\b(?:break|exit|return)\b")
_BLOCKS_FOREVER_PATTERN: Final = re.compile(r"\b(?:tail\s+-[fF]|sleep\s+inf(?:inity)?)\b")
_IF_STATEMENT_PATTERN: Final = re.compile(
    r"\s*if\s+\[\[?\s+(.+?)\s+\]\]?\s*;?\s*then\b(.*?)(?:[;\n][ \t]*else\b(.*?))?\bfi\b\s*;?\s*", re.DOTALL
)
_ARITHMETIC: Final = re.compile(
    r"\$\(expr (\d+) ([-+*/%]) (\d+)\)|\$\(\( ?(\d+) ?([-+*/%]) ?(\d+) ?\)\)", re.ASCII
)
_OPERATIONS: Final[Mapping[str, Callable[[int, int], int]]] = frozendict(
    {
        "+": operator.add,
        "-": operator.sub,
        "*": operator.mul,
        "/": operator.floordiv,
        "%": operator.mod,
    }
)
_COMPARISONS: Final[Mapping[str, Callable[[int, int], bool]]] = frozendict(
    {f"-{name}": getattr(operator, name) for name in ("eq", "ne", "lt", "le", "gt", "ge")}
)
_SYSTEM_FOLDER: Final = re.compile(r"^(?:/usr)?/bin/")
_VARIABLE: Final = re.compile(r"\$(?:(\w+)|\{(\w+)\})")


class CommandEffects(NamedTuple):
    """The simulated effects of a command. ``output`` holds (seconds since start, line) pairs, and ``touched``
    lists the files that the command creates. If ``period`` is set, the lines from the index ``repeat_from`` on
    are printed again after every period.
    """

    run_time: float
    exit_code: int
    output: tuple[tuple[float, str], ...]
    touched: tuple[str, ...] = ()
    repeat_from: int = 0
    period: float = 0.0


PROBABLY_ENDLESS: Final = CommandEffects(inf, 0, ())
"""The result for a script that is not supported, but seems to run forever."""


class _UnsupportedCommandError(Exception):
    """The command has a part that this module does not understand."""


@memoize(1024)
def simulate_command(
    command: tuple[str, ...],
    variables: tuple[tuple[str, str], ...] = (),
    files: frozenset[str] = frozenset(),
) -> CommandEffects | None:
    """Simulates a simple container command such as ``sleep``. Returns None if the command is not supported.

    ``variables`` is the container's environment, which is expanded only in shell scripts. ``files`` are the
    paths that are known to exist. One that ends in a slash is a volume that has no other files.
    """
    if command == ("pause",):  # the no-op command of the Kubernetes e2e test images
        return CommandEffects(inf, 0, ())
    shell = parse_shell_script(command)
    if shell is not None and len(shell.operands[0]) > MAX_SCRIPT:
        return None
    try:
        if shell is not None:
            script = shell.operands[0]
            known = dict(variables)
            if (branches := _IF_STATEMENT_PATTERN.fullmatch(script)) is not None:
                script = branches[2] if _evaluate_test(branches[1], known, files) else branches[3] or ""
            return _simulate_statements(list(_split_statements(script.strip(), known)), shell.letters)
        is_program = _SYSTEM_FOLDER.sub("", command[0]) in ("sleep", "echo", "true", "false")
        return _simulate_statements([("", list(command))], set()) if is_program else None
    except _UnsupportedCommandError, ValueError:  # ValueError means an unclosed quote or an invalid number
        return PROBABLY_ENDLESS if shell and _runs_forever(shell.operands[0]) else None


def _evaluate_test(test: str, variables: Mapping[str, str], files: frozenset[str]) -> bool:
    """Evaluates a shell ``[ … ]`` test. Raises _UnsupportedCommandError or ValueError."""

    def evaluate_arithmetic(found: re.Match[str]) -> str:
        first, sign, second = (part for part in found.groups() if part is not None)
        if int(second) == 0 and sign in "/%":
            raise _UnsupportedCommandError
        return str(_OPERATIONS[sign](int(first), int(second)))

    text = _ARITHMETIC.sub(
        evaluate_arithmetic,
        _VARIABLE.sub(lambda found: _lookup_variable(found[1] or found[2], variables), test),
    )
    match shlex.split(text):
        case [first, comparison, second] if comparison in _COMPARISONS:
            return _COMPARISONS[comparison](int(first), int(second))
        case [first, "=" | "==", second]:
            return first == second
        case ["-r" | "-e" | "-f", path] if path in files or any(
            each.endswith("/") and path.startswith(each) for each in files
        ):
            return path in files
    raise _UnsupportedCommandError


def _runs_forever(script: str) -> bool:
    return _BLOCKS_FOREVER_PATTERN.search(script) is not None or any(
        _LOOP_EXIT_PATTERN.search(loop[1]) is None for loop in _INFINITE_LOOP_PATTERN.finditer(script)
    )


def _split_statements(script: str, variables: Mapping[str, str]) -> Iterator[tuple[str, list[str]]]:
    """Yields (preceding separator, words) for each statement. Raises _UnsupportedCommandError."""
    sign = ";"
    words: list[str] = []
    for token in _TOKEN.finditer(f"{script}\n"):
        if token["word"]:
            words += _expand_word(token["word"], variables)
        elif token["separator"]:
            if words:
                yield sign, words
                sign = token["separator"]
                words = []
            elif token["separator"] != "\n":  # a syntax error, but an && continues on the next line
                raise _UnsupportedCommandError
        elif not token["blank"]:
            raise _UnsupportedCommandError
    if sign == "&&":
        raise _UnsupportedCommandError


def _expand_word(word: str, variables: Mapping[str, str]) -> list[str]:
    """Removes the quotes of a word, and expands its variables. As in a shell, the value of an unquoted variable
    is split at white space. Raises _UnsupportedCommandError.
    """

    def expand(found: re.Match[str]) -> str:
        if found[1]:
            return found[1].strip("\n")
        return _lookup_variable(found[2] or found[3] or "", variables)

    # An argument can't contain a null character, so one can mark where the word is split.
    text = ""
    is_quoted = False
    for part in _WORD_PART.findall(word):
        is_quoted |= part[0] in "'\""
        match part[0]:
            case "'" if "$" in part:  # the script is probably meant for another shell
                raise _UnsupportedCommandError
            case "'":
                text += part[1:-1]
            case '"':
                text += _EXPANSION.sub(expand, part[1:-1])
            case "\\":
                text += part[1].strip("\n")
            case _:
                text += re.sub(r"[ \t\n]+", "\0", _EXPANSION.sub(expand, part))
    words = [each for each in text.split("\0") if each]
    return [""] if is_quoted and not words else words


def _lookup_variable(name: str, variables: Mapping[str, str]) -> str:
    """A variable that the pod does not set may come from the image, so its value is unknown."""
    if name not in variables:
        raise _UnsupportedCommandError
    return variables[name]


def _simulate_statements(statements: list[tuple[str, list[str]]], options: set[str]) -> CommandEffects:
    """Computes the effects of the statements. Raises _UnsupportedCommandError or ValueError."""
    shell = _Shell(options)
    # Also scan the statements after the end, to detect unsupported commands.
    for (sign, words), (next_sign, _) in pairwise([*statements, (";", list[str]())]):
        if sign == "&&" and shell.code:
            continue
        shell.run_statement(words)
        if shell.code and "e" in shell.options and next_sign != "&&":
            shell.finish()
    if shell.loops:
        raise _UnsupportedCommandError
    return shell.finish()


@dataclass
class _Shell:
    """The state of a script. No statement changes a variable, so one iteration describes a whole loop."""

    options: set[str]
    time: float = 0.0
    code: int = 0
    output: list[tuple[float, str]] = field(default_factory=list)
    touched: list[str] = field(default_factory=list)
    loops: list[tuple[float, int]] = field(default_factory=list)
    """The time and the number of printed lines at the start of each open loop."""
    result: CommandEffects | None = None

    def run_statement(self, words: list[str]) -> None:
        if words in _ENDLESS_LOOP_HEADS:
            self.loops.append((self.time, len(self.output)))
        elif self.loops and words[0] == "do":
            if words[1:]:
                self.run_statement(words[1:])
        elif self.loops and words == ["done"]:
            self._repeat_forever(*self.loops.pop())
        else:
            self._run_command(_SYSTEM_FOLDER.sub("", words[0]), words[1:])

    def _run_command(self, name: str, arguments: list[str]) -> None:
        previous_code = self.code
        self.code = 0
        match name:
            case "sleep":
                self.time += sum(_parse_sleep_argument(argument) for argument in arguments)
                self.code = 0 if arguments else 1
                if self.time == inf:
                    self.finish()
            case "echo" if not (arguments and re.fullmatch("-[neE]+", arguments[0])):
                self.output += ((self.time, line) for line in " ".join(arguments).split("\n"))
            case "touch" if arguments:
                self.touched += arguments
            case "exit" if len(arguments) < 2:
                self.code = int(arguments[0]) & 255 if arguments else previous_code
                self.finish()
                self.code = 0  # otherwise, the scan would skip the statement after an &&
            case "true" | ":":
                pass
            case "false":
                self.code = 1
            case "set" if arguments:
                self.options = parse_shell_options(arguments, self.options).letters
            case _:
                raise _UnsupportedCommandError

    def _repeat_forever(self, start: float, first_line: int) -> None:
        if self.result is None:
            self.result = CommandEffects(inf, 0, tuple(self.output), tuple(self.touched))
            if self.output[first_line:]:
                period = max(self.time - start, _MIN_LOOP_SECONDS)
                self.result = self.result._replace(repeat_from=first_line, period=period)

    def finish(self) -> CommandEffects:
        """Ends the script, unless it has ended already."""
        if self.result is None:
            self.result = CommandEffects(self.time, self.code, tuple(self.output), tuple(self.touched))
        return self.result


def _parse_sleep_argument(text: str) -> float:
    """Parses the argument of ``sleep`` as seconds. Raises ValueError."""
    return inf if text in ("infinity", "inf") else annotation_values.parse_durations(text)[0][0]
