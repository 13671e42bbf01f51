"""In a packaged application, ``sys.executable`` is the application, which must never be started again."""

import re
import sys
from pathlib import Path

import pytest

import kube
from kube.actors.jq_process import JqProcess
from kube.base.extras import build_pip_install_command
from kube.base.process.interpreter import NoInterpreterError, require_python
from kube.cli.errors import CommandError
from kube.cli.stand_ins import write_wrapper_scripts

OTHER_USES = {
    "base/extras.py": "it checks can_start_python",
    "base/process/interpreter.py": "it is the guard",
    "cli/stand_ins.py": "it checks can_start_python",
    "cli/up/detached.py": "it repeats the command that has started this process",
    "cri/host/finding.py": "it checks can_start_python",
    "cri/oci/host_view.py": "it only reads the path",
    "cri/programs/entry_points.py": "it only reads the path",
    "cri/programs/mount_paths.py": "it only reads the path",
}
TOOLS = ("bench/", "cli/bench/", "existing/", "testing/")
"""These are not part of an embedded cluster."""


@pytest.fixture
def packaged(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    monkeypatch.setattr(sys, "executable", str(tmp_path / "application"))


def test_other_modules_get_the_interpreter_from_require_python():
    root = Path(kube.__file__).parent
    users = {
        path.relative_to(root).as_posix()
        for path in root.rglob("*.py")
        if re.search(rb"sys\.executable", path.read_bytes())
    }
    assert {name for name in users if not name.startswith(TOOLS)} <= OTHER_USES.keys()


@pytest.mark.usefixtures("packaged")
def test_what_needs_python_is_refused_with_the_cause(tmp_path):
    with pytest.raises(NoInterpreterError, match="packaged application"):
        require_python()
    with pytest.raises(CommandError, match=r"packaged application|Windows"):
        write_wrapper_scripts("kind", {}, tmp_path)
    assert sys.executable not in build_pip_install_command("jq")


@pytest.mark.usefixtures("packaged")
async def test_the_expressions_of_stages_need_no_process():
    pytest.importorskip("jq")
    assert await JqProcess().evaluate(".a", b'{"a": 1}') == 1
