"""`kube bench run`: measures a plan several times, on a cluster of its own or that of a kubeconfig."""

import json
import os
import shlex
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise
from pathlib import Path

from kube.base.shell import split_command
from kube.bench import rows
from kube.bench.errors import BenchmarkError, NotReadyError
from kube.bench.http.connection import Endpoint
from kube.bench.http.kubeconfig import endpoint_of, record_borrowed_server
from kube.bench.http.load import Generator
from kube.bench.http.target import NAMESPACES, build_target, record_server
from kube.bench.inputs.confinement import confine_plan
from kube.bench.inputs.effects import describe_refusal
from kube.bench.inputs.nodes import MOST_NODES, choose_node_groups, describe_node_groups
from kube.bench.inputs.plan import Plan
from kube.bench.inputs.sources import Tree, get_map
from kube.bench.inputs.stand_ins import add_stand_ins
from kube.bench.processes import HAS_PROC, megabytes
from kube.bench.reporting.report import Report
from kube.bench.reporting.results import GENERATOR_CHART, SERVER_CHART
from kube.bench.running.admission import AdmissionCheck
from kube.bench.running.cleanup import Cleanup
from kube.bench.running.discovery import Discovery
from kube.bench.running.explanation import explain
from kube.bench.running.guard import Guard, Harms
from kube.bench.running.leftovers import describe_leftovers
from kube.bench.running.monitor import build_step_timelines
from kube.bench.running.neighbors import Neighbors
from kube.bench.running.preparation import NEW_CRD_SECONDS, Preparation
from kube.bench.running.runner import Run
from kube.bench.servers import Programs, kube_up, list_success_flags, permit_user, programs, wait_for_nodes
from kube.client.kubeconfig.kubeconfig import load

OWN_FLAGS = frozenset({"--port", "--host", "--kubeconfig", "--token-auth-file", "--detach", "--merge"})
STOP_SECONDS = 60
DEFAULT_MEMBERS = 3


@dataclass(frozen=True)
class RunOptions:
    """The command's options that do not change the plan."""

    runs: int
    kubeconfig: Path | None
    context: str | None
    yes: bool
    allow: Sequence[str]
    up: str | None
    nodes: int | None
    profile: str | None
    members: int | None = None


def check_options(plan: Plan, options: RunOptions) -> None:
    """Raises ConfigFileError or BenchmarkError if the plan can't run on the chosen cluster. Starts nothing."""
    words = [word for flag in _list_flags(options) for word in flag.split("=", 1)]
    values = dict(pairwise(words))
    given = values.get("--replicas", "")
    members = int(given) if given.isdecimal() else DEFAULT_MEMBERS
    for index, step in enumerate(plan.steps):
        place = ("steps", index, "faults")
        if step.faults and (options.kubeconfig or "--store" in values):
            raise plan.error_at(
                place, "they stop members of the command's own store: leave out --kubeconfig and --store"
            )
        if found := step.find_impossible_fault(members):
            raise plan.error_at((*place, found[0]), found[1])


def run_plan(report: Report, plan: Plan, options: RunOptions) -> None:
    """Raises BenchmarkError and ConfigFileError. An invalid run is no error, but part of the result."""
    result = report.result
    describe_plan(report, plan)
    run_all = _run_on_own_clusters if options.kubeconfig is None else _run_on_borrowed_cluster
    try:
        run_all(report, plan, options)
    except BenchmarkError as error:
        if not result.invalid:
            raise
        report.note(f"The cleanup failed too: {error}")
    if result.invalid:
        return
    if HAS_PROC:
        row = report.row("generator: peak memory", "MiB", chart=GENERATOR_CHART, is_detail=True)
        row.samples.append(megabytes(kind="VmHWM"))
    if any(each.watch for each in plan.workloads.values()) and not any(
        row.unit == "pods" for row in result.rows
    ):
        result.facts["Pods"] = (
            "none. The workload created no pods, so the times are those of its objects alone"
        )
    if delays := plan.describe_probe_delays():
        result.facts["Probes"] = f"the times until pods and copies are ready include initial delays: {delays}"
    result.facts["Figures"] = (
        "each is the median of the runs, even a max. Within a run, p50 is the median of its pods, copies or requests"
    )
    result.summary = rows.summarize(result.rows)


def describe_plan(report: Report, plan: Plan) -> None:
    result = report.result
    result.benchmark = f"run/{plan.path.resolve().stem}"
    result.settings["workload"] = plan.digest
    result.thresholds = plan.thresholds
    result.steps = {step.name: step.describe_load() for step in plan.steps}
    if plan.file.description:
        result.facts["Description"] = plan.file.description
    result.facts["Workload"] = "; ".join(map(plan.describe_workload, plan.workloads))
    result.facts["Steps"] = "; ".join(f"{name} {pace}" for name, pace in result.steps.items())
    for note in plan.notes:
        report.note(note)


def _run_on_borrowed_cluster(report: Report, plan: Plan, options: RunOptions) -> None:
    assert options.kubeconfig is not None
    endpoint = endpoint_of(options.kubeconfig, options.context, ask=not options.yes, preview=plan.preview)
    # The user may switch contexts during the run.
    context = options.context or load(options.kubeconfig).current_context
    join = subprocess.list2cmdline if os.name == "nt" else shlex.join
    kubectl = join(["kubectl", f"--kubeconfig={options.kubeconfig}", f"--context={context}"])
    with endpoint.keep_alive():
        record_borrowed_server(report, endpoint)
        _describe_nodes(report, endpoint)
        if unused := sorted(plan.simulation.keys() - {"seed"}):
            report.note(f"These fields don't apply to the cluster of a kubeconfig: {', '.join(unused)}.")
        # This is read once, because listing all pods is expensive on a large cluster.
        neighbors = Neighbors(endpoint, plan.namespace)
        changes = list(confine_plan(plan, options.allow, neighbors.low_priorities))
        describe_plan(report, plan)
        used = Discovery(plan, build_target(endpoint, plan.namespace)).resources.values()
        leftovers = list(describe_leftovers(endpoint, plan.namespace, used, kubectl))
    for note in (*changes, *plan.describe_unknown_effects(), *neighbors.list_notes(), *leftovers):
        report.note(note)

    def refuse(harms: Harms) -> None:
        if refusal := describe_refusal(harms, options.allow):
            raise BenchmarkError("\n".join([refusal, *leftovers]))

    for number in report.runs(options.runs):
        target = build_target(endpoint, plan.namespace)
        discovery = Discovery(plan, target)
        refuse(Guard(plan, target, discovery).find_harms())
        check = partial(refuse, AdmissionCheck(plan, target, discovery, neighbors).find_harms())
        with (
            Cleanup(target, report.progress) as cleanup,
            _explaining(report, plan, options.kubeconfig, context),
        ):
            prepared = Preparation(plan, target, discovery, cleanup, check=check)
            if prepared.has_new_kinds:
                time.sleep(NEW_CRD_SECONDS)
            run_steps(report, prepared, f"run {number + 1}")
        if report.result.invalid:
            return


def _run_on_own_clusters(report: Report, plan: Plan, options: RunOptions) -> None:
    flags, simulation = _choose_cluster(report, plan, options)
    for number in report.runs(options.runs):
        with _start_cluster(flags, simulation, options) as cluster, ExitStack() as stack:
            endpoint = cluster.user
            record_server(report, endpoint, shlex.join(["kube", "up", *flags]))
            if not number and _describe_nodes(report, endpoint):
                groups = [each["name"] for each in endpoint.call("GET", "/apis")["groups"]]
                runs_programs = any(flag.startswith("--program") for flag in flags)
                for note in add_stand_ins(plan, groups, runs_programs=runs_programs):
                    report.note(note)
            target = replace(build_target(endpoint, plan.namespace, cluster.pids), admin=cluster.admin)
            if plan.namespace and not endpoint.call("GET", f"{NAMESPACES}/{plan.namespace}", allowed=404):
                target.create_namespace()
            cleanup = Cleanup(target, report.progress)
            if options.up:  # options such as --data-dir make the objects outlast the process
                stack.enter_context(cleanup)
            with _explaining(report, plan, cluster.folder / "config", None):
                run_steps(
                    report, Preparation(plan, target, Discovery(plan, target), cleanup), f"run {number + 1}"
                )
        if report.result.invalid:
            return


class _InvalidStepError(BenchmarkError):
    def __init__(self, step: str, cause: BenchmarkError) -> None:
        super().__init__(step, cause)
        self.step = step
        self.cause = cause

    def __str__(self) -> str:
        return str(self.cause)


@contextmanager
def _explaining(report: Report, plan: Plan, kubeconfig: Path, context: str | None) -> Iterator[None]:
    """Explains a failure while the run's objects still exist."""
    try:
        yield
    except NotReadyError as error:
        raise BenchmarkError(explain(error, plan, kubeconfig, context)) from None
    except _InvalidStepError as error:
        _invalidate(report, f"{error.step}: {explain(error.cause, plan, kubeconfig, context)}")


def _invalidate(report: Report, why: str) -> None:
    report.result.invalid.append(why)
    # The figures of the runs that happened to succeed would flatter the cluster.
    report.result.rows.clear()
    report.result.distributions.clear()


def _describe_nodes(report: Report, endpoint: Endpoint) -> bool:
    """Returns whether no node is real."""
    listed = endpoint.call("GET", "/api/v1/nodes?resourceVersion=0", allowed=403)
    if listed is None:
        report.result.facts["Nodes"] = "not known to be real or simulated, because you may not list them"
        return False
    nodes = listed["items"]
    simulated = sum(map(_is_simulated, nodes))
    parts = [f"{len(nodes) - simulated:,} real"] if len(nodes) > simulated else []
    if simulated:
        parts.append(
            f"{simulated:,} simulated. They run no containers, so pod times include your application only if it runs as a program"
        )
    report.result.facts["Nodes"] = " and ".join(parts) or "none at the start"
    return simulated == len(nodes)


def _is_simulated(node: Tree) -> bool:
    runtime = get_map(node, "status", "nodeInfo").get("containerRuntimeVersion") or ""
    is_kwok = "kwok.x-k8s.io/node" in get_map(node, "metadata", "annotations")
    return is_kwok or "://" not in runtime or runtime.startswith(("simulated", "kwok", "fake"))


def _list_flags(options: RunOptions) -> list[str]:
    """Returns the flags of `kube up` that the user has chosen."""
    try:
        flags = split_command(options.up or "")
    except ValueError as error:
        raise BenchmarkError(f"--up is not a list of options: {error}") from None
    given = {flag.partition("=")[0] for flag in flags}
    if options.members:
        if given & {"--replicas", "--store"}:
            raise BenchmarkError("--members can't be used if --up has --replicas or --store")
        flags.append(f"--replicas={options.members}")
    if options.nodes is not None:
        if options.nodes > MOST_NODES:
            raise BenchmarkError(f"--nodes can be at most {MOST_NODES:,}")
        flags.insert(0, f"--nodes={options.nodes}")
    if taken := sorted(given & OWN_FLAGS):
        raise BenchmarkError(
            f"--up can't have {taken[0]}: start that cluster yourself, and give --kubeconfig"
        )
    return flags


def _choose_cluster(report: Report, plan: Plan, options: RunOptions) -> tuple[list[str], Tree]:
    """Returns the flags of `kube up`, and the content of its --simulation."""
    flags = _list_flags(options)
    if plan.has_faults:
        flags.append("--test-bench")
    given = {flag.partition("=")[0] for flag in flags}
    simulation = dict(plan.simulation)
    if "--simulation" in given and simulation:
        raise BenchmarkError(f"--up can't have --simulation, because {plan.path} has {', '.join(simulation)}")
    if "--nodes" in given:
        simulation.pop("nodes", None)
    elif "nodes" not in simulation and not given & {"--simulation", "--from", "--runtime"}:
        groups = choose_node_groups(plan)
        if notes := list(describe_node_groups(groups)):
            simulation["nodes"] = groups
            report.result.notes += notes
        else:
            flags.append(f"--nodes={groups[0]['count']}")
    return flags, simulation


@contextmanager
def _start_cluster(flags: list[str], simulation: Tree, options: RunOptions) -> Iterator[Programs]:
    with programs() as cluster:
        if simulation:
            (cluster.folder / "simulation.json").write_text(json.dumps(simulation))
            flags = [*flags, f"--simulation={cluster.folder / 'simulation.json'}"]
        try:
            kube_up(cluster, *flags, *list_success_flags(), profile=options.profile)
            wait_for_nodes(cluster)
            permit_user(cluster)
            yield cluster
        finally:
            if options.up and not options.profile:  # real nodes have containers to remove
                for server in cluster.started:
                    server.terminate()
                    with suppress(subprocess.TimeoutExpired):
                        server.wait(STOP_SECONDS)


def run_steps(
    report: Report,
    prepared: Preparation,
    title: str,
    *,
    titles: Mapping[str, str] | None = None,
    check: Callable[[], None] = lambda: None,
) -> None:
    """Adds the rows of one run. ``check`` is called every few seconds. Raises BenchmarkError."""

    def show_progress(text: str) -> None:
        check()
        report.progress(f"{title}, {text}")

    timelines = []
    for note in prepared.notes:
        report.note(note)
    pids = prepared.target.pids
    with Generator(pids) as generator:
        running = Run(generator, prepared, show_progress)
        try:
            for step in prepared.plan.steps:
                show_progress(step.name)
                measurement = running.measure(step)
                rows.add_rows(report, step, measurement, titles)
                timelines += build_step_timelines(step.name, measurement)
        except BenchmarkError as error:
            rows.add_guarantees(report, step, running.observer.measurement)
            raise _InvalidStepError(step.name, error) from None
        finally:
            report.result.timelines = [running.timeline.build(running.count_states()), *timelines]
    _judge_pods(report, prepared.plan, running.observer.pods.finish(time.perf_counter()), title)
    if report.result.invalid:
        return
    if pids:
        report.row("server: peak memory", "MiB", chart=SERVER_CHART).samples.append(
            megabytes(pids[0], "VmHWM")
        )


def _judge_pods(report: Report, plan: Plan, health: rows.PodHealth, title: str) -> None:
    if not health.watched:
        return
    if health.broken and not plan.expects_broken_pods:
        _invalidate(
            report,
            f"{len(health.broken):,} of {len(health.watched):,} pods were broken at the end, such as {health.broken[0]}; "
            f"{health.describe()}. If that is intended, give --expect-broken-pods",
        )
    elif health.restarts or health.lost_readiness:  # the median of the runs could hide them
        report.note(f"Some pods did not stay ready in {title}; {health.describe()}.")
    rows.add_health_rows(report, health)
