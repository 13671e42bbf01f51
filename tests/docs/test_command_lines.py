"""The real parsers accept each ``kube`` command line of the manual, also those that no test runs."""

import json
import re
import shlex
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path

import click
import pytest

from benchmarks.harness import load
from kube.bench.harness import parse
from kube.cli.bench import operator, run
from kube.cli.bench.sides import join_up_options, split_by_file
from kube.cli.main import kube
from tests.docs.test_documents import API_PAGES, DOCUMENTS, blocks
from tests.docs.test_manual import prose
from tests.e2e.harness import REPOSITORY

pytestmark = pytest.mark.long

START = re.compile(r"(?:^ *|[|;&] +|\$\()kube (?=(.*))", re.MULTILINE)
PLACEHOLDERS = {"N": "1", "NAME": "name", "COMMAND": "up", "TEMPLATE": "web"}


def split_command_lines(text: str) -> Iterator[list[str]]:
    """Yields the arguments of each ``kube`` in a shell script."""
    for rest in START.findall(text.replace("\\\n", "")):
        lexer = shlex.shlex(rest, posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        words = takewhile(lambda word: not re.fullmatch(r"[|;&)>]+", word), lexer)
        yield [PLACEHOLDERS.get(word, word) for word in words]


def parse_bench(arguments: list[str]) -> None:
    if arguments[:1] == ["run"]:
        for each in split_by_file(join_up_options(arguments[1:])):
            parse("run", run, each)
    else:
        parse(arguments[0], operator if arguments[0] == "operator" else load(arguments[0]), arguments[1:])


def find_error(words: list[str], *, is_inline: bool) -> str | None:
    """A sentence may leave out required arguments, and the value of its last option."""
    command, arguments = kube, [word for word in words if word not in ("help", "--help")]
    try:
        while isinstance(command, click.Group) and arguments:
            _, command, arguments = command.resolve_command(click.Context(command), arguments)
        if is_inline and arguments in ([], ["run"], ["operator"], ["compare"]) and command.name == "bench":
            return None
        if command.name == "bench":
            parse_bench(arguments)
        elif arguments or not is_inline:
            command.make_context(command.name, arguments)
    except click.UsageError as error:
        is_incomplete = isinstance(error, click.MissingParameter) or "requires an argument" in error.message
        return None if is_inline and is_incomplete else error.format_message()
    except SystemExit:
        return "argparse has printed the reason"
    return None


def find_errors(page: Path) -> list[str]:
    scripts = [(span.replace(r"\|", "|"), True) for span in re.findall(r"`([^`]+)`", prose(page))]
    for block in blocks(page):
        if block.language in ("sh", ""):
            scripts.append((block.text, False))
        elif block.language == "dockerfile":
            scripts.append((shlex.join(json.loads(block.text.removeprefix("ENTRYPOINT"))), False))
    return [
        f"{page.name}: kube {shlex.join(words)}: {error}"
        for text, is_inline in scripts
        for words in split_command_lines(text)
        if (error := find_error(words, is_inline=is_inline))
    ]


@pytest.fixture(autouse=True)
def _accept_missing_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """Many commands name the reader's own files."""
    monkeypatch.setattr(click.Path, "convert", lambda _, value, *__: Path(value))


def test_every_command_line_is_accepted() -> None:
    pages = [*DOCUMENTS, *API_PAGES, *REPOSITORY.glob("examples/*/README.md")]
    assert [error for page in pages for error in find_errors(page)] == []


@pytest.mark.parametrize(
    "text",
    [
        "`kube store backup`",
        '`eval "$(kube env --output xml)"`',
        "```sh\nkube up \\\n  --from\n```",
        "```sh\nhelm template . | kube bench run - --copies 2\n```",
    ],
)
def test_a_mistake_is_found(text: str, tmp_path: Path) -> None:
    (tmp_path / "page.md").write_text(text)
    assert len(find_errors(tmp_path / "page.md")) == 1
