"""The manual's links lead somewhere, its index is complete, and its pages for users name no internals."""

import re
from importlib import import_module
from pathlib import Path

import pytest

from scripts.absolute_links import with_absolute_links
from scripts.public_api import API_TYPES, PUBLIC
from tests.docs.test_documents import API_PAGES, DOCUMENTS
from tests.e2e.harness import REPOSITORY

DOCS = REPOSITORY / "docs"
PAGES = [*DOCUMENTS, *API_PAGES]
FOR_USERS = [page for page in PAGES if page.parent.name != "design" and page.name != "python-api.md"]


def prose(page: Path) -> str:
    return re.sub(r"^```.*?^```$", "", page.read_text(encoding="utf-8"), flags=re.MULTILINE | re.DOTALL)


def links(page: Path) -> list[tuple[Path, str]]:
    """The file and the anchor of each link within the repository."""
    found = re.findall(r"\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)", prose(page))
    return [((page.parent / path).resolve() if path else page, anchor) for path, anchor in found]


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def is_public(name: str) -> bool:
    module, _, member = name.rpartition(".")
    if name in PUBLIC or API_TYPES.fullmatch(name):
        return True
    return module in PUBLIC and member in import_module(module).__all__


def test_every_link_leads_to_a_file_and_a_heading() -> None:
    broken = [
        f"{page.name}: {target}#{anchor}"
        for page in {*PAGES, *REPOSITORY.glob("*.md"), REPOSITORY / "benchmarks/README.md"}
        for target, anchor in links(page)
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]
    assert broken == []


def test_the_index_lists_every_page() -> None:
    listed = {target for target, _ in links(DOCS / "README.md")}
    assert set(DOCS.glob("*/*.md")) - listed == set()


@pytest.mark.parametrize("page", FOR_USERS, ids=lambda page: page.name)
def test_pages_for_users_name_no_private_module(page: Path) -> None:
    assert [name for name in re.findall(r"`(kube(?:\.\w+)+)", prose(page)) if not is_public(name)] == []
    assert [target for target, _ in links(page) if target.is_relative_to(REPOSITORY / "kube")] == []


@pytest.mark.parametrize("page", FOR_USERS, ids=lambda page: page.name)
def test_code_is_in_fenced_blocks_where_the_tests_find_it(page: Path) -> None:
    assert re.findall(r"\n\n {4}\S.*", prose(page)) == []


def test_code_blocks_fit_the_width_of_the_site() -> None:
    too_wide = [
        f"{page.name}: {line}"
        for page in sorted({*PAGES, *REPOSITORY.glob("*.md")} - {DOCS / "reference/commands.md"})
        for block in re.findall(r"(?ms)^```.*?^```$", page.read_text(encoding="utf-8"))
        for line in block.splitlines()
        if len(line) > 82
    ]
    assert too_wide == []


def test_the_readme_of_a_release_has_only_absolute_links() -> None:
    readme = (REPOSITORY / "README.md").read_text(encoding="utf-8")
    text = with_absolute_links(readme, "https://example.com/kube-actors", "v1")
    assert 'src="https://example.com/kube-actors/raw/v1/docs/images/dashboard.png"' in text
    assert re.findall(r'(?:\]\(|src="|href=")(?!https://)\S*', text) == []


def test_every_guide_shows_an_example_with_its_output_before_any_table() -> None:
    output = re.compile(r"^```text|^(\$|>>>) (.*\\\n)*.*[^\\\n]\n[^$>`]", re.MULTILINE)
    without = {
        page.name
        for page in (*DOCS.glob("start/*.md"), *DOCS.glob("guides/*.md"))
        if not output.search(page.read_text(encoding="utf-8").partition("\n|---")[0])
    }
    assert without == {"concepts.md", "troubleshooting.md"}
