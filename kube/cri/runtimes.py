"""Lists the available node runtimes and selects the best one that works on this host."""

import sys
from collections.abc import Awaitable, Callable, Iterable
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from kube.base.extras import build_pip_install_command
from kube.base.unpatched import asyncio
from kube.cri.host import cgroups, programs
from kube.cri.host.diagnosis import diagnose_failure, require_capabilities
from kube.cri.host.finding import HostCheckResult, UnsupportedHostError, is_root, suggest_running_as_root
from kube.cri.host.user_namespace import check_mapped_ids, check_subordinate_ids
from kube.cri.interface import RuntimeServiceError, RuntimeUnavailableError
from kube.cri.node_runtime import NodeRuntime, NodeRuntimeOptions
from kube.cri.programs.isolation import WITHOUT_ISOLATION, needs_container
from kube.cri.programs.references import RUNTIME as PROCESS
from kube.cri.programs.rules import ImageRule

SIMULATED: Final = "simulated"
AUTO: Final = "auto"
_MODULES: Final = frozendict(
    {
        "oci": "kube.cri.oci.node",
        "containerd": "kube.cri.containerd.node",
        "process": "kube.cri.process.node",
    }
)
"""Maps each non-simulated container runtime to its module, in order of preference. The modules' interface is
described in ``kube.cri.node_runtime``.
"""
NAMES: Final = (SIMULATED, *_MODULES, AUTO)
_IS_LINUX: Final = sys.platform == "linux"
_TEST_CONTAINER_TIMEOUT_SECONDS: Final = 120.0
_NO_ROOT: Final = "auto uses real containers only for root, because rootless containers have no limits"


class RuntimeChoice(NamedTuple):
    """A selected runtime. ``reason`` explains an automatic choice, and is empty if the user named the
    runtime.
    """

    name: str
    reason: str = ""


class RuntimeCheckResult(NamedTuple):
    """The result of testing a container runtime on this host. On success, ``finding`` lists the programs that
    the runtime uses, and may include advice.
    """

    works: bool
    finding: HostCheckResult


def create_node_runtime(name: str, options: NodeRuntimeOptions) -> NodeRuntime:
    return import_module(_MODULES[name]).make(options)  # type: ignore[no-any-return]  # imported dynamically


async def choose_runtime(name: str, folder: Path | None = None) -> RuntimeChoice:
    """Returns the named container runtime after testing that it works, or the best working one for ``auto``.
    ``folder`` is where the nodes will keep their files. Raises RuntimeUnavailableError.
    """
    if name == AUTO:
        return await choose_best_runtime(lambda each: check_runtime(each, folder))
    works, finding = await check_runtime(name, folder)
    if not works:
        raise RuntimeUnavailableError(f"the runtime {name} does not work here: {finding}")
    return RuntimeChoice(name)


async def choose_runtime_for_rules(rules: Iterable[ImageRule], folder: Path | None = None) -> RuntimeChoice:
    """Returns ``process`` after testing that it works. Raises RuntimeUnavailableError."""
    images = ", ".join(dict.fromkeys(rule.image for rule in rules if needs_container(rule)))
    works, finding = await check_runtime(PROCESS, folder)
    if not works:
        finding = finding._replace(command=finding.command.removesuffix(" --runtime oci"))
        raise RuntimeUnavailableError(
            f"the programs of {images} need containers, which don't work here: {finding}\n"
            f"Alternatively, {WITHOUT_ISOLATION}."
        )
    return RuntimeChoice(PROCESS, f"to isolate the programs of {images}")


async def choose_best_runtime(verdict_on: Callable[[str], Awaitable[RuntimeCheckResult]]) -> RuntimeChoice:
    if _IS_LINUX and not is_root():
        return RuntimeChoice(SIMULATED, _NO_ROOT)
    reasons: list[str] = []
    for name in ("oci", "containerd"):
        works, finding = await verdict_on(name)
        if works:
            return RuntimeChoice(name, "; ".join((*reasons, "the best that works on this host")))
        reasons.append(f"{name} does not work: {finding.text}")
    return RuntimeChoice(SIMULATED, "; ".join((*reasons, "kube doctor shows how to fix this")))


async def check_runtime(name: str, folder: Path | None = None) -> RuntimeCheckResult:
    """Tests a runtime by running a container, then cleans up. ``folder`` is where the nodes will keep their
    files, by default a temporary directory.
    """
    if name == SIMULATED:
        return RuntimeCheckResult(True, HostCheckResult("it runs no containers, and needs nothing"))
    try:
        found = await _run_test_container(name, folder)
    except UnsupportedHostError as error:
        return RuntimeCheckResult(False, error.finding)
    except OSError as error:
        return RuntimeCheckResult(False, HostCheckResult(str(error)))
    found += (
        f", cgroup v{2 if cgroups.is_cgroup_v2() else 1}{'' if is_root() else ', no limits without root'}"
    )
    if programs.find_missing_programs("nft"):
        found += "; without nft, pods have no outbound connections, no host ports and no NetworkPolicies"
        return RuntimeCheckResult(True, programs.suggest_package_install(found, "nft"))
    return RuntimeCheckResult(True, HostCheckResult(found))


async def _run_test_container(name: str, parent: Path | None) -> str:
    """Runs a test container and returns a description of the runtime. Raises UnsupportedHostError or OSError."""
    if not _IS_LINUX:
        raise UnsupportedHostError(
            HostCheckResult("real containers need Linux", "Run kube in a virtual machine with Linux")
        )
    if is_root():
        require_capabilities()
        cgroups.require_cgroup_controllers()
        if name != PROCESS and (finding := check_mapped_ids()):
            raise UnsupportedHostError(finding)
    elif name == "containerd":
        raise UnsupportedHostError(suggest_running_as_root("containerd needs root", name))
    elif name == "oci" and (finding := check_subordinate_ids()):  # the files of images have many owners
        raise UnsupportedHostError(finding)
    try:
        module = import_module(_MODULES[name])
    except ImportError as error:
        if error.name != "grpc":
            raise
        raise UnsupportedHostError(
            HostCheckResult("Python lacks grpcio", "Install it", build_pip_install_command("grpcio"))
        ) from None
    if parent is not None:
        await asyncio.to_thread(parent.mkdir, parents=True, exist_ok=True)
    with (
        TemporaryDirectory(prefix="kube-trial-", dir=parent) as folder,
        cgroups.restore_cgroup_controllers_on_exit(),
    ):
        try:
            async with asyncio.timeout(_TEST_CONTAINER_TIMEOUT_SECONDS):
                return str(await module.run_test_container(Path(folder)))
        except UnsupportedHostError:
            raise
        except TimeoutError:
            raise UnsupportedHostError(
                HostCheckResult(f"no container has run within {_TEST_CONTAINER_TIMEOUT_SECONDS:.0f} s")
            ) from None
        except RuntimeServiceError as error:
            raise UnsupportedHostError(diagnose_failure(str(error), Path(folder).parent)) from None
