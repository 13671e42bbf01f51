"""Reads from the command line which two versions, clusters or files alternate."""

import re
import shlex
import shutil
import subprocess
import sys
from argparse import Namespace
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

import click

from kube.base.shell import split_command
from kube.bench.errors import BenchmarkError
from kube.bench.harness import FOR_USERS, Parser, parse, split_program
from kube.cli.errors import CommandError

SWITCHES = ("--yes", "--expect-broken-pods", "-h", "--help")
"""The options of `kube bench run` that take no value."""
OLDEST_RELEASE = (0, 12, 0)
"""The benchmarks import the other side's modules, and pass options to its `kube up`."""


class Side(NamedTuple):
    """One of two versions that run alternately."""

    label: str
    python: str
    arguments: list[str]


def join_up_options(arguments: list[str]) -> list[str]:
    """Joins --up with its value, which argparse would otherwise take for an option."""
    words = iter(arguments)
    return [f"--up={next(words, '')}" if word == "--up" else word for word in words]


def find_files(arguments: list[str]) -> list[int]:
    """Returns the positions of the files among the arguments of `kube bench run`, whose parser is slow to import."""
    found = []
    words = iter(enumerate(split_program(arguments)[0]))
    for index, word in words:
        if word == "-" or not word.startswith("-"):
            found.append(index)
        elif "=" not in word and word not in SWITCHES and not re.match(r"-n.", word):
            next(words, None)
    return found


def split_by_file(arguments: list[str]) -> list[list[str]]:
    """Returns the arguments for each file on its own. Raises UsageError."""
    files = find_files(arguments)
    if len(files) > 2:
        names = shlex.join(arguments[index] for index in files)
        raise click.UsageError(
            f"name one file to measure, or two to compare, but not {names}. An operator's command follows --"
        )
    if len(files) < 2:
        return [arguments]
    return [arguments[:other] + arguments[other + 1 :] for other in reversed(files)]


def choose_files(before: list[str], after: list[str], options: Namespace) -> tuple[Side, Side]:
    """Takes the arguments for each of two files. Raises UsageError and CommandError."""
    from kube.cli.bench import run  # noqa: PLC0415  # slow to import

    flags = [word.partition("=")[0] for word in split_program(after)[0]]
    has_two_clusters = flags.count("--up") + flags.count("--kubeconfig") > 1 or flags.count("--context") > 1
    if options.against or options.sweep or options.baseline is not None or has_two_clusters:
        raise click.UsageError("two files can't be used with --against, --baseline, --sweep or two clusters")
    parsed = {"before": parse("run", run, before), "after": parse("run", run, after)}
    try:
        previews = [f"{each.file}: {run.read_options(each)[0].preview()}" for each in parsed.values()]
    except BenchmarkError as error:
        raise CommandError(str(error)) from None
    shared = ["--runs=1", *confirm_borrowed_cluster(parsed["after"], "".join(previews))]
    return (
        Side(f"before ({parsed['before'].file})", sys.executable, shared + before),
        Side(f"after ({parsed['after'].file})", sys.executable, shared + after),
    )


def confirm_borrowed_cluster(given: Namespace, preview: str) -> list[str]:
    """Returns the arguments with which the turns use the kubeconfig's cluster without asking again."""
    if not given.kubeconfig:
        return []
    cluster = {name: str(value) for name in ("kubeconfig", "context") if (value := getattr(given, name))}
    confirm_once(cluster, lambda: preview, ask=not given.yes)
    return ["--yes", f"--context={cluster['context']}"]


def choose_sides(names: list[str], arguments: list[str], options: Namespace) -> tuple[Side, Side] | None:
    """Returns the earlier and the later version, or None if nothing is compared. Raises UsageError."""
    is_for_users = names[0] in FOR_USERS
    if is_for_users:
        arguments = ["--runs=1", *arguments]  # the turns repeat them
    own, program = split_program(arguments)  # an operator's command may have a --kubeconfig flag of its own
    if options.against and any(word.startswith("--kubeconfig") for word in own):
        raise click.UsageError("--against starts clusters of its own, so it can't be used with --kubeconfig")
    if is_for_users and (sides := _choose_clusters(names[0], arguments)):
        if options.baseline is not None:
            raise click.UsageError("--baseline can't be used with two clusters")
        if options.against:
            raise click.UsageError("--against can't be used with two sets of --up options")
        return sides
    if options.baseline is None:
        if options.against:
            other = python_of(options.against)
            return Side(other, other, arguments), Side(sys.executable, sys.executable, arguments)
        if options.turns or options.fail_if_worse:
            flag = "--turns" if options.turns else "--fail-if-worse"
            raise click.UsageError(
                f"{flag} can only be used with --against or --baseline, or with two clusters or files"
            )
        return None
    if not is_for_users or options.against:
        raise click.UsageError("--baseline can only be used with an operator, and without --against")
    try:
        baseline = split_command(options.baseline)
    except ValueError as error:
        raise click.UsageError(f"--baseline is not a command line: {error}") from None
    if not baseline or not program[1:]:
        raise click.UsageError(
            "name both versions, as in: --baseline './old/manager --flag' -- ./manager --flag"
        )
    if any(word.startswith("--kubeconfig") for word in own):
        given = parse_options(names[0], arguments)
        preview = f"{_preview(names[0], arguments)}So does this one: {shlex.join(baseline)}\n"
        own += confirm_borrowed_cluster(given, preview)
    return (
        Side(f"before: {shlex.join(baseline)}", sys.executable, [*own, "--", *baseline]),
        Side(f"after: {shlex.join(program[1:])}", sys.executable, [*own, *program]),
    )


def _choose_clusters(benchmark: str, arguments: list[str]) -> tuple[Side, Side] | None:
    """Returns the clusters of `kube bench run` in the order of their options, if there are two."""
    parser = Parser(prog="kube bench run", add_help=False, allow_abbrev=False)
    for name in ("up", "kubeconfig", "context"):
        parser.add_argument(
            f"--{name}",
            dest="given",
            action="append",
            default=[],
            type=partial(lambda flag, value: (flag, value), name),
        )
    parser.add_argument("--nodes")
    parser.add_argument("--yes", action="store_true")
    own, program = split_program(arguments)
    options, shared = parser.parse_known_args(own)
    clusters = [{name: value} for name, value in options.given if name != "context"]
    contexts = [value for name, value in options.given if name == "context"]
    if len(clusters) < 2 and len(contexts) < 2:
        return None
    if len(clusters) == 1:
        clusters.append(dict(clusters[0]))
    borrowed = [each for each in clusters if "kubeconfig" in each]
    if len(clusters) != 2 or len(contexts) not in (0, len(borrowed)):
        raise click.UsageError(
            "name two clusters with --up or --kubeconfig, and a --context for each kubeconfig or for none"
        )
    if options.nodes and len(borrowed) == 2:
        raise click.UsageError("--nodes can only be used without --kubeconfig")
    for cluster, context in zip(borrowed, contexts, strict=False):
        cluster["context"] = context
    sides = []
    for label, cluster in zip(("before", "after"), clusters, strict=True):
        flags = []
        title = f"{label} ({' '.join(f'--{name} {shlex.quote(value)}' for name, value in cluster.items())})"
        if "kubeconfig" in cluster:
            confirm_once(
                cluster,
                partial(_preview, benchmark, [*shared, "--kubeconfig=-", *program]),
                ask=not options.yes,
            )
            flags.append("--yes")
        elif options.nodes:
            flags.append(f"--nodes={options.nodes}")
        flags += [f"--{name}={value}" for name, value in cluster.items()]
        sides.append(Side(title, sys.executable, shared + flags + program))
    return sides[0], sides[1]


def parse_options(benchmark: str, arguments: list[str]) -> Namespace:
    from kube.cli.bench import operator, run  # noqa: PLC0415  # slow to import

    return parse(benchmark, operator if benchmark == "operator" else run, arguments)


def _preview(benchmark: str, arguments: list[str]) -> str:
    from kube.cli.bench import run  # noqa: PLC0415  # slow to import

    return run.read_plan(parse_options(benchmark, arguments)).preview()


def confirm_once(cluster: dict[str, str], preview: Callable[[], str], *, ask: bool) -> None:
    """Also pins the context, so that `kubectl config use-context` can't send later turns to an unconfirmed server."""
    from kube.bench.http import kubeconfig  # noqa: PLC0415  # slow to import
    from kube.client.kubeconfig.kubeconfig import load  # noqa: PLC0415  # slow to import

    path = Path(cluster["kubeconfig"])
    try:
        kubeconfig.endpoint_of(path, cluster.get("context"), ask=ask, preview=preview)
    except BenchmarkError as error:
        raise CommandError(str(error)) from None
    cluster.setdefault("context", load(path).current_context)


def python_of(folder: Path) -> str:
    """Returns the interpreter of a virtual environment or checkout. Raises UsageError."""
    for place in (".venv/bin", "bin", ".venv/Scripts", "Scripts"):
        if found := shutil.which("python", path=folder.absolute() / place):
            _check_release(found)
            return found
    raise click.UsageError(
        f"{folder} is neither a virtual environment nor a checkout with a .venv (make install)"
    )


def _check_release(python: str) -> None:
    # The metadata of an editable installation keeps the version that the checkout had when it was installed.
    command = [python, "-P", "-c", "from kube.base.version import VERSION; print(VERSION)"]
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  # the user chose it
    except OSError as error:
        raise click.UsageError(f"cannot run {python}: {error.strerror}") from None
    version = done.stdout.strip()
    if tuple(map(int, re.findall(r"\d+", version))) < OLDEST_RELEASE:
        raise click.UsageError(
            f"--against needs kube-actors {'.'.join(map(str, OLDEST_RELEASE))} or later, but {python} has "
            f"{version or 'an earlier one or none'}. To compare with an earlier release, run its own kube bench, "
            "and give both results to kube bench compare"
        )
