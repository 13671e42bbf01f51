"""What users may import: the public modules, their reference page, and the paths of earlier releases."""

import ast
import os
import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from kube.base.aliases import MOVED
from tests.docs.reference import API_TYPES, PUBLIC, origins, page
from tests.docs.test_documents import SNIPPETS
from tests.e2e.harness import REPOSITORY

RELEASED = Path(__file__).with_name("released_imports.txt")


@pytest.mark.parametrize("package", PUBLIC)
def test_a_public_module_has_the_same_names_for_type_checkers_and_programs(package: str) -> None:
    module = import_module(package)
    assert set(module.__all__) - {"__version__"} == origins(package).keys() == module._ORIGINS.keys()
    for name, (origin, original) in origins(package).items():
        assert getattr(module, name) is getattr(import_module(origin), original)
    with pytest.raises(AttributeError, match="has no attribute 'Nothing'"):
        _ = module.Nothing


def test_the_reference_page_lists_every_public_name_with_its_signature() -> None:
    path = REPOSITORY / "docs/reference/python-api.md"
    if os.environ.get("REWRITE"):
        path.write_text(page(), encoding="utf-8")
    assert path.read_text(encoding="utf-8") == page()


def test_every_public_name_and_method_has_a_description() -> None:
    text = page()
    assert re.findall(r"^### (.*)\n\n```", text, re.MULTILINE) == []
    classes = [ast.parse(stub).body[0] for stub in re.findall(r"```py\n(class .*?)```", text, re.DOTALL)]
    assert [
        f"{owner.name}.{member.name}"
        for owner in classes
        for member in owner.body
        if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef)
        and member.name != "__init__"
        and not ast.get_docstring(member)
    ] == []


def is_public(module: str, name: str) -> bool:
    if module in PUBLIC:
        return name in import_module(module).__all__
    return module.partition(".")[0] != "kube" or API_TYPES.fullmatch(module) is not None


def test_docs_and_examples_import_only_public_names() -> None:
    programs = {block.name: block.text for block in SNIPPETS}
    programs |= {str(path): path.read_text() for path in (REPOSITORY / "examples").rglob("*.py")}
    private = []
    for place, text in programs.items():
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.ImportFrom):
                private += [
                    (place, each.name) for each in node.names if not is_public(node.module, each.name)
                ]
            elif isinstance(node, ast.Import):
                names = [each.name for each in node.names]
                private += [(place, name) for name in names if name not in PUBLIC and not is_public(name, "")]
    assert private == []


def test_what_earlier_manuals_offered_can_still_be_imported() -> None:
    subprocess.run([sys.executable, "-W", "error", str(RELEASED)], check=True)


@pytest.mark.parametrize("earlier", MOVED)
def test_an_alias_has_the_objects_of_the_present_module(earlier: str) -> None:
    alias, present = import_module(earlier), import_module(MOVED[earlier])
    own = {
        name: value
        for name, value in vars(present).items()
        if getattr(value, "__module__", "") == present.__name__
    }
    assert own
    assert {name: getattr(alias, name) for name in own} == own


@pytest.mark.parametrize("module", ["kube.testing.seeds", "kube.simulation.seeds"])
def test_a_module_that_has_moved_still_runs_as_a_program(module: str) -> None:
    command = [sys.executable, "-m", module, "--simulation", "store", "--seeds", "1"]
    assert (
        "1 seeds ran, 0 failed" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
    )
