"""Keeps a test out of the user's home directory. On Windows, Python ignores HOME."""

import os
from pathlib import Path

import pytest


def home_variables(home: Path) -> dict[str, str]:
    """The result can be a process's whole environment: Windows has no sockets without SYSTEMROOT."""
    if os.name == "nt":
        return {"HOME": str(home), "USERPROFILE": str(home), "SYSTEMROOT": os.environ["SYSTEMROOT"]}
    return {"HOME": str(home)}


def set_home(monkeypatch: pytest.MonkeyPatch, home: Path) -> None:
    for name, value in home_variables(home).items():
        monkeypatch.setenv(name, value)
