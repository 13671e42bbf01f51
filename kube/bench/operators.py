"""`kube bench operator`: one create step of `kube bench run`, with the costs of the operator that serves it."""

import asyncio
import re
import secrets
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kube.apimachinery.config_files import ConfigFileError
from kube.base.process.pids import descendants
from kube.bench import rows
from kube.bench.errors import BenchmarkError
from kube.bench.http.load import BUSY
from kube.bench.http.target import build_target, record_server
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import COPY, get_map
from kube.bench.processes import HAS_PROC, directory, processor_seconds
from kube.bench.reporting.report import Report
from kube.bench.run import describe_plan, run_steps
from kube.bench.running.cleanup import Cleanup
from kube.bench.running.discovery import Discovery
from kube.bench.running.operator_process import (
    OperatorProcess,
    measure_peak_memory,
    measure_processor_time,
    start_operator,
)
from kube.bench.running.preparation import Preparation
from kube.bench.running.request_counts import RequestCounter
from kube.bench.servers import Programs, kube_up, list_success_flags, permit_user, programs, wait_for_nodes
from kube.client.kubeconfig.kubeconfig import build_kubeconfig, load
from kube.sdk.client import Client
from kube.sdk.lenient_apply import LenientApplyClient
from kube.sdk.manifest_reader import read_manifests

USER = "bench:operator"
_MEMORY = "operator: peak memory"
_PROCESSOR_TIME = "operator: processor time for each object"
_TITLES = {"throughput": "objects ready"} | {
    f"{rows.COPY_READY} {each}": f"time until ready, {each}" for each in rows.ALL_COLUMNS
}
"""The names that this command has for rows of `kube bench run`."""
UNITS = dict.fromkeys([*_TITLES.values(), _PROCESSOR_TIME], "ms") | {
    "objects ready": "1/s",
    _MEMORY: "MiB",
    "requests: all": "per object",
    "requests: failed": "per object",
}
"""The rows that can have a threshold, besides those that match ``REQUEST_ROW``."""
REQUEST_ROW = re.compile(r"requests: \w+ [\w/-]+")


@dataclass(frozen=True)
class OperatorOptions:
    object: Path
    setup: Sequence[Path]
    command: Sequence[str]
    count: int
    until: str
    rate: float | None
    nodes: int
    timeout: float
    quiet: float
    runs: int


def run_operator(report: Report, options: OperatorOptions) -> None:
    """Raises BenchmarkError, and ApiError, ConfigFileError, LookupError, OSError or ValueError for the user's files."""
    plan = _build_plan(options)
    describe_plan(report, plan)
    report.result.benchmark = "operator"
    report.result.facts["Requests"] = (
        f"counted until the operator wrote nothing for {options.quiet:g} s (--quiet)"
    )
    if not HAS_PROC:
        report.note("The operator's memory and processor time are measured only on Linux.")
    setup = [_find_manifests(path, report) for path in options.setup]
    for number in report.runs(options.runs):
        with programs() as cluster, directory() as folder:
            token = secrets.token_hex(16)
            cluster.tokens.write_text(f"{cluster.tokens.read_text()}{token},{USER},3,system:masters\n")
            requests = RequestCounter(folder, USER)
            kube_up(cluster, f"--nodes={options.nodes}", *list_success_flags(), *requests.flags)
            prepared = _prepare(cluster, plan, setup, options)
            record_server(report, cluster.user, f"kube up --nodes={options.nodes}")
            ca = load(cluster.folder / "written").connection().ca
            config = build_kubeconfig("bench", cluster.admin.url, ca=ca, token=token, user=USER)
            with start_operator(options.command, folder, config) as operator:
                server = cluster.started[0].pid
                _measure(
                    report, prepared, operator, requests, options, server=server, title=f"run {number + 1}"
                )
    for row in report.result.rows:
        row.is_detail |= row.name.startswith(("create: ", "server: "))  # these describe the cluster
        # Up to release 0.9.0, times counted from each create, and counts ended after ten seconds.
        if row.name != _MEMORY:
            row.definition = 2


def _build_plan(options: OperatorOptions) -> Plan:
    # The plan reads the file again, and reports its warnings.
    objects = [item.tree for item in read_manifests(options.object, warn=lambda _: None)]
    if len(objects) != 1:
        raise BenchmarkError(f"{options.object} has {len(objects)} objects: put all but one into --setup")
    # An operator may watch only the sample's namespace, and need the setup there.
    namespace = get_map(objects[0], "metadata").get("namespace") or "default"
    plan = Plan(
        options.object,
        count=options.count,
        until=options.until,
        rate=options.rate,
        timeout=options.timeout,
        namespace=namespace,
        is_for_operator=True,
    )
    del plan.steps[1:]
    for source in plan.all_sources:
        source.name += f"-{COPY}"
    return plan


def _find_manifests(path: Path, report: Report) -> Path:
    """Kubebuilder's config/crd is a kustomization, whose CRDs are in the subdirectory `bases`."""
    if not (path / "kustomization.yaml").exists() or not (path / "bases").is_dir():
        return path
    report.note(f"Of the kustomization {path}, only the folder bases was applied.")
    return path / "bases"


def _prepare(cluster: Programs, plan: Plan, setup: list[Path], options: OperatorOptions) -> Preparation:
    async def apply_setup() -> None:
        async with Client.from_kubeconfig(cluster.folder / "written") as client:
            for path in setup:
                items: list[Any] = read_manifests(path)
                await LenientApplyClient(client).apply(items)

    wait_for_nodes(cluster)
    permit_user(cluster)
    asyncio.run(apply_setup())
    target = build_target(cluster.user, plan.namespace, cluster.pids)
    try:
        prepared = Preparation(plan, target, Discovery(plan, target), Cleanup(target))
    except ConfigFileError as error:
        raise BenchmarkError(f"{error}. The object's CRD and its namespace belong in --setup") from None
    template = prepared.find_template(plan.steps[0])
    stored = cluster.user.call(
        "POST", f"{template.collection}?dryRun=All", template.body.replace(COPY, "0").encode()
    )
    if template.goal is None or template.goal.is_met(stored):
        raise BenchmarkError(f"{options.until} holds before the operator has run: choose another --until")
    return prepared


def _measure(
    report: Report,
    prepared: Preparation,
    operator: OperatorProcess,
    requests: RequestCounter,
    options: OperatorOptions,
    *,
    server: int,
    title: str,
) -> None:
    resource = prepared.find_template(prepared.plan.steps[0]).collection.rpartition("/")[2]
    if not requests.wait_for_reader(resource, options.timeout, operator.check):
        raise BenchmarkError(
            f"the operator has not asked for {resource} in {options.timeout:g} s; it must use the cluster of $KUBECONFIG"
        )
    requests.counts.clear()
    pid = operator.program.pid
    operator_before = measure_processor_time(pid)
    server_before = measure_processor_time(server)
    began = time.perf_counter()
    run_steps(report, prepared, title, titles=_TITLES, check=operator.check)
    share = (measure_processor_time(server) - server_before) / (time.perf_counter() - began)
    report.row("cluster: load", "% of a core", is_detail=True).samples.append(100 * share)
    if share > BUSY:
        report.note("The cluster used a whole core, so the operator may be faster than these figures.")

    report.progress(f"{title}, waiting for the operator's writes to stop")
    is_quiet = requests.wait_until_quiet(options.quiet, options.timeout, operator.check)
    if HAS_PROC:
        used = measure_processor_time(pid)
        with suppress(OSError):  # one has just ended
            report.orphan_seconds += processor_seconds(descendants(pid))
        report.row(_MEMORY, "MiB").samples.append(measure_peak_memory(pid))
        report.row(_PROCESSOR_TIME, "ms").samples.append(1e3 * (used - operator_before) / options.count)
    _add_requests(report, requests.counts, options.count)
    if not is_quiet:
        report.note(
            f"The operator still wrote {options.timeout:g} s (--timeout) after all copies were ready, so its costs are incomplete."
        )
        for row in report.result.rows:
            row.is_incomplete |= row.name.startswith(("requests: ", "operator: "))


def _add_requests(report: Report, counts: Counter[str], objects: int) -> None:
    """A request that occurs in only some runs counts as 0 in the other runs."""
    earlier_runs = len(report.row("requests: all", "per object", chart="Requests").samples)
    for name in ("failed", *dict(counts.most_common())):
        report.row(f"requests: {name}", "per object", chart="Requests", is_detail=True)
    for row in report.result.rows:
        if row.chart == "Requests":
            row.samples += [0.0] * (earlier_runs - len(row.samples))
            row.samples.append(counts[row.name.removeprefix("requests: ")] / objects)
