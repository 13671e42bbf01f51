"""Create, patch and apply of a custom resource over HTTPS, as operators send them."""

from argparse import Namespace

from msgspec.structs import replace

from benchmarks.apiserver.target import add_target_options, targets
from benchmarks.harness import BenchmarkError, Parser, Report
from kube.bench.inputs.plan import FILES, Plan
from kube.bench.running.runner import Run, start_run

DESCRIPTION = (
    "The CRD resembles one from kubebuilder: a schema with defaults, limits, a CEL rule, lists with keys, and "
    "conditions in a status subresource. Each object is created, gets an annotation and a status by merge patches, "
    "and a changed spec by server-side apply. The warm-up uses a tenth as many objects and is not counted. The CRD is "
    "deleted afterwards. Checked: every object exists, and the last one has all changes."
)
FILE = FILES / "custom-resources.yaml"


def add_options(parser: Parser) -> None:
    parser.runs(5)
    parser.option("--objects", 1000, "objects per run")
    parser.option("--connections", 4, "number of connections")
    add_target_options(parser)


def warm_up(running: Run, objects: int) -> None:
    """The later steps leave these objects alone."""
    for step in running.prepared.plan.steps:
        running.measure(replace(step, count=objects))
    running.copies.clear()


def measure(report: Report, running: Run, options: Namespace) -> None:
    target = running.prepared.target
    warm = max(1, options.objects // 10)
    warm_up(running, warm)
    used = []
    for step in running.prepared.plan.steps:
        sample = running.measure(replace(step, connections=options.connections)).sample
        sample.add_to(report, step.name)
        used.append(sample.server)
    if target.pids:
        row = report.row("all four: CPU", "us", chart="The server's processor time for each")
        row.samples.append(sum(used) / options.objects * 1e6)
    [template] = running.prepared.templates["database"]
    target.check_count(template.collection, warm + options.objects)
    last = target.endpoint.call("GET", template.path_of(warm + options.objects - 1))
    if last["spec"]["replicas"] != 3 or "status" not in last or "annotations" not in last["metadata"]:
        raise BenchmarkError(f"an object lacks a change: {last}")


def run(report: Report, options: Namespace) -> None:
    new_target = targets(options, report)
    plan = Plan(FILE, count=options.objects)
    for _ in report.runs(options.runs):
        with new_target() as target, start_run(plan, target) as running:
            measure(report, running, options)
