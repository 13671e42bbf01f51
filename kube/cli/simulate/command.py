"""``kube simulate``: runs scenarios on clusters in virtual time, and answers questions about a cluster."""

import os
from collections.abc import Container, Mapping, Sequence
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from kube.base import logging
from kube.cli.errors import CommandError
from kube.cli.flags.options import build_log_level_option
lazy from kube.cli.simulate import process, questions
lazy from kube.cli.simulate.questions import CapacityQueryFlags, SimulationQuestionRunner
lazy from kube.scenarios.ledger import parse_accepted_reasons
lazy from kube.scenarios.reporting.report import GENERATOR_META_TAG


@click.command()
@click.argument(
    "scenarios",
    metavar="[SCENARIO]...",
    nargs=-1,
    type=click.Path(path_type=Path, dir_okay=False),
)
@click.option(
    "--scheduler-config",
    "schedulers",
    multiple=True,
    type=click.Path(path_type=Path, dir_okay=False),
    help="Run each scenario also with this KubeSchedulerConfiguration, and compare. Can be repeated.",
)
@click.option("--seed", type=int, help="Override the scenario's seed.")
@click.option(
    "--report",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The HTML report to write.  [default: ./SCENARIO.html, or none if --output is json or csv]",
)
@click.option("--real-time", is_flag=True, help="Run in real time instead of virtual time.")
@click.option(
    "--scheduler-kubeconfig",
    "kubeconfig",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write a kubeconfig to this file, and leave the scheduling to a kube-scheduler that uses it. The "
    "scenario runs in real time, and begins once that scheduler has placed a pod.",
)
@click.option(
    "--survive",
    is_flag=True,
    help="Ask: does every workload survive the loss of each zone, and the drain of each node?",
)
@click.option(
    "--min-ready", help="For --survive: the replicas that must stay ready, such as 2 or 50%.  [default: 1]"
)
@click.option(
    "--fit",
    metavar="WORKLOAD|FILE",
    help="Ask: how many more replicas fit, and what runs out first? For workloads that are not deployed yet, "
    "give a file, directory, URL, kustomization or Helm chart.",
)
@click.option("--fewest-nodes", is_flag=True, help="Ask: how many of the nodes are needed to hold all pods?")
@click.option(
    "--from", "dump", type=click.Path(path_type=Path), help="The dump or snapshot that a question is about."
)
@click.option(
    "--kubeconfig",
    "cluster",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The running cluster that a question is about. The command only lists its objects, and skips Secrets.",
)
@click.option(
    "--save-dump",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Dump a cluster to this file, for --from. Without --kubeconfig, kubectl's current cluster is used. "
    "The dump has every kind that a simulation needs, but no Secrets. Placeholders replace environment "
    "variables, commands and other inline values.",
)
@click.option("--context", help="The kubeconfig's context to use.")
@click.option(
    "--write-scenario",
    "folder",
    type=click.Path(path_type=Path, file_okay=False),
    help="Write the scenarios that are generated to answer a question into this folder.",
)
@click.option(
    "--accept",
    metavar="REASON",
    multiple=True,
    help="Give a verdict even if REASON prevented some checks. The output names the reasons, such as "
    "no-requests (pods without resource requests). Can be repeated, or list several with commas.",
)
@click.option(
    "--output",
    "-o",
    type=click.Choice(["text", "json", "csv"]),
    default="text",
    show_default=True,
    help="The output format. csv has one row per pod.",
)
@build_log_level_option("error")  # hide warnings, since the scenario's injected failures cause them
def simulate(  # noqa: PLR0917  # click passes the options as keyword arguments
    scenarios: tuple[Path, ...],
    schedulers: tuple[Path, ...],
    seed: int | None,
    report: Path | None,
    real_time: bool,
    kubeconfig: Path | None,
    output: str,
    log_level: str,
    accept: tuple[str, ...],
    save_dump: Path | None,
    **question: Any,
) -> None:
    """Run a scenario on a simulated cluster, and report what happened to its pods.

    A simulated hour takes seconds. If you give several scenarios, they are compared. Ctrl-C stops the run
    early and reports the results so far.

    Without a scenario, --survive, --fit and --fewest-nodes each ask a question about your own cluster or a
    dump of it: kube simulate --from cluster.yaml --survive

    The exit status is 1 if a scenario's expectation fails or a question's answer is no, and 3 if something
    could not be checked.

    A scenario can start from a dump, named in its "from" field. It can also define its own nodes and
    workloads:

    \b
      duration: 30m
      nodes: [{count: 6, capacity: {cpu: 8, memory: 32Gi}, zones: [a, b]}]
      workloads:
      - name: reports
        arrivals: {poisson: 5/min}  # or {burst: 20, every: 5m}, {trace: jobs.csv}
        lifetime: 2m..12m
        manifest:                   # a pod, any other objects, or a file's path
          spec: {containers: [{name: report, image: report}]}
      failures: [{zone: b, at: 10m, for: 5m}]
      steps: [{at: 20m, drain: {zone: a}}]
      expect: [{stepsComplete: true}]
    """  # noqa: D301  # click keeps the lines of a paragraph that begins with a backspace
    if kubeconfig is not None and schedulers:
        raise CommandError(f"--scheduler-config: {process.EXTERNAL_SCHEDULER_CONFIG_ERROR}")
    try:
        accepted = parse_accepted_reasons(accept)
    except ValueError as error:
        raise click.UsageError(f"--accept: {error}") from None
    logging.configure(level=log_level.upper())
    if save_dump is not None:
        if (
            _explicitly_set_flags(
                click.get_current_context().params.keys()
                - {"save_dump", "cluster", "context", "log_level", "scenarios"}
            )
            or scenarios
        ):
            raise click.UsageError(
                "--save-dump takes only --kubeconfig and --context. Use the dump afterwards, with --from."
            )
        questions.save_dump(save_dump.expanduser(), question["cluster"], question["context"])
        return
    if not scenarios:
        _validate_capacity_query_flags(question, schedulers, output)
        runner = SimulationQuestionRunner(CapacityQueryFlags(**question), next(iter(schedulers), None), seed)
        with process.report_contradictions():
            runner.print_answer_and_exit(accepted, as_json=output == "json")
    if flags := _explicitly_set_flags(question):
        raise click.UsageError(
            f"{flags[0]} is for a question, which takes no scenario. A scenario has the field from."
        )
    if report is None and output == "text":
        report = Path(f"{'-'.join([path.stem for path in scenarios])}.html")
    if report is not None:
        _check_can_overwrite(report)
    # Check the report path now, so that a long run does not fail at the end.
    if report is not None and not os.access(report.parent, os.W_OK):
        raise CommandError(f"cannot write the report {report}: {report.parent} is not a writable directory")
    runs = process.ScenarioCommandRunner(
        seed, kubeconfig, output, accepted, real_time=real_time or kubeconfig is not None
    )
    with process.report_contradictions():
        runs.run(scenarios, schedulers, report)


def _explicitly_set_flags(names: Container[str]) -> list[str]:
    """Returns the flags that the user set explicitly, out of the parameters in ``names``."""
    context = click.get_current_context()
    return [
        each.opts[0]
        for each in context.command.params
        if each.name in names and context.get_parameter_source(each.name or "") is not ParameterSource.DEFAULT
    ]


def _validate_capacity_query_flags(
    question: Mapping[str, Any], schedulers: Sequence[Path], output: str
) -> None:
    """Raises UsageError unless the flags form exactly one valid question: --survive, --fit or --fewest-nodes."""
    if len(_explicitly_set_flags(("survive", "fit", "fewest_nodes"))) != 1:
        raise click.UsageError("Name a scenario, or ask one of --survive, --fit and --fewest-nodes.")
    if len(_explicitly_set_flags(("dump", "cluster"))) != 1:
        raise click.UsageError("A question needs either --from with a dump, or --kubeconfig.")
    if question["min_ready"] is not None and not question["survive"]:
        raise click.UsageError("--min-ready is for --survive.")
    if question["context"] is not None and question["cluster"] is None:
        raise click.UsageError("--context is for --kubeconfig.")
    flags = _explicitly_set_flags(("report", "real_time", "kubeconfig"))
    flags += ["-o csv"] * (output == "csv") + ["A second --scheduler-config"] * (len(schedulers) > 1)
    if flags:
        raise click.UsageError(
            f"{flags[0]} is for scenarios: get those of the question with --write-scenario."
        )


def _check_can_overwrite(report: Path) -> None:
    """Raises CommandError if the report would overwrite a file that is not an earlier report."""
    if report.is_dir() or (
        report.is_file()
        and report.stat().st_size
        and GENERATOR_META_TAG.encode() not in report.read_bytes()[:1000]
    ):
        raise CommandError(f"{report} exists and is not a report: name another file with --report")
