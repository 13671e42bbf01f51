"""A MkDocs hook that gives the site the repository's layout, so that the same relative links work in both."""

import posixpath
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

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
