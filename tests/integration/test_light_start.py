"""The start of a cluster imports only what every cluster needs. Parts for special objects or clients come with them."""

import subprocess
import sys
from pkgutil import iter_modules

import pytest

import kube

PROGRAM = """
import asyncio, sys
from kube import Cluster

async def main():
    async with Cluster(nodes=1, listen=("127.0.0.1", 0)):
        print(*sys.modules)

asyncio.run(main())
"""

PARTS = (
    *("aiohttp", "google.protobuf", "grpc", "structlog", "yaml"),
    *(
        "kube.api.apiextensions.served_resources",
        "kube.api.openapi.documents",
        "kube.cel",
        "kube.etcd.server",
    ),
    *(
        "kube.apiserver.admission.policies",
        "kube.apiserver.admission.webhooks",
        "kube.apiserver.apiextensions.serving",
    ),
    *(
        "kube.apiserver.aggregator.documents",
        "kube.apiserver.aggregator.extension_server",
        "kube.base.wire.spdy",
        "kube.apiserver.webhook.client",
    ),
    *(
        "kube.cluster.membership.peers",
        "kube.cluster.nodes.control_plane",
        "kube.cluster.nodes.join",
        "kube.controllers.cronjob",
        "kube.controllers.statefulset",
        "kube.cri.programs.preflight",
        "kube.cri.programs.runner",
        "kube.dashboard",
        "kube.scenarios",
        "kube.simulation",
        "kube.tracing.tracer",
        "kube.why.answer",
        "kube.why.findings",
        "kube.why.report",
    ),
)
"""Packages and modules that a cluster without such objects and clients does not need."""


def test_a_start_imports_no_part_that_few_clusters_need() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True)
    modules = done.stdout.split()
    assert [name for name in modules if f"{name}.".startswith(tuple(f"{part}." for part in PARTS))] == []


LOGGING = """
import sys
from kube.base import logging

logging.configure()
print(*sys.modules)
import rich.console
"""


def test_the_log_of_kube_up_does_not_import_rich() -> None:
    """structlog would do it. Other parts can still import rich."""
    done = subprocess.run([sys.executable, "-c", LOGGING], capture_output=True, text=True, check=True)
    modules = done.stdout.split()
    assert "structlog" in modules
    assert [name for name in modules if name.partition(".")[0] in ("attr", "pygments", "rich")] == []


RESOLVING = """
import sys, types
from kube.base.on_demand import import_packages

sys.modules["kube.cri.programs.hook.startup"] = None  # it is a script for pods
import_packages(tuple(sys.argv[1:]))
for name, module in list(sys.modules.items()):
    if name.startswith("kube") and module is not None:
        for attribute, value in list(vars(module).items()):
            if isinstance(value, types.LazyImportType):
                getattr(module, attribute)
"""


@pytest.mark.long
def test_every_lazy_import_can_be_resolved() -> None:
    """Tools such as freezegun read every attribute of every module. A name that only stubs have would stop them."""
    packages = [f"kube.{each.name}" for each in iter_modules(kube.__path__) if each.ispkg]
    subprocess.run([sys.executable, "-c", RESOLVING, *packages], check=True)
