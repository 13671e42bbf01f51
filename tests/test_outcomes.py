"""What the suite itself says about skips and open files, tried on small suites with the same conftest.py."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.platforms import needs

TESTS = Path(__file__).parent
SUITE = """
import gc, os, socket, pytest

@pytest.mark.parametrize("name", ["a", "ab"])
def test_needs_kubectl(name):
    if name == "ab" and "HAS_KUBECTL" not in os.environ:
        pytest.skip("kubectl: not installed")

def test_with_a_node(real_node):
    pass

@pytest.mark.parametrize("age", [0, 2])
def test_leaves_a_socket_open(age):
    cycle = [socket.socket()]
    cycle.append(cycle)
    gc.collect(age)
"""


@pytest.fixture
def run(tmp_path):
    shutil.copy(TESTS / "conftest.py", tmp_path)
    (tmp_path / "test_suite.py").write_text(SUITE)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = long\nfilterwarnings = error\n")

    def run(*arguments, **variables):
        variables |= {"PYTHONPATH": str(TESTS.parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        command = [sys.executable, "-m", "pytest", "-v", *arguments]
        done = subprocess.run(
            command, cwd=tmp_path, env=os.environ | variables, capture_output=True, text=True, check=False
        )
        return done.stdout

    return run


def test_a_run_says_what_it_left_out_and_the_next_one_runs_exactly_that(run):
    first = run("-m", "not long", "-k", "not socket", "--record-passed=passed")
    first = [line for line in first.splitlines() if line]
    assert first[-4:-2] == [
        "    1 kubectl: not installed",
        "To install on Debian: apt install kubernetes-client",
    ]
    assert "make test-long" in first[-2]
    assert "1 passed, 1 skipped, 3 deselected" in first[-1]
    second = run("-k", "not socket", "--except-passed=passed", HAS_KUBECTL="1")
    ran = [line.split()[0] for line in second.splitlines() if line.startswith("test_suite.py::")]
    assert ran == ["test_suite.py::test_needs_kubectl[ab]", "test_suite.py::test_with_a_node"]


@needs.special_files
def test_an_open_socket_fails_the_test_that_left_it(run):
    printed = run("-k", "socket")
    assert "ERROR test_suite.py::test_leaves_a_socket_open[0]" in printed
    assert "ERROR test_suite.py::test_leaves_a_socket_open[2]" in printed
