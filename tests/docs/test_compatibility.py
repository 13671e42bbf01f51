"""The counts of docs/reference/compatibility.md are those of the code."""

import re

from kube.controllers.initializers import ControllerSettings, controller_factories
from kube.controllers.names import LONG_NAMES
from kube.scheduler.framework.profile import DEFAULT_PLUGINS
from tests.e2e.harness import REPOSITORY

PAGE = (REPOSITORY / "docs/reference/compatibility.md").read_text(encoding="utf-8")
OWN_CONTROLLERS = {"kwok", "kubelet-serving-approver", "local-path-provisioner", "podgroup-claims"}


def counts(row):
    return tuple(map(int, re.search(rf"^\| {row}[^|]*\| (\d+) \| (\d+) \|", PAGE, re.MULTILINE).groups()))


def test_each_controller_of_kubernetes_is_counted_or_named_as_missing():
    names = controller_factories(ControllerSettings(root_ca="")).keys() - OWN_CONTROLLERS
    present = {LONG_NAMES.get(name, f"{name}-controller") for name in names}
    missing = set(re.findall(r"^- `([a-z-]+-controller)`$", PAGE, re.MULTILINE))
    assert not present & missing
    assert counts("controllers") == (len(present | missing), len(present))


def test_the_default_plugins_are_counted():
    assert counts("default plugins")[1] == len(DEFAULT_PLUGINS.keys() - {"GangScheduling"})
