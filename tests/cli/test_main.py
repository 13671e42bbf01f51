"""The console script."""

import io
import sys
from types import SimpleNamespace

import pytest

from kube.cli import main


@pytest.mark.parametrize(("system", "encoding"), [("posix", "latin-1"), ("nt", "utf-8")])
def test_only_on_windows_does_the_output_become_utf_8(system, encoding, monkeypatch):
    monkeypatch.setattr(main, "os", SimpleNamespace(name=system))
    monkeypatch.setattr(sys, "argv", ["kube", "--version"])
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding="latin-1"))
    monkeypatch.setattr(sys, "stderr", io.StringIO())
    main.main()
    assert sys.stdout.encoding == encoding
