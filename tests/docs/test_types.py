"""Readers can paste the pages' Python into a project that is checked with ``mypy --strict``."""

import re
import subprocess
import sys

import pytest

from tests.docs.test_documents import DOCUMENTS, NAMED, blocks
from tests.e2e.harness import REPOSITORY

SNIPPETS = [block for page in DOCUMENTS for block in blocks(page) if block.language in ("python", "py")]
ONLY_STRICT = (
    '# mypy: no-warn-unreachable, disable-error-code="ignore-without-code,redundant-expr,truthy-bool"'
)
"""Switches off what pyproject.toml asks for beyond ``--strict``."""


@pytest.mark.long
def test_every_snippet_passes_mypy(tmp_path):
    """With the settings and the cache of ``make check``, mypy need not check all of kube again."""
    pages = {}
    for number, block in enumerate(SNIPPETS):
        name = named[1] if (named := NAMED.match(block.text)) else f"snippet_{number}.py"
        pages[name] = block.document.name
        # The empty lines give errors the page's line numbers.
        (tmp_path / name).write_text(ONLY_STRICT + "\n" * (block.line - 1) + block.text)
    command = [sys.executable, "-m", "mypy", "--cache-dir", f".mypy_cache/{sys.platform}"]
    command += [tmp_path / name for name in pages]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (
        re.sub(r"(?m)^\S*?(\w+\.py)", lambda path: pages.get(path[1], path[0]), done.stdout) + done.stderr
    )
