"""A pytest plugin that gives the marker ``medium`` to the files and folders in medium.txt."""

from pathlib import Path

import pytest

TESTS = Path(__file__).parent
LINES = (TESTS / "medium.txt").read_text(encoding="utf-8").splitlines()
PATHS = {TESTS / line for line in LINES if not line.startswith("#")}


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "medium: is run by make test-long instead of make test")
    if gone := sorted(str(path) for path in PATHS if not path.exists()):
        raise pytest.UsageError(f"Update tests/medium.txt, because these don't exist: {', '.join(gone)}")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Saves each worker of ``make test`` from importing these files."""
    if collection_path in PATHS and config.getoption("markexpr") == "not medium and not long and not slow":
        return True
    return None


def pytest_collectstart(collector: pytest.Collector) -> None:
    if collector.path in PATHS:
        collector.add_marker("medium")
