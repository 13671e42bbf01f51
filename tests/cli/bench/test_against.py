"""`kube bench --against` runs on a release whose internals have other names."""

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from benchmarks.earlier_releases import CURRENT_PACKAGE, RENAMED_IN_0_4, RENAMED_IN_0_5
from tests.e2e.harness import REPOSITORY

MOVED = {"kube.client.objects.sources": "kube.sdk.sources"}


@pytest.mark.parametrize(("module", "members"), [*RENAMED_IN_0_4.items(), *RENAMED_IN_0_5.items()])
def test_the_tables_have_the_current_names(module, members):
    if module == "kube.cri.machine" and sys.platform != "linux":
        pytest.skip("only Linux has namespaces")
    source = Path(import_module(MOVED.get(module, module)).__file__).read_text(encoding="utf-8")
    names = {part for current in members for part in current.split(".")}
    assert {name for name in names if not re.search(rf"(def |class |self\.){name}\b", source)} == set()


@pytest.mark.parametrize(
    ("clock", "front"),
    [
        ("StallGuard", "class Front:\n    def all(self): return 3"),
        ("StallTolerantClock", "class StoreFrontend:\n    def __init__(self): self.all_replicas = lambda: 3"),
    ],
    ids=["0.3", "0.4"],
)
def test_an_earlier_release_gets_the_current_names(tmp_path, clock, front):
    earlier = {
        "kube/__init__.py": "",
        "kube/actors/controller.py": "class Controller: ...",
        "kube/base/clock.py": f"class {clock}: ...",
        "kube/simulation/scenario/result.py": "class Outage: ...",
        "kube/store/front.py": front,
    }
    for name, source in earlier.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(source)
    program = f"""
import sys
sys.path[:0] = {[str(tmp_path), str(REPOSITORY)]!r}
import benchmarks
from kube.actors.controller import ControllerActor
from kube.base.clock import StallTolerantClock
from kube.scenarios.result import Outage
from kube.store.front import StoreFrontend
print(ControllerActor.__name__, StallTolerantClock.__name__, StoreFrontend().all_replicas())
"""
    done = subprocess.run([sys.executable, "-S", "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == f"Controller {clock} 3\n", done.stderr


def test_the_worker_needs_no_module_that_an_earlier_release_may_lack(tmp_path, monkeypatch):
    (tmp_path / "kube/base").mkdir(parents=True)
    for name in ("__init__", "base/__init__", "base/clock"):
        (tmp_path / f"kube/{name}.py").touch()
    for name in ("a2wsgi", "greenlet", "psutil", "time_machine", "uvicorn"):  # dependencies of later releases
        (tmp_path / f"{name}.py").write_text("raise ImportError")
    monkeypatch.setenv(CURRENT_PACKAGE, str(REPOSITORY / "kube"))
    program = f"import sys; sys.path[:0] = {[str(tmp_path), str(REPOSITORY)]!r}; import benchmarks.worker"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
