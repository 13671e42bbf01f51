"""The reference of the command line is complete. REWRITE=1 generates it again."""

import os
import re

from tests.docs.command_reference import page
from tests.e2e.harness import REPOSITORY


def test_the_page_has_every_command_and_describes_every_option():
    path, text = REPOSITORY / "docs/reference/commands.md", page()
    if os.environ.get("REWRITE"):
        path.write_text(text, encoding="utf-8")
    assert path.read_text(encoding="utf-8") == text
    assert re.findall(r"^\| (`.*`) \| (?:\\\[.*)? ?\|$", text, re.MULTILINE) == []
