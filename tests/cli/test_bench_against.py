"""`kube bench --against` runs on a release whose internals have other names."""

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from benchmarks.earlier_releases import RENAMED
from tests.e2e.harness import REPOSITORY


@pytest.mark.parametrize("module", RENAMED)
def test_the_table_has_the_current_names(module):
    source = Path(import_module(module).__file__).read_text(encoding="utf-8")
    names = {part for current in RENAMED[module] for part in current.split(".")}
    assert {name for name in names if not re.search(rf"(def |class |self\.){name}\b", source)} == set()


def test_an_earlier_release_gets_the_current_names(tmp_path):
    earlier = {
        "kube/__init__.py": "",
        "kube/base/clock.py": "class StallGuard: ...",
        "kube/store/front.py": "class Front:\n    def all(self): return 3",
    }
    for name, source in earlier.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(source)
    program = f"""
import sys
sys.path[:0] = {[str(tmp_path), str(REPOSITORY)]!r}
import benchmarks
from kube.base.clock import StallTolerantClock
from kube.store.front import StoreFrontend
print(StallTolerantClock.__name__, StoreFrontend().all_replicas())
"""
    done = subprocess.run([sys.executable, "-S", "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == "StallGuard 3\n", done.stderr
