# ruff: noqa: S603, S607, T201, TID251  # a command for developers, which runs git, tar and pytest
"""Usage: python -m scripts.released [-n WORKERS] COMMIT [PATH ...]

Runs a release's own tests, examples and templates against today's ``kube``. Of its tests, only those run that use
nothing but public names. A failure fails the check, unless ``may_fail.tsv`` gives its reason.
"""

import argparse
import ast
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import xml.etree.ElementTree as ET
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path

from scripts.public_api import ROOT
from scripts.released.selection import Checkout

MAY_FAIL = Path(__file__).with_name("may_fail.tsv")
_SELECTION = "not (test_examples.py and ([rust] or [typescript]))"
"""CI leaves these examples out too, because their builds take many minutes."""
_OPTIONAL_IMPORT = """
try:
    from {} import {} as {alias}
except ImportError:
    {alias} = __import__("unittest.mock").mock.MagicMock()
"""

Outcomes = dict[str, str]
"""Maps each test to ``passed``, ``skipped`` or ``failed``."""


def prepare(commit: str, folder: Path, paths: list[str]) -> list[Path]:
    """Writes the release into the folder, with today's package in place of its own. Returns the files to test."""
    archive = subprocess.run(["git", "archive", commit], cwd=ROOT, check=True, stdout=subprocess.PIPE)
    subprocess.run(["tar", "x"], cwd=folder, check=True, input=archive.stdout)
    if missing := [each for each in paths if not (folder / each).exists()]:
        raise SystemExit(
            f"{commit} has no {', '.join(missing)}: name its files or folders of tests or examples"
        )
    release = Checkout(folder)
    files = [
        file
        for file in sorted(folder.glob("*/**/test_*.py"))
        if any(file.is_relative_to(folder / each) for each in paths)
    ]
    tests = {file: release.select_tests(file) for file in files if file.is_relative_to(folder / "tests")}
    for file in (folder / "tests").rglob("*.py"):
        if "testdata" not in file.parts:
            _adapt(file, release, tests.get(file))
    shutil.rmtree(folder / "kube")
    shutil.copytree(ROOT / "kube", folder / "kube")
    return [file for file in files if tests.get(file, True)]


def _adapt(file: Path, release: Checkout, selected: list[str] | None) -> None:
    """Hides the other tests, and lets the file be imported even if the private names that they need are gone."""
    tree = ast.parse(file.read_bytes())
    body: list[ast.stmt] = []
    for statement in tree.body:
        match statement:
            case ast.ImportFrom(module=str(module)) if module.startswith("kube."):
                for each in statement.names:
                    # A public name is imported as users do, because the module that defines it may move.
                    public = release.find_public_symbol((module, each.name))
                    form = _OPTIONAL_IMPORT if public is None else "from {} import {} as {alias}"
                    source = form.format(*public or (module, each.name), alias=each.asname or each.name)
                    body += ast.parse(source).body
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name) if (
                selected is not None and name.startswith(("test_", "Test")) and name not in selected
            ):
                pass
            case _:
                body.append(statement)
    if body != tree.body:
        file.write_text(ast.unparse(ast.Module(body, [])), encoding="utf-8")


def run_pytest(folder: Path, directory: Path, arguments: list[str]) -> Outcomes:
    report = folder / "report.xml"
    report.unlink(missing_ok=True)
    options = ["-q", "--tb=short", "--continue-on-collection-errors", f"--junit-xml={report}"]
    variables = {**os.environ, "PYTHONPATH": str(folder), "OPENBLAS_NUM_THREADS": "1"}
    command = [sys.executable, "-m", "pytest", *options, *arguments]
    status = subprocess.run(command, cwd=directory, env=variables, check=False).returncode
    if status not in (0, 1, 5):  # 5 means that all tests were deselected
        return {f"{directory.name}: pytest exited with {status}": "failed"}
    outcomes: Outcomes = {}
    for case in ET.parse(report).iter("testcase"):  # noqa: S314  # pytest has just written it
        name = f"{case.get('classname')}.{case.get('name')}".strip(".").removeprefix("tests.")
        tags = {each.tag for each in case}
        if tags & {"failure", "error"}:
            outcomes[name] = "failed"
        else:
            outcomes.setdefault(name, "skipped" if "skipped" in tags else "passed")
    return outcomes


def run_tests(folder: Path, files: list[Path], workers: int, reasons: dict[str, str]) -> Outcomes:
    outcomes: Outcomes = {}
    tests = [str(each) for each in files if each.is_relative_to(folder / "tests")]
    if tests:
        tests += ["-p", "no:anyio", "-p", "no:faker", "-p", "no:time_machine"]
        outcomes = run_pytest(folder, folder, [*tests, f"-n{workers}", "-k", _SELECTION])
        if failures := list_unexplained(outcomes, reasons):
            # Later releases have repaired tests that fail on a busy machine, but this one can't be changed.
            names = " or ".join({each.partition("[")[0].rpartition(".")[2] for each in failures})
            outcomes |= run_pytest(folder, folder, [*tests, "--last-failed", "-k", names])
    for example in sorted({each.parent for each in files if each.is_relative_to(folder / "examples")}):
        # Outside of the release's folder, as after `kube init`, the project's settings of pytest don't apply.
        copy = shutil.copytree(example, folder.parent / example.name)
        outcomes |= run_pytest(folder, copy, [])
    return outcomes


def read_reasons(commit: str) -> dict[str, str]:
    """Maps patterns of tests to the reason for which they may fail."""
    lines = MAY_FAIL.read_text(encoding="utf-8").splitlines()
    rows = [line.split("\t") for line in lines if not line.startswith("#")]
    return {test: reason for commits, test, reason in rows if commit.startswith(tuple(commits.split()))}


def list_unexplained(outcomes: Outcomes, reasons: dict[str, str]) -> list[str]:
    patterns = [each.replace("[", "[[]") for each in reasons]
    failures = [test for test, outcome in outcomes.items() if outcome == "failed"]
    return [test for test in failures if not any(fnmatchcase(test, each) for each in patterns)]


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m scripts.released", description=__doc__.partition("\n\n")[2]
    )
    parser.add_argument("-n", type=int, default=0, metavar="WORKERS", help="the number of pytest's workers")
    parser.add_argument("commit")
    parser.add_argument("paths", nargs="*", default=["tests", "examples"])
    options = parser.parse_args()
    # A shell's background job ignores SIGINT, and so would the commands that tests stop with it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    began = time.monotonic()
    found = subprocess.run(
        ["git", "rev-parse", "--verify", "--quiet", f"{options.commit}^{{commit}}"],
        cwd=ROOT,
        check=False,
        capture_output=True,
        text=True,
    )
    if not (commit := found.stdout.strip()):
        raise SystemExit(
            f"{options.commit} is not a commit here: check its name, or run git fetch --unshallow --tags"
        )
    reasons = read_reasons(commit)
    with tempfile.TemporaryDirectory(prefix="released-") as parent:
        folder = Path(parent, "release")
        folder.mkdir()
        outcomes = run_tests(folder, prepare(commit, folder, options.paths), options.n, reasons)
    counts, failures = Counter(outcomes.values()), list_unexplained(outcomes, reasons)
    for test in failures:
        print(f"UNEXPLAINED {test}")
    print(
        f"{commit[:9]}: {counts['passed']} passed, {counts['skipped']} skipped, {counts['failed'] - len(failures)} "
        f"failed for a reason in {MAY_FAIL.name}, and {len(failures)} without one, in {time.monotonic() - began:.0f} s"
    )
    if failures or not counts["passed"]:
        raise SystemExit(1)


if __name__ == "__main__":
    main()
