"""What users may import: the public modules, their reference page, and the paths of earlier releases."""

import ast
import os
import re
import subprocess
import sys
from importlib import import_module
from itertools import pairwise
from pathlib import Path

import pytest

from kube.base.aliases import MOVED_MODULES
from tests.docs.reference import (
    API_TYPES,
    INTERNAL,
    OPAQUE,
    PUBLIC,
    SHOWN,
    Stub,
    entry,
    is_public_type,
    origins,
    page,
    public_names,
)
from tests.docs.test_documents import SNIPPETS
from tests.e2e.harness import REPOSITORY

RELEASED = Path(__file__).with_name("released_imports.txt")


@pytest.mark.parametrize("package", PUBLIC)
def test_a_public_module_has_the_same_names_for_type_checkers_and_programs(package: str) -> None:
    module = import_module(package)
    assert set(module.__all__) - {"__version__"} == origins(package).keys() == module._ORIGINS.keys()
    assert set(module.__all__) <= set(dir(module))
    for name, (origin, original) in origins(package).items():
        assert getattr(module, name) is getattr(import_module(origin), original)
    with pytest.raises(AttributeError, match="has no attribute 'Nothing'"):
        _ = module.Nothing


@pytest.mark.long
def test_the_reference_page_lists_every_public_name_with_its_signature() -> None:
    path = REPOSITORY / "docs/reference/python-api.md"
    if os.environ.get("REWRITE"):
        path.write_text(page(), encoding="utf-8")
    assert path.read_text(encoding="utf-8") == page()


def find_undescribed(text: str) -> list[str]:
    """Returns the names, fields and methods that have no description on a reference page."""
    found = re.findall(r"^### `(.*)`\n\n```", text, re.MULTILINE)
    for stub in re.findall(r"```py\n(class .*?)```", text, re.DOTALL):
        (owner,) = ast.parse(stub).body
        for member, after in pairwise([*owner.body, None]):
            match member:
                case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                    is_described = name == "__init__" or ast.get_docstring(member)
                case ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]):
                    is_described = isinstance(after, ast.Expr)
                case _:
                    continue
            if not is_described:
                found.append(f"{owner.name}.{name}")
    return found


def test_every_public_name_field_and_method_has_a_description() -> None:
    assert find_undescribed(page()) == []


def test_a_missing_description_is_found() -> None:
    stub = 'class A:\n  x: int\n  y: int\n  """Described."""\n  def f(self): ...\n  Z = 1\n'
    assert find_undescribed(f"### `A`\n\n```py\n{stub}```\n") == ["A", "A.x", "A.f", "A.Z"]


@pytest.mark.parametrize("package", PUBLIC)
def test_public_signatures_show_only_public_types(package: str) -> None:
    private = [
        (name, origin)
        for name in origins(package)
        for origin in sorted(entry(package, name)[2])
        if not is_public_type(origin)
    ]
    assert private == []


@pytest.mark.parametrize(
    ("module", "annotation", "private"),
    [
        ("kube.store.kv", "list[Event]", []),
        ("kube.cluster.config", "File | None", []),
        ("kube.actors.runtime.system", "Callable[[], 'ActorCell']", ["ActorCell"]),
        ("kube.store.raft.status", "Status", ["Status"]),
    ],
    ids=["public", "alias of public types", "private in a string", "private with the name of a public type"],
)
def test_a_type_is_judged_by_its_origin(module: str, annotation: str, private: list[str]) -> None:
    stub = Stub()
    stub.annotation(module, ast.parse(annotation, mode="eval").body)
    assert [origin[1] for origin in stub.used if not is_public_type(origin)] == private


def test_a_public_name_has_one_meaning() -> None:
    names = list(public_names().values())
    assert sorted(names) == sorted(set(names))


def test_the_tables_of_the_generator_name_existing_classes_and_members() -> None:
    classes = {
        name: getattr(import_module(module), original) for (module, original), name in public_names().items()
    }
    assert {*INTERNAL, *SHOWN, *OPAQUE} - classes.keys() == set()
    listed = [
        (name, each) for name, members in (INTERNAL | SHOWN).items() if members is not ... for each in members
    ]
    assert [(name, each) for name, each in listed if not hasattr(classes[name], each)] == []


def test_importing_the_cluster_does_not_import_the_module_of_types() -> None:
    """The layers in .importlinter also keep every component from importing it later."""
    program = "import sys; from kube import Cluster; assert 'kube.types' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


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


@pytest.mark.long
def test_what_earlier_manuals_offered_can_still_be_imported() -> None:
    subprocess.run([sys.executable, "-W", "error", str(RELEASED)], check=True)


@pytest.mark.parametrize("earlier", MOVED_MODULES)
def test_an_alias_has_the_objects_of_the_present_module(earlier: str) -> None:
    alias, present = import_module(earlier), import_module(MOVED_MODULES[earlier])
    own = {
        name: value
        for name, value in vars(present).items()
        if getattr(value, "__module__", "") == present.__name__
    }
    assert own
    assert {name: getattr(alias, name) for name in own} == own


@pytest.mark.long
@pytest.mark.parametrize("module", ["kube.testing.seeds", "kube.simulation.seeds"])
def test_a_module_that_has_moved_still_runs_as_a_program(module: str) -> None:
    command = [sys.executable, "-m", module, "--simulation", "store", "--seeds", "1"]
    assert (
        "1 seeds ran, 0 failed" in subprocess.run(command, capture_output=True, text=True, check=True).stdout
    )


async def test_renamed_methods_and_arguments_keep_their_earlier_names() -> None:
    from kube import Cluster, Informer
    from kube.actors import ActorSystem, Backoff, Environment
    from kube.simulation import Uniform
    from kube.types import SeededRandom

    rng = SeededRandom(1)
    assert ActorSystem(chance=rng).chance is ActorSystem(rng=rng).rng is rng
    others = dict.fromkeys(name for name in Environment.__struct_fields__ if name != "rng")
    assert Environment(chance=rng, **others).chance is Environment(rng=rng, **others).rng is rng
    assert Uniform(0, 1).draw(chance=SeededRandom(2)) == Uniform(0, 1).draw(SeededRandom(2))
    assert Backoff(1, 9, jitter=1).delay(1, chance=SeededRandom(2)) == Backoff(1, 9, jitter=1).delay(
        1, SeededRandom(2)
    )
    async with Cluster(nodes=1) as cluster, Informer(cluster.client, "nodes", chance=rng):
        await cluster.kill_node("node-0", evict=True)
        await cluster.mend_node("node-0")
        await cluster.client.wait_for("node/node-0", lambda node: not node.spec.taints)


def test_an_alias_wins_over_the_directory_that_git_leaves_behind(tmp_path: Path) -> None:
    for name in ("cluster", "snapshots"):
        (tmp_path / name / "__pycache__").mkdir(parents=True)
    program = (
        "import sys, kube.actors; kube.actors.__path__.append(sys.argv[1]); "
        "from kube.actors.cluster import Cluster; from kube.actors.snapshots.snapshot import Snapshot"
    )
    subprocess.run([sys.executable, "-c", program, tmp_path], check=True)
