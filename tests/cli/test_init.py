"""``kube init`` writes the examples, and they work where they are written."""

import pytest
from click.testing import CliRunner

from kube.cli.main import kube
from tests.e2e.harness import REPOSITORY


def init(*arguments):
    return CliRunner().invoke(kube, ["init", *map(str, arguments)])


@pytest.mark.parametrize(
    ("template", "example"),
    [("operator", "controller"), ("web", "web"), ("what-if", "what-if"), ("benchmark", "benchmark")],
)
def test_a_project_has_the_files_of_its_example(template, example, tmp_path):
    assert init(template, tmp_path / "my project").exit_code == 0
    sources = [each for each in (REPOSITORY / "examples" / example).iterdir() if each.is_file()]
    written = {each.name: each.read_bytes() for each in (tmp_path / "my project").iterdir()}
    assert written == {each.name: each.read_bytes() for each in sources}


def test_nothing_is_written_if_a_file_would_be_overwritten(tmp_path):
    (tmp_path / "websites.py").write_text("mine")
    result = init("operator", tmp_path)
    assert (result.exit_code, "already has websites.py" in result.output) == (1, True)
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"websites.py": "mine"}
