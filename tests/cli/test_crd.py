"""``kube crd``."""

import sys

import pytest
import yaml
from click.testing import CliRunner

import kube
from kube.cli.main import kube as command
from tests.sdk.sites import Site

SOURCE = '''
from __future__ import annotations
from kube import CustomResource, Model
from tests.sdk.sites import Site
print("noise")

class Base(CustomResource, group="example.com"): ...

class WallSpec(Model):
    height: int
    """In m\u00e8tres."""

class Wall(Base):
    spec: WallSpec

class Door(Base): ...
'''


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    return lambda *arguments: CliRunner().invoke(command, ["crd", *arguments])


def test_a_file_stands_for_the_kinds_that_it_defines(run, tmp_path):
    (tmp_path / "operator.py").write_text(SOURCE, encoding="utf-8")
    wall, door = yaml.safe_load_all(run("operator.py").stdout)
    assert [each["metadata"]["name"] for each in (wall, door)] == ["walls.example.com", "doors.example.com"]
    spec = wall["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    assert spec["properties"]["height"]["description"] == "In m\u00e8tres."


def test_the_output_is_the_crd_of_the_class(run):
    assert kube.from_dict(yaml.safe_load(run("tests.sdk.sites:Site").stdout)) == kube.build_crd(Site)


@pytest.mark.parametrize(
    ("text", "source", "message"),
    [
        ("", "b.py", "b.py is not a file"),
        ("", "no_such_module", "No module named 'no_such_module'"),
        ("\n1 / 0", "a.py", "a.py, line 2: ZeroDivisionError"),
        ("class", "a.py", "SyntaxError"),
        ("from . import b", "a.py", "by its module name"),
        (
            "from tests.sdk.sites import Site",
            "a.py",
            "defines no CustomResource class: name one of a.py:Site",
        ),
        (SOURCE, "a.py:Wal", "no CustomResource class Wal: name one of"),
        (SOURCE.replace("height: int", "height: complex"), "a.py", "Wall.spec.height can't be expressed"),
    ],
    ids=lambda value: value[-20:],
)
def test_a_mistake_is_explained_without_a_traceback(run, tmp_path, text, source, message):
    (tmp_path / "a.py").write_text(text, encoding="utf-8")
    result = run(source)
    assert (result.exit_code, result.stdout, type(result.exception)) == (1, "", SystemExit)
    assert message in result.stderr
