"""A MkDocs hook that gives the site the repository's layout, so that the same relative links work in both."""

import fnmatch
import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File, Files

from scripts.public_api import list_members, load_public_objects, walk

_ROOT = Path(__file__).parent.parent
_PAGES = ("*.md", "benchmarks/README.md", "docs/**/*.md")
_LINK = re.compile(r'(?:\]\(|src=")(?!https?:)([^)#"\s]+)')


def on_files(files: Files, config: Any) -> Files:
    """Returns the theme's files, the pages, and the source files and pictures that the pages link to."""
    pages = {path.relative_to(_ROOT).as_posix() for pattern in _PAGES for path in _ROOT.glob(pattern)}
    linked = {
        posixpath.normpath(posixpath.join(posixpath.dirname(page), target))
        for page in pages
        for target in _LINK.findall((_ROOT / page).read_text(encoding="utf-8"))
    }
    theme = [file for file in files if file.src_dir != config.docs_dir]
    own = [
        File(path, str(_ROOT), config.site_dir, config.use_directory_urls)
        for path in sorted(pages | linked)
        if (_ROOT / path).is_file()
    ]
    return Files([*theme, *own])


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Expands a line such as ``::: kube.store.*`` for mkdocstrings, and limits it to the members for users."""

    def expand(line: re.Match[str]) -> str:
        blocks = []
        for path in fnmatch.filter(load_public_objects(), line[1]):
            names = sorted(list_members(path), key=lambda name: (name != "__init__", "subresource" in name))
            blocks.append(f"::: {path}\n    options: {{members: {names}, inherited_members: {names}}}\n")
        return "\n".join(blocks)

    # This hint is only for readers of the repository.
    markdown = re.sub(r"(?m)^If you are reading this page as Markdown, .*\n", "", markdown)
    return re.sub(r"^::: (\S+)$", expand, markdown, flags=re.MULTILINE)


def on_post_build(config: Any) -> None:
    """Fails the build unless each public name and member has an anchor."""
    pages = Path(config.site_dir, "docs/reference/api").iterdir()
    anchors = {
        each for page in pages for each in re.findall(r' id="(.*?)"', page.read_text(encoding="utf-8"))
    }
    if missing := [path for path, _ in walk() if path not in anchors]:
        raise PluginError(f"the API reference lacks {', '.join(missing)}")
