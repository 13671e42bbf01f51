"""The entry point of the pytest plugin, installed as the top-level module ``pytest_kube_actors``.

pytest loads this module for every project in the Python environment. To avoid a name clash, the plugin stays
off in a project that has its own ``kube`` module.
"""

import sys
from importlib.machinery import PathFinder
from pathlib import Path

import pytest


def _find_other_module_named_kube() -> Path | None:
    """Returns the path of an unrelated module named ``kube``, or None. Directories without ``__init__.py``
    are ignored.
    """
    spec = PathFinder.find_spec("kube", [str(Path.cwd()), *sys.path])
    if spec is None or spec.origin is None:
        return None
    origin = Path(spec.origin)
    return None if (origin.parent / "testing" / "plugin.py").exists() else origin


_OTHER = _find_other_module_named_kube()
pytest_plugins = ["kube.testing.plugin", "kube.testing.simulation_marker"] if _OTHER is None else []


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Exempts ``kube`` from assertion rewriting. This hook runs before pytest imports ``pytest_plugins``.

    pytest rewrites every package that provides a plugin, which takes seconds for the modules of a cluster.
    It has no public way to exempt a package. If its attribute changes, only that time is lost.
    """
    if _OTHER is None:
        getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).discard("kube")


def pytest_report_header() -> list[str]:
    return (
        [] if _OTHER is None else [f"kube-actors: its fixtures are off, because {_OTHER} has the name `kube`"]
    )
