"""The package works as users get it: from its wheel, without the checkout and the tools of development."""

import os
import subprocess
import sys
import venv
import zipfile

import pytest

from tests.docs.test_documents import SNIPPETS
from tests.e2e.harness import REPOSITORY
from tests.platforms.home import home_variables


def run(*command, **settings):
    done = subprocess.run(command, capture_output=True, text=True, check=False, **settings)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.long
def test_the_readme_runs_where_only_the_wheel_is_installed(tmp_path):
    builder = venv.EnvBuilder(symlinks=os.name != "nt")
    builder.create(tmp_path / "venv")
    made = builder.ensure_directories(tmp_path / "venv")
    # pip keeps this process' environment and home, which say where packages come from.
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PYTEST"))
    }
    pip = (sys.executable, "-m", "pip")
    run(*pip, "wheel", "--no-deps", "--wheel-dir", tmp_path, REPOSITORY, cwd=tmp_path, env=environment)
    [wheel] = tmp_path.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert "kube/py.typed" in archive.namelist()
        assert {name.partition("/")[0] for name in archive.namelist() if ".dist-info/" not in name} == {
            "kube",
            "kube_actors.py",
            "pytest_kube_actors.py",
        }
    install = ("install", "--no-compile", "--constraint", REPOSITORY / "constraints.txt", wheel, "pytest")
    run(*pip, "--python", made.env_exe, *install, cwd=tmp_path, env=environment)

    home = tmp_path / "home"
    home.mkdir()
    outside = {"cwd": home, "env": {**environment, **home_variables(home)}}
    assert run(made.env_exe, "-c", "import kube; print(kube.__file__)", **outside).startswith(str(tmp_path))
    for command in ("kube", "kube-actors"):
        assert "kube-actors" in run(f"{made.bin_path}/{command}", "version", **outside)
    run(f"{made.bin_path}/kube", "bench", "store/raft", "--runs", "1", **outside)
    assert (home / "benchmarks/results/store-raft.html").exists()
    snippets = [block for block in SNIPPETS if block.document == REPOSITORY / "README.md"]
    assert {block.has_tests for block in snippets} == {True, False}
    for block in snippets:
        script = home / f"test_line_{block.line}.py"
        script.write_text(block.text)
        run(made.env_exe, *(("-m", "pytest", "--kube-seeds=2") if block.has_tests else ()), script, **outside)

    for template in ("operator", "services", "jobs", "web", "what-if", "benchmark"):
        run(f"{made.bin_path}/kube", "init", template, template, **outside)
    assert "4 passed" in run(f"{made.bin_path}/pytest", **outside | {"cwd": home / "operator"})

    (home / "kube").mkdir()  # for manifests, so it is not a module
    (home / "test_fixture.py").write_text(
        "from kube.base import text\n"
        "def test_it(request): assert request.config.pluginmanager.has_plugin('kube.testing.plugin')\n"
        "def test_kube_is_not_rewritten(): assert type(text.__loader__).__name__ == 'SourceFileLoader'\n"
    )
    run(made.env_exe, "-m", "pytest", "test_fixture.py", **outside)
    (home / "kube.py").write_text("MINE = True")
    (home / "test_own.py").write_text("import kube\ndef test_it(): assert kube.MINE")
    for command in ((made.env_exe, "-m", "pytest"), (f"{made.bin_path}/pytest",)):
        assert "its fixtures are off" in run(*command, "test_own.py", **outside)
