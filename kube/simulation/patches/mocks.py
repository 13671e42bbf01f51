"""Names the modules that a test has patched in vain, because its containers import their own copies."""

import gc
import os
import re
import sys
from collections.abc import Collection
from types import ModuleType
from typing import Any, Final

from kube.simulation.network.findings import Findings
from kube.simulation.patches.private_modules import PrivateModules

_PATCHERS: Final = (
    ("unittest.mock", "_patch"),
    ("unittest.mock", "_patch_dict"),
    ("_pytest.monkeypatch", "MonkeyPatch"),
)
_SEARCHED_TESTS: Final[set[str]] = set()


def list_targets(patcher: object) -> list[object]:
    """Returns the objects that an instance of one of ``_PATCHERS`` has changed, and not yet restored."""
    state = vars(patcher)
    if "target" in state:
        return [state["target"]]
    if state.get("_original") not in (None, state.get("in_dict")):
        return [state["in_dict"]]
    return [each[0] for each in (*state.get("_setattr", ()), *state.get("_setitem", ()))]


def report_missed_patches(
    targets: list[object], containers: Collection[PrivateModules], findings: Findings
) -> None:
    """``targets`` are the objects that the test has patched during the run."""
    copied = {name for each in containers for name in each.modules if name in sys.modules}
    if not copied:
        return
    targets = targets + _find_targets_of_fixtures()
    for name in sorted(copied):
        if not any(_belongs_to(target, name) for target in targets):
            continue
        problem = f"the test patches {name}, but containers import their own copy, without the patch."
        package = name.partition(".")[0]
        if any(package in each.libraries for each in containers):
            findings.doubts.append(
                f'{problem} Pass checked_modules=["{package}"] to share it, '
                f'or fresh_modules=["{package}"] if the patch is only for the test.'
            )
        else:
            findings.note(
                f"{problem} Configure them with environment variables, or serve a stand-in at host.test."
            )


def _find_targets_of_fixtures() -> list[object]:
    """Walking the heap is slow, so only one seed of each test does it."""
    test = re.sub(r"seed\d+", "", os.environ.get("PYTEST_CURRENT_TEST", ""))
    if test in _SEARCHED_TESTS:
        return []
    _SEARCHED_TESTS.add(test)
    kinds = [getattr(sys.modules[module], name) for module, name in _PATCHERS if module in sys.modules]
    return [
        target for each in gc.get_referrers(*kinds) if type(each) in kinds for target in list_targets(each)
    ]


def _belongs_to(target: Any, name: str) -> bool:
    module = sys.modules[name]
    if isinstance(target, ModuleType):
        return target is module
    if callable(target) and hasattr(target, "__qualname__"):  # a class or function may come from a library
        return bool(target.__module__ == name)
    variables = getattr(module, "__dict__", {}).values()
    return target is not os.environ and any(each is target for each in variables)
