"""Hints work for a user who has only the installed package."""

import ast
import re
import sys
from pathlib import Path

import pytest

import kube
from kube.base.extras import build_pip_install_command

LACKING = re.compile(r"pip install|kube-actors\[|(?<![/\w])(?:docs|examples)/")


def test_the_command_is_for_this_interpreter(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(sys, "executable", "/my env/python")
    monkeypatch.setattr(sys, "path", [str(tmp_path)])
    monkeypatch.delitem(sys.modules, "pip", raising=False)
    assert build_pip_install_command("a", "b") == 'uv pip install --python "/my env/python" a b'
    (tmp_path / "with" / "pip").mkdir(parents=True)
    sys.path.append(str(tmp_path / "with"))
    assert build_pip_install_command("a") == '"/my env/python" -m pip install a'


def test_no_message_has_an_install_command_of_its_own_or_names_a_file_of_the_checkout() -> None:
    """Docstrings are for readers of the source, except those of commands."""
    found = []
    for path in Path(kube.__file__).parent.rglob("*.py"):
        text = path.read_text(encoding="utf-8")
        if path.name == "extras.py" or not any(
            each in text for each in ("pip ", "actors[", "docs/", "examples/")
        ):
            continue
        nodes = list(ast.walk(ast.parse(text)))
        docstrings = (
            [] if "import click" in text else [each.value for each in nodes if isinstance(each, ast.Expr)]
        )
        found += [
            f"{path}:{each.lineno}"
            for each in nodes
            if isinstance(each, ast.Constant) and LACKING.search(str(each.value)) and each not in docstrings
        ]
    assert found == []
