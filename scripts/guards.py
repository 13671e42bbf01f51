"""Draws conditions from the source, removes each in a copy, and lists those that no test misses.

The tests first run once, to find those in which a condition makes a difference. Only these run again without it,
the quickest first. General mutation tools negate a condition instead, which almost any test notices.
"""

import argparse
import ast
import os
import random
import re
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

# The copy imports this module for each drawn condition, also in the tests' subprocesses. It is a pytest plugin too.
RECORDER = """
import os
_folder, _variables, _seen = os.path.dirname(__file__), os.environ, set()

def _append(name, line):
    with open(os.path.join(_folder, name), "a", encoding="utf-8") as file:
        file.write(line + "\\n")

def record(number, value, replacement):
    test = _variables.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]
    if bool(value) != replacement and (number, test) not in _seen:
        _seen.add((number, test))
        try:
            _append("hits", f"{number} {test}")
        except OSError:
            pass
    return value

def pytest_runtest_logreport(report):
    if report.when == "call" and report.passed:
        _append("passed", f"{report.duration} {report.nodeid}")
"""


class Guard(NamedTuple):
    path: Path
    node: ast.expr
    replacement: bool
    """The constant that has the effect of removing the condition."""

    def __str__(self) -> str:
        return f"{self.path}:{self.node.lineno}: {ast.unparse(self.node)} -> {self.replacement}"


def find_guards(path: Path, source: bytes) -> Iterator[Guard]:
    """Yields the conditions that prevent something. One that chooses between two branches is no guard."""
    functions = [
        each
        for each in ast.walk(ast.parse(source))
        if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)
    ]
    for node in dict.fromkeys(inner for each in functions for inner in ast.walk(each)):
        if isinstance(node, ast.If) and not node.orelse:
            leaves = isinstance(node.body[-1], ast.Return | ast.Raise | ast.Continue | ast.Break)
            yield from _split_condition(path, node.test, not leaves)
        elif isinstance(node, ast.comprehension):
            for test in node.ifs:
                yield from _split_condition(path, test, True)


def _split_condition(path: Path, test: ast.expr, replacement: bool) -> Iterator[Guard]:
    if isinstance(test, ast.BoolOp):
        for operand in test.values:
            yield from _split_condition(path, operand, isinstance(test.op, ast.And))
    else:
        yield Guard(path, test, replacement)


def wrap_conditions(source: bytes, wrappers: Iterable[tuple[Guard, str, str]]) -> bytes:
    """Puts a text before and after each condition. It is still evaluated, because it may assign a name."""
    lines = source.splitlines(keepends=True)
    insertions = []
    for guard, before, after in wrappers:
        insertions.append((guard.node.lineno, guard.node.col_offset, before))
        insertions.append((guard.node.end_lineno or 0, guard.node.end_col_offset or 0, after))
    for number, column, text in sorted(insertions, reverse=True):
        line = lines[number - 1]
        lines[number - 1] = line[:column] + text.encode() + line[column:]
    return b"".join(lines)


def write_module(path: Path, source: bytes) -> None:
    path.write_bytes(source)
    # Python would reuse the bytecode of another version with the same size and second.
    for cached in path.parent.glob(f"__pycache__/{path.stem}.*"):
        cached.unlink()


def run_git(*arguments: str) -> str:
    return subprocess.run(["git", *arguments], capture_output=True, text=True, check=True).stdout  # noqa: S603, S607  # a developer's tool


def list_lines(paths: Sequence[str], since: str | None) -> dict[str, Container[int]]:
    if since is None:
        return dict.fromkeys(run_git("ls-files", *paths).splitlines(), range(sys.maxsize))
    changed: dict[str, set[int]] = defaultdict(set)
    name = ""
    for line in run_git("diff", "--unified=0", "--find-renames", since, "--", *paths).splitlines():
        if line.startswith("+++ "):
            name = line.removeprefix("+++ b/")
        elif hunk := re.match(r"@@ \S+ \+(\d+)(?:,(\d+))?", line):
            changed[name].update(range(int(hunk[1]), int(hunk[1]) + int(hunk[2] or 1)))
    return dict(changed)


def run_tests(copy: Path, arguments: Sequence[str], timeout: float | None = None) -> int | None:
    """Returns pytest's exit status, or None if it hangs."""
    command = [sys.executable, "-m", "pytest", "-q", *arguments]
    variables = {**os.environ, "PYTHONPATH": str(copy)}
    with subprocess.Popen(  # noqa: S603  # a developer's tool
        command, cwd=copy, env=variables, stdout=subprocess.DEVNULL, start_new_session=True
    ) as process:
        try:
            return process.wait(timeout)
        except subprocess.TimeoutExpired:
            return None
        finally:
            if sys.platform != "win32":
                with suppress(OSError):
                    os.killpg(process.pid, signal.SIGKILL)
            process.kill()


def find_covering_tests(
    copy: Path, guards: Sequence[Guard], arguments: Sequence[str]
) -> list[dict[str, float]]:
    """Returns, for each guard, the seconds of the passing tests in which it makes a difference."""
    (copy / "guard_recorder.py").write_text(RECORDER)
    paths = {each.path for each in guards}
    for path in paths:
        wrappers = [
            (each, f"__import__('guard_recorder').record({number}, (", f"), {each.replacement})")
            for number, each in enumerate(guards)
            if each.path == path
        ]
        write_module(copy / path, wrap_conditions(path.read_bytes(), wrappers))
    (copy / "hits").touch()
    run_tests(copy, ["-p", "guard_recorder", "-n", "3", "--dist", "worksteal", *arguments])
    for path in paths:
        write_module(copy / path, path.read_bytes())
    if not (copy / "passed").exists():
        sys.exit("No test has passed: check the arguments after --tests.")
    seconds = {test: float(value) for value, test in _read_pairs(copy / "passed")}
    covering: list[dict[str, float]] = [{} for _ in guards]
    for number, test in _read_pairs(copy / "hits"):
        if test in seconds:
            covering[int(number)][test] = seconds[test]
    return covering


def _read_pairs(path: Path) -> list[list[str]]:
    return [line.split(" ", 1) for line in path.read_text(encoding="utf-8").splitlines()]


def judge(copy: Path, guard: Guard, tests: dict[str, float], budget: float) -> str:
    if not tests:
        return "SURVIVED, makes no difference in any test"
    chosen: list[str] = []
    spent = 0.0
    for test in sorted(tests, key=tests.__getitem__):
        if spent < budget:
            chosen.append(test)
            spent += tests[test] + 0.1
    wrapper = guard, "((", f"), {guard.replacement})[1]"
    write_module(copy / guard.path, wrap_conditions(guard.path.read_bytes(), [wrapper]))
    status = run_tests(copy, ["-x", *chosen], 30 + 3 * spent)
    write_module(copy / guard.path, guard.path.read_bytes())
    outcomes = {0: f"SURVIVED {len(chosen)} of {len(tests)} tests", 1: "caught", None: "caught by a hang"}
    return outcomes.get(status, f"NOT CHECKED, pytest exited with {status}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("paths", nargs="*", default=["kube"], help="the files or folders to draw from")
    parser.add_argument("--since", metavar="COMMIT", help="draw only from the lines that have changed since")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=60)
    parser.add_argument("--budget", type=float, default=60, help="the seconds of tests for each condition")
    parser.add_argument(
        "--tests", nargs=argparse.REMAINDER, default=[], help="pytest's arguments; by default all tests"
    )
    options = parser.parse_args()
    population = [
        guard
        for name, lines in list_lines(options.paths, options.since).items()
        if name.endswith(".py")
        for guard in find_guards(Path(name), Path(name).read_bytes())
        if guard.node.lineno in lines
    ]
    guards = random.Random(options.seed).sample(population, min(options.count, len(population)))
    if not guards:
        sys.exit("There is no condition in these files: check the paths and --since.")
    caught = 0
    with TemporaryDirectory() as folder:
        copy = Path(folder)
        for path in map(Path, run_git("ls-files", "--cached", "--others", "--exclude-standard").splitlines()):
            if path.is_file():
                (copy / path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, copy / path)
        for guard, tests in zip(guards, find_covering_tests(copy, guards, options.tests), strict=True):
            outcome = judge(copy, guard, tests, options.budget)
            caught += outcome.startswith("caught")
            print(f"{outcome}: {guard}", flush=True)  # noqa: T201  # the script's output
    print(f"{caught} of {len(guards)} caught; seed {options.seed}, drawn from {len(population)}")  # noqa: T201  # the script's output
    sys.exit(caught < len(guards))


if __name__ == "__main__":
    main()
