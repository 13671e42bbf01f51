"""The files and Python names that the design pages mention exist."""

import re
from functools import cache
from pathlib import Path

import pytest

from tests.docs.test_manual import prose
from tests.e2e.harness import REPOSITORY

PAGES = [REPOSITORY / "ARCHITECTURE.md", *sorted((REPOSITORY / "docs/design").glob("*.md"))]
PATH = re.compile(r"[\w/]+\.(py|tsv)|(kube|tests|benchmarks)/[\w/]+")
NAME = re.compile(r"(?:await |return )?([A-Za-z_]\w*(?:\.[A-Za-z_]\w*)*)(?:\(.*\))?")


@cache
def words_by_file() -> dict[str, set[str]]:
    """Maps each source file to its names, its pairs such as ``context.spawn``, and the parts of its path."""
    folders = [REPOSITORY / each for each in ("kube", "tests", "benchmarks")]
    paths = [path for folder in folders for suffix in ("py", "tsv") for path in folder.rglob(f"*.{suffix}")]
    texts = {
        path.relative_to(REPOSITORY): path.read_text("utf-8") for path in paths if path != Path(__file__)
    }
    return {
        f"/{path.as_posix()}": {
            *re.findall(r"\w+", text),
            *re.findall(r"([a-z]+\.\w+)\(", text),
            *(f"{path.stem}.{name}" for name in re.findall(r"def (\w+)", text)),
            *path.with_suffix("").parts,
        }
        for path, text in texts.items()
    }


def exists(span: str) -> bool:
    """Whether a path exists, or all parts of a name occur in one file. Other code spans pass."""
    files = words_by_file()
    if PATH.fullmatch(span):
        return any(f"/{span.rstrip('/')}/" in f"{path}/" for path in files)
    if name := NAME.fullmatch(span):
        is_method_call = re.match(r"[a-z]+\.\w+\(", span)
        parts = [name[1]] if is_method_call else name[1].split(".")
        return any(words.issuperset(parts) for words in files.values())
    return True


@pytest.mark.long
def test_the_names_in_code_spans_exist() -> None:
    spans = {(page.name, span) for page in PAGES for span in re.findall(r"`([^`\n]+)`", prose(page))}
    assert sorted(each for each in spans if not exists(each[1])) == []
    assert not any(map(exists, ("store/absent.py", "kube/absent", "Cluster.absent_method()", "AbsentClass")))
