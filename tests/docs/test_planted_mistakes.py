"""mypy and pyright report ordinary mistakes in a user's program, and accept its correct lines."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.test_types import ONLY_STRICT
from tests.e2e.harness import REPOSITORY, missing

pytestmark = pytest.mark.long
LINES = Path(__file__).with_name("planted_mistakes.txt").read_text(encoding="utf-8").splitlines()
WRONG = [line for line in LINES[1:] if line.endswith("# wrong")]


@pytest.fixture
def program(tmp_path):
    path = tmp_path / "program.py"
    path.write_text("\n".join([ONLY_STRICT, *LINES[1:]]), encoding="utf-8")
    return path


def run(*arguments) -> str:
    command = [sys.executable, "-m", *arguments]
    env = {**os.environ, "PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}  # or pyright looks for a newer version
    done = subprocess.run(command, cwd=REPOSITORY, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    return done.stdout


def test_mypy_reports_exactly_the_mistakes(program):
    output = run("mypy", "--cache-dir", f".mypy_cache/{sys.platform}", program)
    numbers = {int(each) for each in re.findall(r"program\.py:(\d+): error", output)}
    assert len(WRONG) == 20
    assert [LINES[number - 1] for number in sorted(numbers)] == WRONG, output


def test_pyright_reports_exactly_the_mistakes(program):
    if shutil.which("node") is None:  # pyright would download it
        missing("node", "not installed, and pyright needs it")
    config = {"typeCheckingMode": "strict", "extraPaths": [str(REPOSITORY)]}
    program.with_name("pyrightconfig.json").write_text(json.dumps(config), encoding="utf-8")
    output = run("pyright", "--outputjson", "--pythonpath", sys.executable, "--project", program.parent)
    numbers = {each["range"]["start"]["line"] for each in json.loads(output)["generalDiagnostics"]}
    assert [LINES[number] for number in sorted(numbers)] == WRONG, output
