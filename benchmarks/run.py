"""Measure your own manifest or workload file, on any cluster.

Example: kube bench run deployment.yaml --count 100
To compare two clusters by turns, give --up, --kubeconfig or --context twice, or --kubeconfig and --up.
"""

import json
import shlex
import subprocess
import time
from argparse import ArgumentTypeError, Namespace
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from benchmarks.apiserver.load import Generator
from benchmarks.apiserver.servers import kube_up, programs, wait_for_nodes
from benchmarks.apiserver.target import (
    Target,
    add_kubeconfig_options,
    borrow_endpoint,
    new_target,
    permit_user,
    record_server,
    temporary_namespace,
)
from benchmarks.harness import BenchmarkError, Parser, Report, amount, count
from benchmarks.processes import HAS_PROC, megabytes
from benchmarks.results import GENERATOR_CHART, SERVER_CHART
from benchmarks.workload import effects, rows
from benchmarks.workload.plan import SHIPPED, Plan
from benchmarks.workload.preparation import NEW_CRD_SECONDS, Preparation, removing_cluster_objects
from benchmarks.workload.runner import Run
from kube.apimachinery.config_files import ConfigFileError
from kube.simulation.scenario.inputs.values import RatePerSecond, Seconds, decode_custom_value

DESCRIPTION = (
    "Each run has a new namespace, and a new `kube up` unless a kubeconfig is given. Requests are sent over HTTP/1.1 "
    "when they are due, and the times of requests and copies count from then. A pod's times count from its creation "
    "until a watch reports each phase. Checked: every request succeeds, every pod and copy becomes ready, every watch "
    "gets every write, and the load generator keeps up. Otherwise the run is invalid, with exit status 3."
)
OWN_FLAGS = frozenset({"--port", "--host", "--kubeconfig", "--token-auth-file", "--detach", "--merge"})
STOP_SECONDS = 60


def add_options(parser: Parser) -> None:
    parser.usage = "%(prog)s FILE [OPTIONS]"
    parser.add_argument(
        "file",
        type=Path,
        metavar="FILE",
        help=f"a manifest, a directory of manifests, a workload file, or one of {', '.join(SHIPPED)}",
    )
    parser.option("--count", None, "the number of copies [that of the workload file, or 1]")
    parser.option(
        "--rate", None, "copies per second in every step, as in 50 or 600/min [all at once]", type=_rate
    )
    parser.option(
        "--until",
        None,
        "when a copy is ready: a condition, a phase, or a field as in status.state=done",
        type=str,
        metavar="WHAT",
    )
    parser.option(
        "--timeout",
        None,
        "the time without progress that makes a run invalid [60s]",
        type=_seconds,
        metavar="TIME",
    )
    parser.runs(3)
    parser.add_argument(
        "--allow",
        type=_effects,
        action="extend",
        default=[],
        metavar="EFFECTS",
        help=f"effects on others that you accept, separated by commas: {', '.join(effects.EFFECTS)}",
    )
    add_kubeconfig_options(parser)
    own = parser.add_argument_group("the `kube up` that is started without --kubeconfig").add_argument
    own("--up", metavar="OPTIONS", help="its options, in quotes, as in --up '--replicas 1'")
    own("--nodes", type=count, metavar="N", help="its simulated nodes [enough for all pods]")
    own("--profile", metavar="FILE", help="write its cProfile statistics to this file")


def _effects(text: str) -> list[str]:
    names = [each.strip() for each in text.split(",")]
    for name in names:
        if name not in effects.EFFECTS:
            raise ArgumentTypeError(f"{name!r} is not one of {', '.join(effects.EFFECTS)}")
    return names


def _rate(text: str) -> float:
    with suppress(ArgumentTypeError):
        return amount(text)
    return _decode_option(RatePerSecond, text)


def _seconds(text: str) -> float:
    return _decode_option(Seconds, text)


def _decode_option(form: type, text: str) -> float:
    try:
        return amount(str(decode_custom_value(form, text)))
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from None


def run(report: Report, options: Namespace) -> None:
    try:
        plan = Plan(
            options.file, count=options.count, until=options.until, rate=options.rate, timeout=options.timeout
        )
        _describe(report, plan, options)
        harms = [
            (f"{each.reference} {path}".strip(), harm)
            for sources in (plan.setup, *plan.sources.values())
            for each in sources
            if not each.is_custom
            for path, harm in effects.find_harms(each.tree, effects.KINDS.get(each.kind, effects.UNKNOWN))
            if harm != effects.NEIGHBORS
        ]
        if options.kubeconfig and (refusal := effects.describe_refusal(harms, options.allow)):
            raise BenchmarkError(refusal)
        endpoint = borrow_endpoint(options, report, own_flags=("up", "nodes", "profile"))
        for number in report.runs(options.runs):
            with ExitStack() as stack:
                target = (
                    new_target(endpoint)
                    if endpoint
                    else stack.enter_context(_start_cluster(report, plan, options))
                )
                if endpoint or options.up:  # options such as --data-dir make the objects outlast the process
                    cluster_scoped = stack.enter_context(removing_cluster_objects(target))
                    stack.enter_context(temporary_namespace(target))
                else:
                    cluster_scoped = set()
                    target.create_namespace()
                prepared = Preparation(plan, target, cluster_scoped)
                if endpoint and prepared.new_kinds:
                    time.sleep(NEW_CRD_SECONDS)
                _run_steps(report, prepared, f"run {number + 1}")
            if report.result.invalid:
                return
    except ConfigFileError as error:
        raise BenchmarkError(str(error)) from None
    except BenchmarkError as error:
        if not report.result.invalid:
            raise
        report.note(f"The cleanup failed too: {error}")
        return
    if HAS_PROC:
        row = report.row("generator: peak memory", "MB", chart=GENERATOR_CHART, is_detail=True)
        row.samples.append(megabytes(kind="VmHWM"))
    report.result.summary = rows.summarize(report.result.rows)


def _describe(report: Report, plan: Plan, options: Namespace) -> None:
    result = report.result
    result.benchmark = f"run/{plan.path.resolve().stem}"
    result.description = f"{plan.file.description} {DESCRIPTION}".strip()
    result.settings["workload"] = plan.digest
    result.thresholds = plan.thresholds
    for note in plan.notes:
        report.note(note)
    if options.kubeconfig and (unused := sorted(plan.simulation.keys() - {"seed"})):
        report.note(f"These fields don't apply to the cluster of a kubeconfig: {', '.join(unused)}.")


@contextmanager
def _start_cluster(report: Report, plan: Plan, options: Namespace) -> Iterator[Target]:
    try:
        flags = shlex.split(options.up or "")
    except ValueError as error:
        raise BenchmarkError(f"--up is not a list of options: {error}") from None
    if options.nodes is not None:
        flags.insert(0, f"--nodes={options.nodes}")
    given = {flag.partition("=")[0] for flag in flags}
    if taken := sorted(given & OWN_FLAGS):
        raise BenchmarkError(
            f"--up can't have {taken[0]}: start that cluster yourself, and give --kubeconfig"
        )
    simulation = dict(plan.simulation)
    if "--simulation" in given and simulation:
        raise BenchmarkError(f"--up can't have --simulation, because {plan.path} has {', '.join(simulation)}")
    if "--nodes" in given:
        simulation.pop("nodes", None)
    elif "nodes" not in simulation and not given & {"--simulation", "--from", "--runtime"}:
        flags.append(f"--nodes={plan.count_nodes()}")
    name = shlex.join(["kube", "up", *flags])
    with programs() as cluster:
        if simulation:
            (cluster.folder / "simulation.json").write_text(json.dumps(simulation))
            flags.append(f"--simulation={cluster.folder / 'simulation.json'}")
        try:
            kube_up(cluster, *flags, profile=options.profile)
            wait_for_nodes(cluster)
            permit_user(cluster)
            record_server(report, cluster.user, name)
            yield new_target(cluster.user, cluster.pids)
        finally:
            if options.up and not options.profile:  # real nodes have containers to remove
                for server in cluster.started:
                    server.terminate()
                    with suppress(subprocess.TimeoutExpired):
                        server.wait(STOP_SECONDS)


def _run_steps(report: Report, prepared: Preparation, title: str) -> None:
    for note in prepared.notes:
        report.note(note)
    result = report.result
    pids = prepared.target.pids
    with Generator(pids) as generator:
        running = Run(generator, prepared, lambda text: report.progress(f"{title}, {text}"))
        try:
            for step in prepared.plan.steps:
                report.progress(f"{title}, {step.name}")
                rows.add_rows(report, step, running.measure(step))
            if pids:
                report.row("server: peak memory", "MB", chart=SERVER_CHART).samples.append(
                    megabytes(pids[0], "VmHWM")
                )
        except BenchmarkError as error:
            result.invalid.append(f"{step.name}: {error}")
            # The figures of the runs that happened to succeed would flatter the cluster.
            result.rows.clear()
            result.distributions.clear()
        result.timelines = running.timeline.build(running.observer.pods.by_phase)
