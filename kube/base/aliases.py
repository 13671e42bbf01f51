"""Keeps the import paths and names that earlier releases documented working, although they have changed.

It also covers the paths in pickles of public classes. The project itself does not use any of them.
"""

import os
import sys
from collections.abc import Callable, Sequence
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import CodeType, MappingProxyType, ModuleType
from typing import Any, Final, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])

MOVED_MODULES: Final = MappingProxyType(
    {
        "kube.actors.cluster": "kube.cluster.cluster",
        "kube.actors.cluster.cluster": "kube.cluster.cluster",
        "kube.actors.cluster.config": "kube.cluster.config",
        "kube.actors.cluster_config": "kube.cluster.config",
        "kube.actors.function_controller": "kube.sdk.controller",
        "kube.actors.kubelet": "kube.actors.node.kubelet",
        "kube.actors.node": "kube.actors.node.machine",
        "kube.actors.scheduler": "kube.actors.scheduler.actor",
        "kube.actors.snapshots.contents": "kube.snapshots.contents",
        "kube.actors.snapshots.snapshot": "kube.snapshots.snapshot",
        "kube.apimachinery.configuration": "kube.apimachinery.config_files",
        "kube.base.checkpoints": "kube.base.concurrency.checkpoints",
        "kube.base.child_process": "kube.base.process.child",
        "kube.base.cost": "kube.base.concurrency.cost",
        "kube.base.descriptors": "kube.base.process.descriptors",
        "kube.base.offload": "kube.base.concurrency.offload",
        "kube.base.process_metrics": "kube.base.process.metrics",
        "kube.base.processes": "kube.base.process.pids",
        "kube.base.tasks": "kube.base.concurrency.tasks",
        "kube.base.timers": "kube.base.concurrency.timers",
        "kube.client.client": "kube.sdk.client",
        "kube.client.consistency": "kube.client.cache.consistency",
        "kube.client.informer": "kube.client.cache.informer",
        "kube.client.kubeconfig": "kube.client.kubeconfig.kubeconfig",
        "kube.client.leaderelection": "kube.client.leaderelection.elector",
        "kube.client.lease_candidate": "kube.client.leaderelection.candidate",
        "kube.controllers.framework": "kube.controllers.framework.interface",
        "kube.cri.distributions": "kube.cri.simulated.distributions",
        "kube.cri.programs.program": "kube.sdk.programs.program",
        "kube.cri.scripts": "kube.cri.simulated.scripts",
        "kube.kubelet.node": "kube.kubelet.node.state",
        "kube.kubelet.node_failures": "kube.kubelet.simulated.node_failures",
        "kube.kubelet.node_groups": "kube.kubelet.simulated.node_groups",
        "kube.kubelet.pod_rules": "kube.kubelet.simulated.pod_rules",
        "kube.kubelet.prober": "kube.kubelet.containers.prober",
        "kube.kubelet.simulation": "kube.kubelet.simulated.cluster_script",
        "kube.sdk.objects": "kube.sdk.client",
        "kube.sdk.resolution": "kube.sdk.client",
        "kube.simulation.seeds": "tests.simulation.seeds",
        "kube.store.etcd3.config": "kube.etcd.client.config",
        "kube.testing.seeds": "tests.simulation.seeds",
        "kube.why.client": "kube.sdk.client",
    }
)
"""Maps each old module name to its current name."""

MOVED_PACKAGES: Final = MappingProxyType(
    {"kube.simulation.scenario": "kube.scenarios", "kube.simulation.questions": "kube.scenarios.questions"}
)
"""Packages that moved with all their modules."""

_ALIASED_NAMES: Final = frozenset((*MOVED_MODULES, *(each.rpartition(".")[0] for each in MOVED_MODULES)))

RENAMED_CLASSES: Final = (
    ("kube.kubelet.simulation", "Simulation", "ClusterScript"),
    ("kube.sdk.objects", "ObjectClient", "Client"),
    ("kube.sdk.resolution", "ResolvingClient", "Client"),
)
"""Classes that were also renamed, as (old module, old name, current name)."""


def _resolve_moved_module(earlier: str) -> str:
    """Returns a moved module's current name. Raises ModuleNotFoundError if it moved to ``tests``, which is
    not installed.
    """
    present = MOVED_MODULES[earlier]
    source = os.path.join(os.path.dirname(__file__), "..", "..", *present.split(".")) + ".py"  # noqa: PTH118, PTH120  # pathlib would slow down `import kube`
    if present.startswith("tests.") and not os.path.exists(source):  # noqa: PTH110  # avoids importing pathlib
        raise ModuleNotFoundError(
            f"{earlier} tests kube-actors itself and is no longer installed with it. "
            f"Run `make sim` or `python -m {present}` in a checkout of its repository.",
            name=earlier,
        )
    return present


def _resolve_moved_package(name: str) -> str | None:
    for earlier, present in MOVED_PACKAGES.items():
        if f"{name}.".startswith(f"{earlier}."):
            return present + name.removeprefix(earlier)
    return None


class AliasFinder:
    """Imports moved modules by their old names. It is first in ``sys.meta_path``, because git leaves the
    ``__pycache__`` of a moved package behind, and Python would import that directory as an empty package.
    """

    @classmethod
    def find_spec(cls, name: str, path: Sequence[str] | None, _target: object = None, /) -> ModuleSpec | None:
        if name not in _ALIASED_NAMES and not _resolve_moved_package(name):
            return None
        if name in _ALIASED_NAMES and (found := PathFinder.find_spec(name, path)) and found.origin:
            return None
        is_package = any(earlier.startswith(f"{name}.") for earlier in MOVED_MODULES)
        return ModuleSpec(name, cls, is_package=is_package)  # type: ignore[arg-type]  # a duck-typed loader

    @staticmethod
    def create_module(_spec: ModuleSpec) -> None:
        return None

    @staticmethod
    def exec_module(module: ModuleType) -> None:
        if moved := _resolve_moved_package(module.__name__):
            sys.modules[module.__name__] = import_module(moved)
        elif module.__name__ in MOVED_MODULES and hasattr(module, "__path__"):
            vars(module)["__getattr__"] = build_moved_module_getattr(module.__name__)
        elif module.__name__ in MOVED_MODULES:
            present = sys.modules[module.__name__] = import_module(_resolve_moved_module(module.__name__))
            for earlier_module, earlier, name in RENAMED_CLASSES:
                if earlier_module == module.__name__:
                    setattr(present, earlier, getattr(present, name))

    @staticmethod
    def get_code(name: str) -> CodeType:
        """Returns the code that ``python -m`` runs for a moved module."""
        return compile(
            f"import runpy; runpy.run_module({_resolve_moved_module(name)!r}, run_name='__main__', alter_sys=True)",
            name,
            "exec",
        )


def build_moved_module_getattr(package: str) -> Callable[[str], Any]:
    """Returns a ``__getattr__`` that keeps old imports working for a package that used to be a module.

    For example, ``kube.kubelet.node.X`` resolves to ``kube.kubelet.node.state.X``.
    """

    def get_attribute(name: str) -> Any:
        if name.startswith("__") or PathFinder.find_spec(name, sys.modules[package].__path__) is not None:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return getattr(import_module(MOVED_MODULES[package]), name)

    return get_attribute


def build_renamed_getattr(module: str, **present: object) -> Callable[[str], Any]:
    """Returns a module's ``__getattr__`` that resolves each keyword, an earlier name, to its value."""

    def get_attribute(name: str) -> Any:
        if name not in present:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return present[name]

    return get_attribute


def accept_chance_as_rng(function: F) -> F:
    """Lets a function take its ``rng`` argument under the earlier name ``chance`` too."""

    @wraps(function)
    def wrapper(*arguments: Any, **keywords: Any) -> Any:
        earlier = {"rng": keywords.pop("chance")} if "chance" in keywords else {}
        return function(*arguments, **keywords, **earlier)

    return cast("F", wrapper)
