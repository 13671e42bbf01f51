"""Rewrites the links of README.md for a package index: ``python -m scripts.absolute_links REPOSITORY_URL TAG``."""

import re
import sys
from pathlib import Path

_RELATIVE = r"(?!https?:|#)"


def with_absolute_links(text: str, repository: str, tag: str) -> str:
    text = re.sub(rf'(?<=src="){_RELATIVE}', lambda _: f"{repository}/raw/{tag}/", text)
    return re.sub(rf"(?<=\]\(){_RELATIVE}", lambda _: f"{repository}/blob/{tag}/", text)


if __name__ == "__main__":
    readme = Path("README.md")
    readme.write_text(
        with_absolute_links(readme.read_text(encoding="utf-8"), *sys.argv[1:]), encoding="utf-8"
    )
