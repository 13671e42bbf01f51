"""``make up`` deletes only its own environment, and runs the code of its own checkout."""

import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
INSTALL = r"""
import pathlib, sys, sysconfig
pathlib.Path(sysconfig.get_path("purelib"), "_kube_actors.pth").write_text(str(pathlib.Path.cwd()))
command = pathlib.Path(sys.prefix, "bin/kube")
command.write_text(f"#!{sys.executable}\nimport kube; print(kube.__path__[0])")
command.chmod(0o755)
"""

pytestmark = [pytest.mark.long, pytest.mark.skipif(not shutil.which("make"), reason="make is not installed")]


@pytest.fixture
def checkout(tmp_path):
    folder = tmp_path / "first"
    for name in ("scripts", "kube"):
        (folder / name).mkdir(parents=True)
    for name in ("Makefile", "pyproject.toml", "constraints.txt", "scripts/venv"):
        shutil.copy(ROOT / name, folder / name)
    (folder / "kube/__init__.py").touch()
    (folder / "scripts/install.py").write_text(INSTALL)
    return folder


def make(folder, *arguments):
    variables = {"PATH": os.environ["PATH"], "HOME": folder.parent, "PYTHON": sys.executable}
    done = subprocess.run(
        ["make", "-s", *arguments], cwd=folder, env=variables, capture_output=True, text=True, check=False
    )
    return done.stdout + done.stderr


def test_a_copy_of_the_checkout_runs_its_own_code_and_installs_once(checkout):
    (checkout / ".venv").mkdir()
    assert make(checkout, "up").endswith("first/kube\n")
    copy = shutil.copytree(checkout, checkout.with_name("second"), symlinks=True)
    assert make(copy, "up").endswith("second/kube\n")
    assert make(copy, "up") == f"{copy}/kube\n"
    assert make(checkout, "up") == f"{checkout}/kube\n"
    make(copy, "clean")
    assert not (copy / ".venv").exists()


def test_the_users_environment_is_used_and_never_deleted(checkout):
    own = checkout.with_name("own")
    venv.create(own, symlinks=True)
    (own / "notes").touch()
    (own / ".installing").mkdir()
    copy = shutil.copytree(checkout, checkout.with_name("second"))
    for each in (checkout, copy):
        assert make(each, "up", f"VENV={own}").endswith(f"{each}/kube\n")
    (own / "bin/python").unlink()
    assert "has no Python 3.15 or later. Move or delete it" in make(copy, "up", f"VENV={own}")
    assert "stays" in make(copy, "clean", f"VENV={own}")
    assert (own / "notes").exists()


@pytest.mark.parametrize("kind", ["folder", "file", "broken link"])
def test_anything_else_stays_and_the_error_says_what_to_do(checkout, kind):
    found = checkout / ".venv"
    if kind == "folder":
        (found := found / "notes").mkdir(parents=True)
    elif kind == "file":
        found.touch()
    else:
        found.symlink_to("gone")
    assert "is not a virtual environment. Move or delete it" in make(checkout, "up")
    make(checkout, "clean")
    assert os.path.lexists(found)
