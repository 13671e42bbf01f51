"""Imports what a cluster loads on demand, before the cluster starts in a thread of its own.

The host's code runs beside that thread, and `import_packages` says why the thread must import nothing.
"""

import random
import types
from typing import Final

from kube.base.on_demand import import_packages

_PACKAGES: Final = (
    *("aiohttp", "psutil", "re2", "structlog", "urllib.request"),
    *("kube.actors", "kube.api", "kube.apimachinery", "kube.apiserver", "kube.client", "kube.cluster"),
    *("kube.controllers", "kube.cri.simulated", "kube.dashboard", "kube.kubelet", "kube.scheduler"),
    *("kube.sdk", "kube.snapshots", "kube.why"),
)


def import_cluster_modules() -> None:
    state = random.getstate()  # rich draws a number when it is imported, which would change a seeded test
    import_packages(_PACKAGES)
    random.setstate(state)


def list_loaded_names(variables: dict[str, object]) -> list[str]:
    """Implements a plugin's ``__dir__``. pytest reads each name that it lists, which would resolve the lazy imports."""
    return [name for name, value in variables.items() if not isinstance(value, types.LazyImportType)]
