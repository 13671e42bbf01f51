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

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Node, Pod
from kube.api.types.policy_v1 import PodDisruptionBudget
from kube.apimachinery import config_files
from kube.apimachinery.config_files import ConfigFileError
from kube.apimachinery.errors import ApiError
from kube.base.private_files import write_owner_only_file
from kube.base.table import format_table
from kube.cli.errors import CommandError, error_with_path
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.runner import run
from kube.cli.simulate.process import TerminalProgressLine, configure_gc_and_signals, format_model_limitations
from kube.client.errors import KubeconfigError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import kubeconfig as files
from kube.client.typed import TypedClient
from kube.simulation.questions import live
from kube.simulation.questions.answer import SimulationAnswer
from kube.simulation.questions.fewest_nodes import find_fewest_nodes
from kube.simulation.questions.headroom import compute_headroom
from kube.simulation.questions.survival import check_workloads_survive_outages
from kube.simulation.scenario.expectations import EXIT_STATUS
from kube.simulation.scenario.inputs import values
from kube.simulation.scenario.inputs.files import load_scenario_from_bytes
from kube.simulation.scenario.inputs.omissions import format_note_listing_names
from kube.simulation.scenario.inputs.origin import SourceCluster
from kube.simulation.scenario.names import format_name_list
from kube.simulation.scenario.result import Result
from kube.simulation.scenario.run import ScenarioRun, run_in_virtual_time
from kube.snapshots.snapshot import Snapshot, SnapshotError

_MAX_DRAIN_SECONDS: Final = 1500
"""The simulated seconds allowed for draining one node, including the waits for replacement pods."""
_MAX_ROWS_SHOWN: Final = 20
_MAX_REASONS_SHOWN: Final = 10
_NO_PDBS_NOTE: Final = (
    "The dump has no PodDisruptionBudgets. If the cluster has some, add pdb to kubectl get."
)
_GENERATED_FILE_HEADER: Final = "# Written by kube simulate.\n"


class CapacityQueryFlags(Struct, frozen=True, kw_only=True):
    """The flags of ``kube simulate`` that describe a question, such as --survive."""

    survive: bool
    min_ready: str | None
    fit: str | None
    fewest_nodes: bool
    dump: Path | None
    cluster: Path | None
    context: str | None
    folder: Path | None


class SimulationQuestionRunner:
    def __init__(self, question: CapacityQueryFlags, scheduler: Path | None, seed: int | None) -> None:
        """Raises CommandError for an invalid scheduler configuration, and UsageError for an invalid --min-ready."""
        self._question = question
        self._common: dict[str, Any] = {} if seed is None else {"seed": seed}
        if scheduler is not None:
            read_scheduler_config(scheduler)
            self._common["scheduler"] = config_files.decode_file(scheduler.read_bytes(), str(scheduler), dict)
        try:
            self._needed = values.decode_custom_value(values.ReadyThreshold, question.min_ready or 1)
        except ValueError as error:
            raise click.UsageError(f"--min-ready: {error}") from None

    def print_answer_and_exit(self, *, as_json: bool) -> None:
        """Print the answer, and exit with its status. Raises CommandError."""
        configure_gc_and_signals()
        try:
            if self._question.folder is not None:
                self._question.folder.mkdir(parents=True, exist_ok=True)
            with TemporaryDirectory() as temporary:
                answer = self._answer_simulation_question(self._question.folder or Path(temporary))
        except OSError as error:
            raise CommandError(f"cannot use {error.filename}: {error.strerror}") from None
        except (ConfigFileError, SnapshotError) as error:
            raise CommandError(str(error)) from None
        click.echo(msgspec.json.encode(answer) if as_json else _format_answer(answer))
        sys.exit(EXIT_STATUS[answer.outcome])

    def _answer_simulation_question(self, folder: Path) -> SimulationAnswer:
        question, denied = self._question, list[str]()
        file = question.dump or folder / "cluster.json"
        if question.dump is None:
            _refuse_to_overwrite_user_file(file, b'{"apiVersion":"v1","kind":"List"')
            data, denied = run(_dump_cluster(question.cluster, question.context))
            write_owner_only_file(file, data)
        origin = SourceCluster.from_snapshot(Snapshot.load(file))
        nodes = origin.objects_of_kind(Node)
        if not nodes or (unknown := [each.metadata.name for each in nodes if not each.status.allocatable]):
            what = f"lacks the nodes {format_name_list(unknown)}" if nodes else "has no nodes"
            raise CommandError(
                f"{question.dump or 'the cluster'} {what}: dump them with kubectl get -A -o yaml all,nodes,pdb"
            )
        source = os.path.relpath(file.resolve(), folder.resolve())

        def run_scenario(name: str, fields: Mapping[str, Any]) -> Result:
            tree = {"from": source, "duration": _MAX_DRAIN_SECONDS * len(nodes), **self._common, **fields}
            return self._run_and_save_scenario(
                folder / f"{name}.yaml", tree, origin, ends_with_steps="duration" not in fields
            )

        if question.fit is not None:
            try:
                answer = compute_headroom(
                    origin, run_scenario, question.fit, self._common.get("scheduler", {})
                )
            except LookupError as error:
                raise CommandError(f"--fit: {error}") from None
        elif question.survive:
            answer = check_workloads_survive_outages(
                nodes, origin.objects_of_kind(Pod), run_scenario, self._needed
            )
        else:
            answer = find_fewest_nodes(nodes, origin.objects_of_kind(Pod), run_scenario)
        if (
            question.dump is not None
            and question.fit is None
            and not origin.objects_of_kind(PodDisruptionBudget)
        ):
            answer = replace(answer, notes=(_NO_PDBS_NOTE, *answer.notes))
        return replace(
            answer,
            notes=(
                *format_note_listing_names("Left out, because you may not list them", denied),
                *answer.notes,
            ),
        )

    @staticmethod
    def _run_and_save_scenario(
        path: Path, tree: dict[str, Any], origin: SourceCluster, *, ends_with_steps: bool
    ) -> Result:
        """Runs the scenario ``tree``, and saves it to ``path`` as YAML."""
        _refuse_to_overwrite_user_file(path, _GENERATED_FILE_HEADER.encode())
        loaded = load_scenario_from_bytes(_to_yaml(tree), path, origin)
        with TerminalProgressLine(loaded) as line:
            result = run_in_virtual_time(ScenarioRun(loaded, None, line, ends_with_steps=ends_with_steps))
        # Save the simulated time that the run took as the scenario's duration.
        path.write_bytes(_to_yaml({**tree, "duration": ceil(result.simulated)}))
        return result


def _to_yaml(tree: Mapping[str, Any]) -> bytes:
    return (
        f"{_GENERATED_FILE_HEADER}{yaml.safe_dump(tree, sort_keys=False, default_flow_style=None)}".encode()
    )


def _refuse_to_overwrite_user_file(path: Path, beginning: bytes) -> None:
    """Raises CommandError if ``path`` exists and was not written by an earlier run of this command."""
    if path.exists() and not path.read_bytes().startswith(beginning):
        raise CommandError(f"{path} exists already: name another folder with --write-scenario")


async def _dump_cluster(path: Path | None, context: str | None) -> tuple[bytes, list[str]]:
    try:
        transport = HTTPTransport(files.load(path).checked_connection(context))
    except KubeconfigError as error:
        raise error_with_path(path, error) from None
    try:
        return await live.dump_cluster(TypedClient(transport, resources=build_builtin_resource_table()))
    except KubeconfigError as error:  # raised by an exec credential plugin
        raise CommandError(str(error)) from None
    except ApiError as error:
        raise CommandError(error.message) from None
    finally:
        await transport.aclose()


def _format_answer(answer: SimulationAnswer) -> str:
    hidden = len(answer.rows[_MAX_ROWS_SHOWN:]) + len(answer.reasons[_MAX_REASONS_SHOWN:])
    parts = (
        answer.summary,
        format_table(answer.headings, answer.rows[:_MAX_ROWS_SHOWN]) if answer.rows else "",
        "\n".join(answer.reasons[:_MAX_REASONS_SHOWN]),
        f"-o json has {hidden:,} more lines." if hidden else "",
        format_model_limitations(answer.notes),
    )
    return "\n\n".join(filter(None, parts))
