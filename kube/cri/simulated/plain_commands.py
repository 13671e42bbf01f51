"""Interprets simple shell commands, so that a simulated container sleeps, prints and exits as its command
says. Does no I/O.

The supported commands are ``sleep``, ``echo``, ``touch``, ``exit``, ``set``, ``true``, ``false`` and ``:``. A shell
script may join them with ``;``, ``&&`` or newlines, and may use ``if``. A script with an infinite loop runs
forever. Any other command has no effect.
"""

import operator
import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from kube.base.cache import memoize
from kube.cri.simulated import annotation_values
from kube.cri.simulated.transcript import parse_shell_options, parse_shell_script

MAX_SCRIPT: Final = 4096
_QUOTED_OR_COMMENT: Final = re.compile(r"""('[^']*'|"(?:\\.|[^"\\])*"|\\.#?)|(?<![^\s;&|])#.*""")
_STATEMENT_SEPARATORS: Final = (";", "&&")
_INFINITE_LOOP_PATTERN: Final = re.compile(
    r"\b(?:while\s+(?:true|:)|until\s+false)\s*;?\s*do\b(.*?)\bdone\b", re.DOTALL
)
_LOOP_EXIT_PATTERN: Final = re.compile(r"\b(?:break|exit|return)\b")
_BLOCKS_FOREVER_PATTERN: Final = re.compile(r"\b(?:tail\s+-[fF]|sleep\s+inf(?:inity)?)\b")
_IF_STATEMENT_PATTERN: Final = re.compile(
    r"\s*if\s+\[\[?\s+(.+?)\s+\]\]?\s*;?\s*then\b(.*?)(?:\belse\b(.*?))?\bfi\b\s*;?\s*", re.DOTALL
)
_ARITHMETIC: Final = re.compile(
    r"\$\(expr (\d+) ([-+*/%]) (\d+)\)|\$\(\( ?(\d+) ?([-+*/%]) ?(\d+) ?\)\)", re.ASCII
)
_OPERATIONS: Final[Mapping[str, Callable[[int, int], int]]] = {
    "+": operator.add,
    "-": operator.sub,
    "*": operator.mul,
    "/": operator.floordiv,
    "%": operator.mod,
}
_COMPARISONS: Final[Mapping[str, Callable[[int, int], bool]]] = {
    f"-{name}": getattr(operator, name) for name in ("eq", "ne", "lt", "le", "gt", "ge")
}
_VARIABLE: Final = re.compile(r"\$(?:(\w+)|\{(\w+)\})")


class CommandEffects(NamedTuple):
    """The simulated effects of a command. ``output`` holds (seconds since start, line) pairs, and ``touched``
    lists the files that the command creates.
    """

    run_time: float
    exit_code: int
    output: tuple[tuple[float, str], ...]
    touched: tuple[str, ...] = ()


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
    paths that exist in the container's volumes.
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
        is_program = command[0].rpartition("/")[2] in ("sleep", "echo", "true", "false")
        return _simulate_statements([("", list(command))], set()) if is_program else None
    except (_UnsupportedCommandError, ValueError):  # ValueError means an unclosed quote or an invalid number
        return PROBABLY_ENDLESS if shell and _runs_forever(shell.operands[0]) else None


def _evaluate_test(test: str, variables: Mapping[str, str], files: frozenset[str]) -> bool:
    """Evaluates a shell ``[ … ]`` test. Raises _UnsupportedCommandError or ValueError."""

    def evaluate_arithmetic(found: re.Match[str]) -> str:
        first, sign, second = (part for part in found.groups() if part is not None)
        if int(second) == 0 and sign in "/%":
            raise _UnsupportedCommandError
        return str(_OPERATIONS[sign](int(first), int(second)))

    text = _ARITHMETIC.sub(
        evaluate_arithmetic, _VARIABLE.sub(lambda found: _lookup_variable(found, variables), test)
    )
    match shlex.split(text):
        case [first, comparison, second] if comparison in _COMPARISONS:
            return _COMPARISONS[comparison](int(first), int(second))
        case [first, "=" | "==", second]:
            return first == second
        case ["-r" | "-e" | "-f", path]:
            return path in files
    raise _UnsupportedCommandError


def _runs_forever(script: str) -> bool:
    return _BLOCKS_FOREVER_PATTERN.search(script) is not None or any(
        _LOOP_EXIT_PATTERN.search(loop[1]) is None for loop in _INFINITE_LOOP_PATTERN.finditer(script)
    )


def _split_statements(script: str, variables: Mapping[str, str]) -> Iterator[tuple[str, list[str]]]:
    """Yields (preceding separator, words) for each statement. Raises _UnsupportedCommandError."""
    if "'" in script and "$" in script:  # not supported, as single quotes suppress variable expansion
        raise _UnsupportedCommandError
    sign = ";"
    for line in script.replace("\\\n", "").splitlines():
        lexer = shlex.shlex(_QUOTED_OR_COMMENT.sub(r"\1", line), posix=True, punctuation_chars=True)
        lexer.commenters = ""  # shlex would also start a comment inside a word
        lexer.whitespace_split = True
        words = list[str]()
        for token in lexer:
            if token in _STATEMENT_SEPARATORS:
                yield sign, words
                sign, words = token, []
            elif set(token) <= set("();<>|&"):
                raise _UnsupportedCommandError
            else:
                words.append(_expand_variables(token, variables))
        if words:  # otherwise, an && continues on the next line
            yield sign, words
            sign = ";"


def _expand_variables(word: str, variables: Mapping[str, str]) -> str:
    """Expands the variables in a word. Raises _UnsupportedCommandError if a variable is not set."""
    rest = _VARIABLE.sub("", word)
    if "$" in rest or "`" in rest:
        raise _UnsupportedCommandError
    return _VARIABLE.sub(lambda found: _lookup_variable(found, variables), word)


def _lookup_variable(found: re.Match[str], variables: Mapping[str, str]) -> str:
    name = found[1] or found[2]
    if name not in variables:
        raise _UnsupportedCommandError
    return variables[name]


def _simulate_statements(statements: list[tuple[str, list[str]]], options: set[str]) -> CommandEffects:
    """Computes the effects of the statements. Raises _UnsupportedCommandError or ValueError."""
    output: list[tuple[float, str]] = []
    touched: list[str] = []
    time, code = 0.0, 0
    end: tuple[float, int] | None = None
    # Also scan the statements after `exit`, to detect unsupported commands.
    for (sign, words), (next_sign, _) in pairwise([*statements, (";", list[str]())]):
        if not words or (sign == "&&" and code):
            continue
        name, *arguments = words
        match name.rpartition("/")[2]:
            case "sleep":
                time += sum(_parse_sleep_argument(argument) for argument in arguments)
                code = 0
            case "echo" if not (arguments and arguments[0].startswith("-")):
                if end is None and time < inf:
                    output.append((time, " ".join(arguments)))
                code = 0
            case "touch" if arguments:
                if end is None:
                    touched += arguments
                code = 0
            case "exit" if len(arguments) < 2:
                end = end or (time, int(arguments[0]) & 255 if arguments else code)
            case "true" | ":":
                code = 0
            case "false":
                code = 1
            case "set" if arguments:
                options = parse_shell_options(arguments, options).letters
                code = 0
            case _:
                raise _UnsupportedCommandError
        if code and "e" in options and next_sign != "&&":
            end = end or (time, code)
    return CommandEffects(*(end or (time, code)), tuple(output), tuple(touched))


def _parse_sleep_argument(text: str) -> float:
    """Parses the argument of ``sleep`` as seconds. Raises ValueError."""
    return inf if text in ("infinity", "inf") else annotation_values.parse_durations(text)[0][0]
