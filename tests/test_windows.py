"""The workflow runs the quick tests on Windows, where pytest imports every test file before it selects any."""

import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.long
def test_the_quick_tests_are_collected_without_the_unix_modules() -> None:
    # Rewriting the assertions would take most of the time.
    options = ["--collect-only", "-qq", "--assert=plain", "--tb=short", "-p", "no:cacheprovider"]
    done = subprocess.run(
        [sys.executable, "-m", "tests.like_windows", *options, "-m", "not long and not slow"],
        cwd=Path(__file__).parents[1],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout[done.stdout.find("= ERRORS =") :] + done.stderr
    assert "tests/store/wal/test_disk.py" in done.stdout
    assert "tests/cri/test_machine.py" not in done.stdout, "a file that needs Linux was not skipped"
