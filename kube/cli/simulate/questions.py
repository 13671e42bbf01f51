"""Implements ``kube simulate --survive``, ``--fit`` and ``--fewest-nodes``."""

import os
import sys
from collections.abc import Mapping
from math import ceil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import click
import msgspec
import yaml
from msgspec import Struct
from msgspec.structs import replace

from kube.actors.snapshots.snapshot import Snapshot, SnapshotError
from kube.api.resources import builtin_table
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery import config_files
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.errors import ApiError
from kube.base.private_files import write_private
from kube.base.table import table
from kube.cli.errors import CommandError, in_file
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.runner import run
from kube.cli.simulate.process import ProgressLine, left_out, own_process
from kube.client.errors import KubeconfigError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import kubeconfig as files
from kube.client.typed import TypedClient
from kube.simulation.questions import live
from kube.simulation.questions.answer import Answer
from kube.simulation.questions.fewest_nodes import fewest_nodes
from kube.simulation.questions.headroom import headroom
from kube.simulation.questions.survival import survival
from kube.simulation.scenario.expectations import EXIT_STATUS
from kube.simulation.scenario.inputs import values
from kube.simulation.scenario.inputs.files import from_text
from kube.simulation.scenario.inputs.omissions import note
from kube.simulation.scenario.inputs.origin import Origin
from kube.simulation.scenario.names import listed
from kube.simulation.scenario.result import Result
from kube.simulation.scenario.run import ScenarioRun, in_virtual_time

_LONGEST_TURN: Final = 1500
"""The simulated seconds allowed for draining one node, including the waits for replacement pods."""
_MOST_ROWS: Final = 20
_MOST_REASONS: Final = 10
_NO_BUDGETS: Final = "The dump has no PodDisruptionBudgets. If the cluster has some, add pdb to kubectl get."
_MARK: Final = "# Written by kube simulate.\n"


class Question(Struct, frozen=True, kw_only=True):
    """The command's flags."""

    survive: bool
    min_ready: str | None
    fit: str | None
    fewest_nodes: bool
    dump: Path | None
    cluster: Path | None
    context: str | None
    folder: Path | None


class Asker:
    def __init__(self, question: Question, scheduler: Path | None, seed: int | None) -> None:
        """Raises CommandError."""
        self._question = question
        self._common: dict[str, Any] = {} if seed is None else {"seed": seed}
        if scheduler is not None:
            read_scheduler_config(scheduler)
            self._common["scheduler"] = config_files.read(scheduler.read_bytes(), str(scheduler), dict)
        try:
            self._needed = values.decode(values.Ready, question.min_ready or 1)
        except ValueError as error:
            raise click.UsageError(f"--min-ready: {error}") from None

    def ask(self, *, as_json: bool) -> None:
        """Print the answer, and exit with its status. Raises CommandError."""
        own_process()
        try:
            if self._question.folder is not None:
                self._question.folder.mkdir(parents=True, exist_ok=True)
            with TemporaryDirectory() as temporary:
                answer = self._answer(self._question.folder or Path(temporary))
        except OSError as error:
            raise CommandError(f"cannot use {error.filename}: {error.strerror}") from None
        except (ConfigFileError, SnapshotError) as error:
            raise CommandError(str(error)) from None
        click.echo(msgspec.json.encode(answer) if as_json else _text(answer))
        sys.exit(EXIT_STATUS[answer.outcome])

    def _answer(self, folder: Path) -> Answer:
        question, denied = self._question, list[str]()
        file = question.dump or folder / "cluster.json"
        if question.dump is None:
            _keep(file, b'{"apiVersion":"v1","kind":"List"')
            data, denied = run(_dump(question.cluster, question.context))
            write_private(file, data)
        origin = Origin.of(Snapshot.load(file))
        nodes = origin.all(Node)
        if not nodes or (unknown := [each.metadata.name for each in nodes if not each.status.allocatable]):
            what = f"lacks the nodes {listed(unknown)}" if nodes else "has no nodes"
            raise CommandError(
                f"{question.dump or 'the cluster'} {what}: dump them with kubectl get -A -o yaml all,nodes,pdb"
            )
        source = os.path.relpath(file.resolve(), folder.resolve())

        def play(name: str, fields: Mapping[str, Any]) -> Result:
            tree = {"from": source, "duration": _LONGEST_TURN * len(nodes), **self._common, **fields}
            return self._play(folder / f"{name}.yaml", tree, origin, ends_with_steps="duration" not in fields)

        if question.fit is not None:
            try:
                answer = headroom(origin, play, question.fit, self._common.get("scheduler", {}))
            except LookupError as error:
                raise CommandError(f"--fit: {error}") from None
        elif question.survive:
            answer = survival(nodes, origin.all(Pod), play, self._needed)
        else:
            answer = fewest_nodes(nodes, origin.all(Pod), play)
        if question.dump is not None and question.fit is None and not origin.all(PodDisruptionBudget):
            answer = replace(answer, notes=(_NO_BUDGETS, *answer.notes))
        return replace(
            answer, notes=(*note("Left out, because you may not list them", denied), *answer.notes)
        )

    @staticmethod
    def _play(path: Path, tree: dict[str, Any], origin: Origin, *, ends_with_steps: bool) -> Result:
        """Runs a scenario and writes it to ``path``, with the duration that the run actually took."""
        _keep(path, _MARK.encode())
        loaded = from_text(_yaml(tree), path, origin)
        with ProgressLine(loaded) as line:
            result = in_virtual_time(ScenarioRun(loaded, None, line, ends_with_steps=ends_with_steps))
        path.write_bytes(_yaml({**tree, "duration": ceil(result.simulated)}))
        return result


def _yaml(tree: Mapping[str, Any]) -> bytes:
    return f"{_MARK}{yaml.safe_dump(tree, sort_keys=False, default_flow_style=None)}".encode()


def _keep(path: Path, beginning: bytes) -> None:
    """Raises CommandError if ``path`` exists and was not written by an earlier run of this command."""
    if path.exists() and not path.read_bytes().startswith(beginning):
        raise CommandError(f"{path} exists already: name another folder with --write-scenario")


async def _dump(path: Path | None, context: str | None) -> tuple[bytes, list[str]]:
    try:
        transport = HTTPTransport(files.load(path).checked_connection(context))
    except KubeconfigError as error:
        raise in_file(path, error) from None
    try:
        return await live.dump(TypedClient(transport, resources=builtin_table()))
    except KubeconfigError as error:  # raised by an exec credential plugin
        raise CommandError(str(error)) from None
    except ApiError as error:
        raise CommandError(error.message) from None
    finally:
        await transport.aclose()


def _text(answer: Answer) -> str:
    hidden = len(answer.rows[_MOST_ROWS:]) + len(answer.reasons[_MOST_REASONS:])
    parts = (
        answer.summary,
        table(answer.headings, answer.rows[:_MOST_ROWS]) if answer.rows else "",
        "\n".join(answer.reasons[:_MOST_REASONS]),
        f"-o json has {hidden:,} more lines." if hidden else "",
        left_out(answer.notes),
    )
    return "\n\n".join(filter(None, parts))
