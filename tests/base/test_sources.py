"""Importing a user's file or module."""

import json
import sys

import pytest

from kube.base.sources import SourceError, import_source


@pytest.fixture(autouse=True)
def _restore_path(monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))


def test_a_module_is_imported_and_a_file_runs_once(tmp_path):
    assert import_source("json") is json
    path = tmp_path / "shop.py"
    with pytest.raises(SourceError, match="is not a file"):
        import_source(str(path))
    path.touch()
    assert import_source(str(path)) is import_source(str(path))


def test_an_error_names_the_line_of_the_file_and_not_of_a_library(tmp_path):
    (tmp_path / "shop.py").write_text("import json\njson.loads('')")
    with pytest.raises(SourceError, match=r"shop\.py, line 2: JSONDecodeError"):
        import_source(str(tmp_path / "shop.py"))
