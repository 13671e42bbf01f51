"""What no linter checks of the house's style, as failing tests."""

import ast
import re
import subprocess
import sys
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path, PurePosixPath

import pytest

ROOT = Path(__file__).parents[1]
HERE = "tests/test_tidy.py"  # which names what it forbids
FOLDERS = ("kube", "tests", "benchmarks", "scripts", "docs", "examples", ".ci")
ROOT_NAMES = {*FOLDERS, ".github", ".gitattributes", ".gitignore", ".importlinter", "LICENSE", "NOTICE"}
ROOT_NAMES |= {"ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "README.md", "SECURITY.md"}
ROOT_NAMES |= {".python-version", "Makefile", "constraints.txt", "mkdocs.yml", "pyproject.toml"}
TEXT = {"", ".py", ".md", ".toml", ".txt", ".yaml", ".yml"}
TEXT |= {".go", ".mod", ".java", ".xml", ".rs", ".lock", ".ts"}  # the examples in other languages
OUTPUT = {"__pycache__", "results", "target", "node_modules", "dist"}
GENERATED = ("kube/api/types/", "kube/apimachinery/meta/v1.py")

FORBIDDEN = {
    "unfinished": r"\b(?:TODO|FIXME)\b|raise NotImplementedError",
    "an ignore without its code": r"#\s*(?:noqa(?!: [A-Z]+\d)|type: ?ignore(?!\[)|mypy: ?ignore)",
    "a folder of one machine": r"/(?:work|root|opt|tmp)/|/home/\w|\.pyenv\b",
}
# Folders of tests that mirror no folder: whole programs and documents, what every kind of store or client promises, real processes.
WHOLE = {"compatibility", "docs", "e2e", "host", "integration", "simulation", "testdata"}
WHOLE_PARTS = {"cri/contract", "sdk/contract", "store/contract", "etcd/processes", "etcd/suites"}
# Packages whose tests lie beside those of the package that holds them.
BESIDE = {
    "kube/apiserver/endpoints/pods": "tests/apiserver/endpoints",
    "kube/cel/interpreter": "tests/cel",
    "kube/cel/syntax": "tests/cel",
    "kube/client/classes": "tests/sdk",
    "kube/cri/programs/hook/startup": "tests/cri/programs",
    "kube/kubelet/objects": "tests/actors/node/kubelet",
    "kube/apiserver/admission/plugins": "tests/apiserver/admission",
}


@cache
def texts() -> dict[str, str]:
    """Path below the root to content, of everything that is written by hand."""
    files = [path for path in ROOT.iterdir() if path.is_file() and path.name != ".git"]
    for folder in FOLDERS:
        files += [path for path in (ROOT / folder).rglob("*") if path.is_file()]
    names = {path.relative_to(ROOT).as_posix(): path for path in sorted(files)}
    return {
        name: path.read_text(encoding="utf-8")
        for name, path in names.items()
        if path.suffix in TEXT and OUTPUT.isdisjoint(name.split("/")) and not name.startswith(GENERATED)
    }


def modules(folder: str = "") -> Iterator[tuple[str, str]]:
    return (
        (name, text) for name, text in texts().items() if name.endswith(".py") and name.startswith(folder)
    )


def packages(folder: str) -> list[str]:
    return [path.parent.relative_to(ROOT).as_posix() for path in sorted((ROOT / folder).rglob("__init__.py"))]


def test_the_tree_has_files_to_check() -> None:
    assert len(list(modules("kube/"))) > 400
    assert {"Makefile", ".ci/run", "README.md", "scripts/venv", "docs/guides/store.md"} <= texts().keys()


@pytest.mark.parametrize("pattern", FORBIDDEN.values(), ids=FORBIDDEN)
def test_no_file_contains_a_forbidden_pattern(pattern: str) -> None:
    assert [
        f"{name}:{number}: {line.strip()}"
        for name, text in texts().items()
        if name != HERE
        for number, line in enumerate(text.splitlines(), 1)
        if re.search(pattern, line)
    ] == []


@pytest.mark.parametrize(
    ("pattern", "line"),
    [
        ("unfinished", "# TODO later"),
        ("unfinished", "raise NotImplementedError"),
        ("an ignore without its code", "x = 1  # noqa"),
        ("an ignore without its code", "x = 1  # noqa: too long"),
        ("an ignore without its code", "x = 1  # type: ignore"),
        ("a folder of one machine", "open('/root/x')"),
    ],
)
def test_the_forbidden_patterns_match_their_examples(pattern: str, line: str) -> None:
    assert re.search(FORBIDDEN[pattern], line)


def list_tracked_paths() -> list[str]:
    """Without Git, as in a source archive, these are the files of the project's folders and of the root."""
    with suppress(OSError, subprocess.CalledProcessError):
        if output := subprocess.run(
            ["git", "ls-files", "-z"], capture_output=True, check=True, cwd=ROOT
        ).stdout:
            return output.decode().split("\0")[:-1]
    files = [*ROOT.glob("[!.]*"), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]
    names = [path.relative_to(ROOT) for path in files if path.is_file() and path.name != "PKG-INFO"]
    return [name.as_posix() for name in names if OUTPUT.isdisjoint(name.parts)]


def find_unportable_paths(paths: list[str]) -> list[str]:
    invalid = r'[<>:"|?*\\\x00-\x1f]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)'
    names = {str(each) for path in map(PurePosixPath, paths) for each in (path, *path.parents[:-1])}
    folded = {name: unicodedata.normalize("NFD", name).casefold() for name in names}
    counts = Counter(folded.values())
    return sorted(name for name in names if re.search(invalid, folded[name]) or counts[folded[name]] > 1)


def test_every_tracked_path_is_valid_on_windows_and_macos() -> None:
    assert find_unportable_paths(list_tracked_paths()) == []


@pytest.mark.parametrize(
    "paths", [["C:\\a"], ["a/Aux.py"], ["a./b"], ["a/b", "A/c"], ["\u00e9", "e\u0301"]], ids=ascii
)
def test_unportable_paths_are_recognized(paths: list[str]) -> None:
    assert find_unportable_paths(paths)


def test_the_root_holds_only_known_names() -> None:
    assert {path.partition("/")[0] for path in list_tracked_paths()} - ROOT_NAMES == set()


def test_lock_files_name_no_mirror() -> None:
    locks = [ROOT / "examples/rust/Cargo.lock", ROOT / "examples/typescript/package-lock.json"]
    pattern = r'(?:source = |"resolved": )"(?:\w+\+)?(\w+:/*[^/"]*)'
    sources = {source for lock in locks for source in re.findall(pattern, lock.read_text(encoding="utf-8"))}
    assert sources - {"https://registry.npmjs.org"} == {"https://github.com"}  # the index of crates.io


def test_every_package_says_what_lives_there_and_holds_nothing_else() -> None:
    silent, busy = [], []
    for package in packages("kube"):
        tree = ast.parse((ROOT / package / "__init__.py").read_text(encoding="utf-8"))
        if not ast.get_docstring(tree):
            silent.append(package)
        if any(isinstance(node, ast.ClassDef | ast.AsyncFunctionDef) for node in tree.body):
            busy.append(package)
    assert (silent, busy) == ([], [])


def test_every_folder_of_modules_is_a_package() -> None:
    folders = {path.parent.relative_to(ROOT).as_posix() for path in (ROOT / "kube").rglob("*.py")}
    assert sorted(folders - set(packages("kube"))) == []


def test_nothing_inside_imports_the_root() -> None:
    """The front door is for others: inside, what is needed is imported from where it lives."""
    guilty = []
    for name, text in modules("kube/"):
        if not re.search(r"import .*\bkube\b|from (kube\s|\.)", text):  # parsing all would take seconds
            continue
        for node in ast.walk(ast.parse(text)):
            match node:
                case ast.Import(names=names) if any(alias.name == "kube" for alias in names):
                    guilty.append(f"{name}:{node.lineno}")
                case ast.ImportFrom(module="kube", level=0):
                    guilty.append(f"{name}:{node.lineno}")
                # In a pod's Python, the hook is a package outside of kube.
                case ast.ImportFrom(level=level) if level and not name.startswith("kube/cri/programs/hook/"):
                    guilty.append(f"{name}:{node.lineno}: relative")
    assert guilty == []


def _has_tests(package: str) -> bool:
    """A folder of its own, or files named after it in the folder above, or the place that BESIDE names."""
    own = ROOT / "tests" / package.removeprefix("kube/")
    beside = ROOT / BESIDE.get(package, package.replace("kube/", "tests/", 1))
    return (
        any(own.rglob("test_*.py"))
        or any(own.parent.glob(f"test_{own.name}*.py"))
        or (package in BESIDE and any(beside.glob("test_*.py")))
    )


def test_every_package_has_tests_where_one_looks_for_them() -> None:
    assert [package for package in packages("kube")[1:] if not _has_tests(package)] == []


def test_every_folder_of_tests_mirrors_a_package_or_module() -> None:
    folders = {path.parent.relative_to(ROOT / "tests") for path in (ROOT / "tests").rglob("test_*.py")} - {
        Path()
    }
    strangers = [
        folder.as_posix()
        for folder in sorted(folders)
        if folder.parts[0] not in WHOLE
        and folder.as_posix() not in WHOLE_PARTS
        and not (ROOT / "kube" / folder).is_dir()
        and not (ROOT / "kube" / folder).with_suffix(".py").is_file()
    ]
    assert strangers == []


@pytest.mark.parametrize("module", ["kube", "kube.testing.plugin", "kube.cli.main"])
def test_the_front_doors_import_nothing_heavy(module: str) -> None:
    heavy = {"aiohttp", "numpy", "msgspec", "cryptography", "uvloop", "yaml"}
    code = f"import sys, {module}; print(*sorted({heavy!r}.intersection(sys.modules)))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, cwd=ROOT)
    assert done.stdout.split() == []


def test_no_two_classes_share_a_name() -> None:
    """Kubernetes has chosen the names of its API types, and repeats them in each version."""
    places = defaultdict(list)
    for path, text in modules("kube/"):
        if not path.startswith(("kube/api/types/", "kube/apimachinery/meta/v1")):
            for name in re.findall(r"^class ([A-Z]\w*)", text, re.MULTILINE):
                places[name].append(path)
    assert {name: paths for name, paths in places.items() if len(paths) > 1} == {}


def find_loops_over_conditionals(text: str) -> list[int]:
    return [
        node.iter.lineno
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.For | ast.AsyncFor | ast.comprehension) and isinstance(node.iter, ast.IfExp)
    ]


@pytest.mark.long
def test_no_loop_ranges_over_a_conditional_expression() -> None:
    """Write an ``if`` around the loop, or give the range a name."""
    assert find_loops_over_conditionals("for a in b if c else ():\n    [d for d in (e if a else f)]") == [
        1,
        2,
    ]
    sources = [(name, text) for name, text in modules() if not name.startswith("tests/")]
    assert [f"{name}:{line}" for name, text in sources for line in find_loops_over_conditionals(text)] == []


def test_only_code_for_older_pythons_imports_from_the_future() -> None:
    older = ("kube/cri/programs/hook/", "kube/sdk/programs/bootstrap.py")
    guilty = [name for name, text in modules("kube/") if "from __future__" in text]
    assert [name for name in guilty if not name.startswith(older)] == []
