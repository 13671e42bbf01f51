"""pytest's side of ``--kube-kubeconfig``: the proxy's process, and a ``KubeServer`` for the existing cluster."""

import json
import subprocess
import sys
from collections.abc import Generator, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, NoReturn

import pytest

from kube.api.helpers.nodes import is_node_ready
from kube.api.types.core_v1 import Node
from kube.base.process.forks import close_in_forks
from kube.cluster.cluster import Cluster
from kube.cluster.config import ClusterConfig
from kube.cluster.manifests import apply_to_new_store
from kube.sdk.controller import Controller, Operator
from kube.sdk.installation import has_webhooks
from kube.testing.blocking import BlockingContext, BlockingProxy
from kube.testing.blocking_client import BlockingClient
from kube.testing.thread import KubeServer

_HARMLESS_SETTINGS: Final = ("assume_success", "detect_mutations", "listen", "print_logs", "seed")
_CHECKED_SETTINGS: Final = ("kubernetes_version", "manifests", "nodes")
_CONFIG_FILES: Final = ("pytest.ini", "pytest.toml", "pyproject.toml", "tox.ini", "setup.cfg")
_FLAG: Final = "--kube-kubeconfig"


def skip(why: str) -> NoReturn:
    __tracebackhide__ = True
    pytest.skip(f"needs a cluster of its own: {why}")


class ExistingServer(KubeServer):
    """Has the client of a ``KubeServer``. Whatever controls the cluster itself skips the test."""

    def __init__(self, client: BlockingClient, kubeconfig: str, url: str) -> None:
        BlockingProxy.__init__(self, SimpleNamespace(client=client._target), client._thread)  # noqa: SLF001  # the same base class
        self.client, self.kubeconfig, self.url = client, kubeconfig, url

    @property
    def kubernetes_version(self) -> str:
        return ".".join(self.client.version()["gitVersion"].removeprefix("v").split(".")[:2])

    def _call(self, method: str, /, *_: Any, **__: Any) -> Any:
        __tracebackhide__ = True
        skip(f"it calls {method}")

    def __getattr__(self, name: str) -> Any:
        __tracebackhide__ = True
        if name[0] != "_" and name in dir(Cluster()):
            skip(f"it uses {name}")
        raise AttributeError(f"'KubeServer' object has no attribute {name!r}")

    def running(self, controller: Controller[Any] | Operator, **options: Any) -> BlockingContext[str]:
        if has_webhooks(controller):
            skip("it runs webhooks in process")
        return super().running(controller, **options)

    def prepare(self, settings: Mapping[str, Any]) -> None:
        """Skips the test if the cluster lacks what its marker asks for, and applies its manifests."""
        version, wanted = settings.get("kubernetes_version"), settings.get("nodes")
        if version and f"{version.removeprefix('v')}.".split(".")[:2] != self.kubernetes_version.split("."):
            skip(f"it asks for Kubernetes {version}, and this is {self.kubernetes_version}")
        if wanted is not None:
            count = sum(map(_takes_pods, self.client.list(Node)))
            if not isinstance(wanted, int):
                skip("its marker describes the nodes")
            if count < wanted or (count and not wanted):
                skip(f"it asks for {wanted} nodes, and {count} are ready for pods")
        if settings.get("manifests") is not None:
            client = self._target.client
            self._thread.call(apply_to_new_store, client, settings["manifests"])
            # Kubernetes serves a new kind only a moment later, and an operator that starts sooner may miss it.
            if problems := self._thread.call(client._kinds.wait_for_pending_crds):  # noqa: SLF001  # not public
                pytest.fail("; ".join(problems), pytrace=False)


def _takes_pods(node: Node) -> bool:
    return is_node_ready(node) and all(each.effect == "PreferNoSchedule" for each in node.spec.taints)


class ExistingCluster:
    """A pytest plugin, which is registered only with the flag. Raises UsageError."""

    def __init__(self, config: pytest.Config, path: str) -> None:
        _check_command_line(config)
        self._path = Path(path).expanduser().absolute()
        self._parts = ExitStack()
        self._unanswered = 0
        self._tests: set[str] = set()
        self._passed = 0
        self._notes: list[str] = []
        self._proxy: dict[str, str] = {}

    def pytest_sessionstart(self) -> None:
        if not self._path.is_file():
            raise pytest.UsageError(f"{_FLAG}: {self._path} is not a file")
        # Neither Ctrl-C nor a signal for pytest's process group may end the cleanup.
        self._process = process = subprocess.Popen(  # noqa: S603  # runs this package
            [sys.executable, "-P", "-m", "kube.existing.process", self._path],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
        )
        self._parts.enter_context(process)
        close_in_forks(process.stdin)
        self._proxy = self._ask("start", pytest.UsageError)

    def pytest_unconfigure(self) -> None:
        with suppress(BrokenPipeError):
            self._parts.close()

    def _ask(self, command: str, error: type[BaseException] = pytest.fail.Exception) -> Any:
        __tracebackhide__ = True
        process, line = self._process, b""
        assert process.stdin is not None
        assert process.stdout is not None
        self._unanswered += 1
        with suppress(OSError):
            process.stdin.write(f"{command}\n".encode())
            process.stdin.flush()
        while self._unanswered:  # a timeout may have interrupted an earlier call
            line = process.stdout.readline()
            self._unanswered -= 1
        answer = json.loads(line or '{"error": "the process that cleans up the cluster has ended"}')
        if "error" in answer:
            raise error(f"{_FLAG}: {answer['error']}")
        return answer

    @contextmanager
    def cleaning_up(self, test: str) -> Iterator[None]:
        """Undoes what happens through the proxy during the block."""
        self._ask("begin")
        self._tests.add(test)
        try:
            yield
        finally:
            answer = self._ask("end")
            self._notes += [f"{test}: {each}" for each in answer["notes"]]
            if answer["failures"]:
                pytest.fail("\n".join(("The cleanup has failed:", *answer["failures"])), pytrace=False)

    @contextmanager
    def connect(self, settings: Mapping[str, Any]) -> Iterator[KubeServer]:
        with BlockingClient.from_kubeconfig(self._proxy["kubeconfig"]) as client:
            server = ExistingServer(client, self._proxy["kubeconfig"], self._proxy["url"])
            server.prepare(settings)
            yield server

    def skip_unless_supported(self, settings: Mapping[str, Any]) -> None:
        given, default = ClusterConfig(**settings), ClusterConfig()
        for name in sorted(settings.keys() - {*_HARMLESS_SETTINGS, *_CHECKED_SETTINGS}):
            if getattr(given, name) != getattr(default, name):
                skip(f"it sets {name}")

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            if {"kube_cluster", "kube_seed"} & set(getattr(item, "fixturenames", ())):
                item.add_marker(
                    pytest.mark.skip(reason="needs a cluster of its own: it runs one on its event loop")
                )

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if report.when == "call" or (report.when == "setup" and report.failed):
            # After a refused request, a pass says nothing about the code under test.
            with suppress(pytest.fail.Exception):  # the cleanup reports that
                reasons = self._ask("refusals")["reasons"]
                if reasons and report.failed and call.excinfo and not _began_with_refusal(call.excinfo.value):
                    self._notes.append(
                        f"{item.nodeid} may have failed because a request was refused: {reasons[0]}"
                    )
                elif reasons:
                    report.outcome = "skipped"
                    line = (item.location[1] or 0) + 1
                    report.longrepr = (
                        str(item.path),
                        line,
                        f"Skipped: needs a cluster of its own: {reasons[0]}",
                    )
            self._passed += report.passed and item.nodeid in self._tests
        return report

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._proxy:
            terminalreporter.line(f"Tests that passed on {self._proxy['server']}: {self._passed}")
        for note in self._notes:
            terminalreporter.line(note, yellow=True)


def _began_with_refusal(error: BaseException) -> bool:
    """Any other failure may be the test's own finding, even if a refusal followed in a ``finally`` block."""
    while error.__context__ is not None and not error.__suppress_context__:
        error = error.__context__
    return isinstance(error, subprocess.CalledProcessError) or (
        f"{_FLAG} refuses" in str(error) and not isinstance(error, AssertionError)
    )


def _check_command_line(config: pytest.Config) -> None:
    arguments = [str(each) for each in config.invocation_params.args]
    if not any(each.partition("=")[0] == _FLAG for each in arguments):
        raise pytest.UsageError(
            f"{_FLAG} counts only on the command line: remove it from addopts or PYTEST_ADDOPTS"
        )
    if config.getoption("numprocesses", None) or config.getoption("tx", None):
        raise pytest.UsageError(
            f"{_FLAG} gives all tests one cluster, so they can't run in parallel: pass -n 0"
        )
    if _FLAG in arguments and config.inipath is None:
        # pytest looks for its configuration before it knows the flag, and so takes the value for a test's path.
        start = config.invocation_params.dir
        for file in (folder / name for folder in (start, *start.parents) for name in _CONFIG_FILES):
            if file.is_file() and (b"pytest]" in (text := file.read_bytes()) or b"[tool.pytest" in text):
                raise pytest.UsageError(f"write {_FLAG}=FILE with an equals sign, or pytest overlooks {file}")
