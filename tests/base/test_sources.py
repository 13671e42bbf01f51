"""Importing a user's file or module."""

import json
import sys
from unittest.mock import patch

import pytest

from kube.base.sources import SourceError, import_application, import_source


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


def test_an_applications_file_wins_over_an_installed_package_of_the_same_name(tmp_path, monkeypatch):
    for root in ("installed", "src"):
        package = tmp_path / root / "twin_shop"
        package.mkdir(parents=True)
        (package / "__init__.py").touch()
        (package / "main.py").write_text(f"origin = {root!r}")
    monkeypatch.syspath_prepend(tmp_path / "installed")
    with patch.dict(sys.modules):
        assert import_application(str(tmp_path / "src/twin_shop/main.py")).origin == "src"
