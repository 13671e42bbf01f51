"""The set-up behind ``make up``, with the real pip and uv, a small project and a directory of wheels."""

import os
import re
import subprocess
import sys
import sysconfig
import tomllib
import venv
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PROJECT = """
[build-system]
requires = []
build-backend = "backend"
backend-path = ["."]

[project]
name = "shop"
version = "1"
dependencies = ["native", "pure"]
"""
BACKEND = """
import shutil

def build_editable(directory, *_, **__):
    shutil.copy("shop-1-py3-none-any.whl", directory)
    return "shop-1-py3-none-any.whl"
"""


def test_the_classifiers_the_set_up_and_the_manual_name_the_required_python():
    def read(name):
        return (ROOT / name).read_text(encoding="utf-8")

    version = read(".python-version").strip()
    project = tomllib.loads(read("pyproject.toml"))["project"]
    assert re.findall(r"Python :: (3\.\d+)", str(project["classifiers"])) == [version]
    assert project["requires-python"] == f">={version}"
    for name in ("README.md", "docs/start/install.md", "scripts/venv"):
        assert f"Python {version} or later" in read(name)


def write_wheel(directory, release, metadata=""):
    name, version = release.split("-")
    files = {
        "METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{metadata}",
        "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        "RECORD": "",
    }
    with zipfile.ZipFile(directory / f"{release}-py3-none-any.whl", "w") as wheel:
        for file, text in files.items():
            wheel.writestr(f"{release}.dist-info/{file}", text)


def install(tmp_path, *wheels):
    """Installs a project that pins native 1 and pure 1. Returns the process and the installed releases."""
    project, index = tmp_path / "my project", tmp_path / "index"
    index.mkdir()
    for release in ("pure-1", "pure-2", *wheels):
        write_wheel(index, release)
    (index / "native-1.tar.gz").touch()
    venv.create(project / ".venv", symlinks=True)
    (packages,) = project.glob(".venv/lib/*/site-packages")
    (packages / "pip-and-uv.pth").write_text(sysconfig.get_path("purelib"))
    (project / "pyproject.toml").write_text(PROJECT)
    (project / "backend.py").write_text(BACKEND)
    (project / "constraints.txt").write_text("native==1\npure==1\n")
    write_wheel(project, "shop-1", "Requires-Dist: native\nRequires-Dist: pure\n")
    done = subprocess.run(
        [project / ".venv/bin/python", ROOT / "scripts/install.py"],
        cwd=project,
        env={"PATH": os.defpath, "HOME": tmp_path, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": index},
        capture_output=True,
        text=True,
        check=False,
    )
    return done, sorted(path.stem for path in packages.glob("*.dist-info"))


@pytest.mark.long
def test_only_a_pinned_version_without_a_wheel_is_replaced(tmp_path):
    done, installed = install(tmp_path, "native-2")
    assert installed == ["native-2", "pure-1", "shop-1"], done.stderr
    assert re.findall(r"Installed (.*) in place of the pinned version", done.stdout) == ["native 2"]


@pytest.mark.long
def test_a_library_without_any_wheel_is_named_with_a_remedy(tmp_path):
    done, installed = install(tmp_path)
    assert (done.returncode, installed) == (1, [])
    assert done.stderr.startswith(f"There is no wheel of native for Python {sys.version.split()[0]}")
    assert "COMPILE=1" in done.stderr
