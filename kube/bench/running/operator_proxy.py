"""The proxy through which an operator reaches the cluster of a kubeconfig. It is the one that guards pytest's tests."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from kube.base.process.usage import read_cpu_seconds
from kube.bench.errors import BenchmarkError
from kube.bench.http.target import RUN_LABEL, RunTarget
from kube.bench.processes import read_run_queue_seconds
from kube.bench.running.request_counts import AuditedRequest
from kube.client.kubeconfig.kubeconfig import Kubeconfig, load
lazy from kube.existing.handle import GuardError, GuardProcess
lazy from kube.existing.request_file import ServedRequest


class ProxyUsage(NamedTuple):
    """Totals in seconds. The first two need Linux."""

    running: float
    queued: float
    delay: float
    """For how long the proxy has held writes back, mostly to read their objects first."""


class OperatorProxy:
    def __init__(self, guard: GuardProcess) -> None:
        self._guard = guard
        self._reader = guard.open_reader()

    def build_kubeconfig(self, namespace: str) -> Kubeconfig:
        """The operator gets none of the user's credentials."""
        config = load(Path(self._guard.addresses.kubeconfig))
        name = config.current_context
        return Kubeconfig(
            config.clusters, config.users, {name: {**config.contexts[name], "namespace": namespace}}, name
        )

    def read_new_requests(self) -> list[AuditedRequest]:
        requests = []
        for entry in self._reader.read_new_entries():
            if isinstance(entry, ServedRequest):
                each = entry.request
                api_version = f"{each.group}/{entry.version}".lstrip("/")
                requests.append(
                    AuditedRequest(
                        each.verb, each.resource, each.namespace, each.name, each.status, api_version
                    )
                )
        return requests

    def measure_usage(self) -> ProxyUsage:
        pid = self._guard.addresses.pid
        return ProxyUsage(read_cpu_seconds(pid), read_run_queue_seconds(pid), self._guard.read_delay())


@contextmanager
def open_proxy(
    kubeconfig: Path, context: str, target: RunTarget, notes: list[str], invalidate: Callable[[str], None]
) -> Iterator[OperatorProxy]:
    """On exit, deletes what the operator has created, and undoes its changes to others. Raises BenchmarkError.

    It adds to ``notes``, and calls ``invalidate`` if the proxy has refused a write.
    """
    try:
        with GuardProcess(kubeconfig, context) as guard:
            guard.begin({RUN_LABEL: target.run_id})
            try:
                yield OperatorProxy(guard)
            except BenchmarkError as error:
                if refusal := _describe_refusal(guard):
                    raise BenchmarkError(f"{error}\nBefore that, {refusal}") from None
                raise
            if refusal := _describe_refusal(guard):
                invalidate(refusal)
            failures, remarks = guard.end(notes_strangers=False)
            notes += [f"{each}." for each in remarks]
            if failures:
                raise BenchmarkError("\n".join(("the cleanup after the operator has failed:", *failures)))
    except GuardError as error:
        raise BenchmarkError(f"the operator's proxy: {error}") from None


def _describe_refusal(guard: GuardProcess) -> str:
    if reasons := guard.take_refusals():
        return f"the proxy refused a write of the operator that could not be undone: {reasons[0]}"
    return ""
