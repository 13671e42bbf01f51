"""Measure your own operator: how fast it makes objects ready, and what that costs.

Example: kube bench operator --setup config/crd --object sample.yaml --count 10000 --until Ready -- ./manager
To compare it with an earlier version, add: --baseline ./old/manager
"""

import asyncio
import secrets
import time
from argparse import Namespace
from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import msgspec

from benchmarks.harness import BenchmarkError, Parser, Report, amount, count
from benchmarks.loops import run_as_kube_up
from kube import ApiError, Cluster, Informer
from kube.api.readiness import parse_goal
from kube.apimachinery.serializer import encode
from kube.apiserver.request_log import LoggedRequest
from kube.bench.processes import HAS_PROC, directory, megabytes, processor_seconds
from kube.bench.reporting.results import percentile
from kube.client.kubeconfig.kubeconfig import build_kubeconfig
from kube.shake.programs import SubprocessProgram
from kube.shake.settings import ShakeSetupError
from kube.shake.tap import OPERATOR

try:
    from kube.base.process.pids import descendants
    from kube.sdk import sources
except ImportError:  # the modules' locations before release 0.5.0, for --against
    from kube.base.processes import descendants
    from kube.client.objects import sources

DESCRIPTION = (
    "Each run has a new cluster with simulated nodes, and starts the command with an administrator's $KUBECONFIG. "
    "Timing starts when the operator has listed or watched the object's kind, and stops when every copy is ready. "
    "Requests and CPU time are counted until the writes stop. Memory is the sum of the peaks of the operator's "
    "processes."
)
POLL_SECONDS = 0.05
SETTLE_SECONDS = 10
SATURATED = 0.85
"""Above this fraction of a core, the cluster limits the rate rather than the operator."""


def add_options(parser: Parser) -> None:
    parser.usage = "%(prog)s --object FILE [OPTIONS] -- COMMAND..."
    parser.add_argument("--object", type=Path, metavar="FILE", help="a manifest with the object to copy")
    parser.add_argument(
        "--setup",
        type=Path,
        action="append",
        default=[],
        metavar="PATH",
        help="a file or directory to apply first, such as the CRDs; can be repeated",
    )
    parser.option("--count", 1000, "the number of copies")
    parser.option(
        "--until",
        "Ready",
        "a condition, a phase, a field as in status.state=done, or a value of kubectl wait --for",
        type=str,
        metavar="WHAT",
    )
    parser.option("--rate", None, "copies to create per second; by default as many as possible", type=amount)
    parser.option("--nodes", 3, "simulated nodes, with room for 110 pods each", type=count)
    parser.option("--timeout", 60, "seconds without progress after which the run fails", type=amount)
    parser.runs(3)
    parser.add_argument("command", nargs="*", metavar="COMMAND", help="the operator, after --")


def run(report: Report, options: Namespace) -> None:
    if options.object is None or not options.command:
        raise BenchmarkError(
            f"give --object, and the operator's command after --. {(__doc__ or '').splitlines()[2]}"
        )
    if not HAS_PROC:
        report.note("The operator's memory and processor time are measured only on Linux.")
    try:
        objects = [item.tree for item in sources.read_objects(options.object)]
        if len(objects) != 1:
            raise BenchmarkError(f"{options.object} has {len(objects)} objects: put all but one into --setup")
        for _ in report.runs(options.runs):
            with directory() as folder:
                run_as_kube_up(measure(report, options, objects[0], folder))
    except (ApiError, LookupError, OSError, ValueError, ShakeSetupError) as error:
        raise BenchmarkError(str(error)) from None


def manifests_in(path: Path, report: Report) -> Path:
    """Kubebuilder's config/crd is a kustomization, whose CRDs are in the subdirectory `bases`."""
    if not (path / "kustomization.yaml").exists():
        return path
    if not (path / "bases").is_dir():
        raise BenchmarkError(
            f"{path} is a kustomization: give --setup a file with the output of kubectl kustomize"
        )
    report.note(f"Of the kustomization {path}, only the folder bases was applied.")
    return path / "bases"


def readiness(until: str) -> Callable[[Any], bool]:
    try:
        return parse_goal(until).is_met
    except ValueError as error:
        raise BenchmarkError(f"--until: {error}") from None


def as_tree(obj: Any) -> Any:
    return msgspec.json.decode(encode(obj))


class Observer:
    """Counts the operator's requests, and records when each copy first becomes ready."""

    def __init__(self, operator: SubprocessProgram, options: Namespace) -> None:
        self._operator = operator
        self._timeout: float = options.timeout
        self._is_ready = readiness(options.until)
        self.requests: Counter[tuple[str, str]] = Counter()
        self.failed = 0
        self.waiting: dict[str, float] = {}
        self.latencies: list[float] = []
        self.last_ready = 0.0

    def count_request(self, request: LoggedRequest) -> None:
        if request.user == OPERATOR.username and request.resource:
            self.requests[request.verb, request.resource] += 1
            self.failed += request.status >= 400

    def object_changed(self, _old: Any, new: Any) -> None:
        if new is not None and new.metadata.name in self.waiting and self._is_ready(new):
            self.last_ready = time.perf_counter()
            self.latencies.append(self.last_ready - self.waiting.pop(new.metadata.name))

    def check_operator(self) -> None:
        if (ending := self._operator.exit_reason()) is not None:
            raise self._failure(f"the operator has ended with {ending or 'exit status 0'}")

    async def wait_until(self, is_done: Callable[[], object], complaint: Callable[[], str]) -> None:
        ready, since = len(self.latencies), time.monotonic()
        while not is_done():
            self.check_operator()
            if len(self.latencies) > ready:
                ready, since = len(self.latencies), time.monotonic()
            elif time.monotonic() - since > self._timeout:
                raise self._failure(f"no progress for {self._timeout:g} s: {complaint()}")
            await asyncio.sleep(POLL_SECONDS)

    def _failure(self, why: str) -> BenchmarkError:
        output = "\n".join(self._operator.read_output_tail().splitlines()[-20:])
        return BenchmarkError(f"{why}\nThe end of its output:\n{output}" if output else why)


async def measure(report: Report, options: Namespace, sample: Mapping[str, Any], folder: Path) -> None:
    token = secrets.token_hex()
    async with Cluster(nodes=options.nodes, listen=("127.0.0.1", 0), tokens={token: OPERATOR}) as cluster:
        for path in options.setup:
            await cluster.client.apply(manifests_in(path, report))
        try:
            (checked,) = await cluster.client.apply(copy_of(sample, 0), dry_run=True)
        except (ApiError, LookupError) as error:
            raise BenchmarkError(
                f"{options.object} was refused: {error}. Its CRD and its namespace belong in --setup"
            ) from None
        if readiness(options.until)(checked):
            raise BenchmarkError(f"{options.until} holds before the operator has run: choose another --until")
        ca = cluster.kubeconfig().connection().ca
        config = build_kubeconfig("bench", cluster.url, ca=ca, token=token, user=OPERATOR.username)
        operator = SubprocessProgram(options.command, folder, config)
        observer = Observer(operator, options)
        cluster.loopback.interceptor.listeners.append(observer.count_request)
        await operator.start()
        try:
            await load(report, options, sample, checked, cluster, operator=operator, observer=observer)
            report.orphan_seconds += processor_seconds(list_processes(operator)[1:])
        finally:
            await operator.stop()


def copy_of(sample: Mapping[str, Any], number: int) -> dict[str, Any]:
    given = sample.get("metadata") or {}
    kept = {key: given[key] for key in ("namespace", "labels", "annotations", "finalizers") if key in given}
    metadata = {"name": f"{given.get('name', 'copy')}-{number}", **kept}
    return {key: value for key, value in sample.items() if key != "status"} | {"metadata": metadata}


async def load(
    report: Report,
    options: Namespace,
    sample: Mapping[str, Any],
    checked: Any,
    cluster: Cluster,
    *,
    operator: SubprocessProgram,
    observer: Observer,
) -> None:
    """``checked`` is the sample as the server would store it."""
    resource = cluster.loopback.resources().by_api_version(checked.api_version, checked.kind)
    assert resource is not None
    await observer.wait_until(
        lambda: any(observer.requests[verb, resource.plural] for verb in ("list", "watch")),
        lambda: f"the operator has not asked for {resource.plural}; it must use the cluster of $KUBECONFIG",
    )
    informer: Informer[Any] = Informer(
        cluster.client, resource.gvr, namespace=checked.metadata.namespace or None
    )

    def describe_waiting() -> str:
        name = next(iter(observer.waiting))
        status = (as_tree(informer.lister.get(checked.metadata.namespace, name)) or {}).get("status")
        return (
            f"{len(observer.latencies):,} of {options.count:,} copies are {options.until}; "
            f"the status of {name} is {msgspec.json.encode(status).decode()}"
        )

    async with informer:
        await informer.wait_synced()
        informer.listen(observer.object_changed)
        observer.requests.clear()
        observer.failed = 0
        used, own, began = (
            processor_seconds(list_processes(operator)),
            time.process_time(),
            time.perf_counter(),
        )
        for number in range(options.count):
            await asyncio.sleep(began + number / options.rate - time.perf_counter() if options.rate else 0)
            observer.check_operator()
            obj = copy_of(sample, number)
            observer.waiting[obj["metadata"]["name"]] = time.perf_counter()
            await cluster.client.create(obj)
        await observer.wait_until(lambda: not observer.waiting, describe_waiting)
    share = (time.process_time() - own) / (time.perf_counter() - began)
    try:
        await cluster.settled(timeout=SETTLE_SECONDS)
    except TimeoutError as error:
        report.note(f"The writes went on for {SETTLE_SECONDS} s after all copies were ready: {error}")
    observer.check_operator()
    if share > SATURATED:
        report.note("The cluster used a whole core, so the operator may be faster than these figures.")
    used = processor_seconds(list_processes(operator)) - used
    report.row("objects ready", "1/s", better="more").samples.append(
        options.count / (observer.last_ready - began)
    )
    for rank in (50, 90, 99, 100):
        name = f"time until ready, {'max' if rank == 100 else f'p{rank}'}"
        row = report.row(name, "ms", chart="Time until ready", is_detail=rank == 100)
        row.samples.append(percentile(observer.latencies, rank) * 1e3)
    if HAS_PROC:
        report.row("operator: peak memory", "MB").samples.append(
            sum(megabytes(pid, "VmHWM") for pid in list_processes(operator))
        )
        report.row("operator: processor time for each object", "ms", chart="Processor time").samples.append(
            used / options.count * 1e3
        )
    report.row("cluster: load", "% of a core", is_detail=True).samples.append(100 * share)
    add_requests(report, observer, options.count)


def add_requests(report: Report, observer: Observer, objects: int) -> None:
    """A request that occurs in only some runs counts as 0 in the other runs."""
    counts = {"all": observer.requests.total(), "failed": observer.failed}
    counts |= {" ".join(key): number for key, number in observer.requests.most_common()}
    rows = [
        report.row(f"requests: {name}", "per object", chart="Requests", is_detail=name != "all")
        for name in counts
    ]
    runs = len(rows[0].samples)
    for row in report.result.rows:
        if row.chart == "Requests":
            row.samples += [0.0] * (runs - len(row.samples))
            row.samples.append(counts.get(row.name.removeprefix("requests: "), 0) / objects)


def list_processes(operator: SubprocessProgram) -> list[int]:
    """Returns the PIDs of the operator and its descendants, or an empty list if they can't be measured."""
    if not HAS_PROC or operator.exit_reason() is not None:
        return []
    return [operator.pid, *descendants(operator.pid)]
