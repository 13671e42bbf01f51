"""Implements ``kube simulate --survive``, ``--fit`` and ``--fewest-nodes``."""

import re
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import click
import msgspec
from msgspec import Struct

from kube.api.resources import build_builtin_resource_table
from kube.api.types.core_v1 import Node
from kube.apimachinery import config_files
from kube.apimachinery.config_files import ConfigFileError, ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.base.private_files import write_owner_only_file
from kube.base.table import format_table
from kube.cli.errors import CommandError, error_with_path, warn
from kube.cli.flags.scheduler_config import read_scheduler_config
from kube.cli.runner import run
from kube.cli.simulate.process import TerminalProgressLine, configure_gc_and_signals, format_model_limitations
from kube.client.errors import KubeconfigError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import kubeconfig as files
from kube.client.typed import TypedClient
from kube.scenarios.inputs import values
from kube.scenarios.inputs.origin import SourceCluster
from kube.scenarios.ledger import EXIT_STATUS
from kube.scenarios.names import format_name_list
from kube.scenarios.questions import live
from kube.scenarios.questions.answer import SimulationAnswer
from kube.scenarios.questions.fewest_nodes import find_fewest_nodes
from kube.scenarios.questions.headroom import compute_headroom
from kube.scenarios.questions.simulator import Simulator, refuse_to_overwrite_user_file
from kube.scenarios.questions.survival import check_workloads_survive_outages
from kube.scenarios.reporting.unchecked import describe_assumptions, describe_unchecked
from kube.sdk.manifest_reader import is_url
from kube.snapshots.snapshot import Snapshot

_START_OF_DUMP: Final = b'{"apiVersion":"v1","kind":"List"'
_MAX_ROWS_SHOWN: Final = 20
_MAX_REASONS_SHOWN: Final = 10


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

    def print_answer_and_exit(self, accepted: Collection[str], *, as_json: bool) -> None:
        """Print the answer, and exit with its status. Raises CommandError."""
        configure_gc_and_signals()
        try:
            if self._question.folder is not None:
                self._question.folder.mkdir(parents=True, exist_ok=True)
            with TemporaryDirectory() as temporary:
                answer = self._answer_simulation_question(self._question.folder or Path(temporary), accepted)
        except OSError as error:
            raise CommandError(f"cannot use {error.filename}: {error.strerror}") from None
        except ConfigurationError as error:
            raise CommandError(str(error)) from None
        click.echo(msgspec.json.encode(answer) if as_json else _format_answer(answer))
        sys.exit(EXIT_STATUS[answer.outcome])

    def _answer_simulation_question(self, folder: Path, accepted: Collection[str]) -> SimulationAnswer:
        question = self._question
        file = question.dump or folder / "cluster.json"
        if question.dump is None:
            refuse_to_overwrite_user_file(file, _START_OF_DUMP)
            data, _ = run(_dump_cluster(question.cluster, question.context, mask=question.folder is not None))
            write_owner_only_file(file, data)
        origin = SourceCluster.from_snapshot(Snapshot.load(file))
        nodes = origin.objects_of_kind(Node)
        if not nodes or (unknown := [each.metadata.name for each in nodes if not each.status.allocatable]):
            what = f"lacks the nodes {format_name_list(unknown)}" if nodes else "has no nodes"
            raise CommandError(
                f"{question.dump or 'the cluster'} {what}: dump them with kube simulate --save-dump FILE"
            )
        simulator = Simulator(
            origin=origin,
            dump=file,
            folder=folder,
            common=self._common,
            accepted=accepted,
            progress=TerminalProgressLine,
        )
        if question.survive:
            return check_workloads_survive_outages(simulator, self._needed)
        if question.fit is None:
            return find_fewest_nodes(simulator)
        path = Path(question.fit).expanduser()
        is_file = not is_url(question.fit) and (path.is_file() or path.suffix in (".json", ".yaml", ".yml"))
        try:
            if path.is_dir() and not is_file:  # deploy/web may name a workload too, which then wins
                with suppress(LookupError):
                    return compute_headroom(simulator, question.fit)
                is_file = True
            return compute_headroom(simulator, path if is_file else question.fit)
        except LookupError as error:
            raise CommandError(f"--fit: {error}") from None
        except ConfigFileError as error:
            # The user wrote the manifest, not the scenario that applies it.
            if why := re.split(r": steps\[\d+\]\.apply: ", str(error), maxsplit=1)[1:]:
                raise CommandError(f"--fit: {path}: {why[0]}") from None
            raise


def save_dump(file: Path, kubeconfig: Path | None, context: str | None) -> None:
    """Saves a running cluster. It replaces only an earlier dump. Raises CommandError."""
    try:
        if file.exists() and not (
            file.is_file() and _START_OF_DUMP.startswith(file.read_bytes()[: len(_START_OF_DUMP)])
        ):
            raise CommandError(f"{file} exists and was not written by --save-dump: name another file")
        data, denied = run(_dump_cluster(kubeconfig, context, mask=True))
        write_owner_only_file(file, data)
    except OSError as error:
        raise CommandError(f"cannot write {file}: {error.strerror}") from None
    if denied:
        warn([f"the dump is incomplete, because you may not list {', '.join(denied)}"])
    click.echo(f"Saved the cluster in {file}")


async def _dump_cluster(path: Path | None, context: str | None, *, mask: bool) -> tuple[bytes, list[str]]:
    try:
        transport = HTTPTransport(files.load(path).checked_connection(context))
    except KubeconfigError as error:
        raise error_with_path(path, error) from None
    try:
        return await live.dump_cluster(
            TypedClient(transport, resources=build_builtin_resource_table()), mask=mask
        )
    except KubeconfigError as error:  # raised by an exec credential plugin
        raise CommandError(str(error)) from None
    except ApiError as error:
        raise CommandError(error.message) from None
    finally:
        await transport.aclose()


def _format_answer(answer: SimulationAnswer) -> str:
    unchecked = describe_unchecked(answer.ledger)
    findings = [each for each in answer.reasons if each not in unchecked]
    hidden = len(answer.rows[_MAX_ROWS_SHOWN:]) + len(findings[_MAX_REASONS_SHOWN:])
    parts = (
        answer.summary,
        format_table(answer.headings, answer.rows[:_MAX_ROWS_SHOWN]) if answer.rows else "",
        "\n".join(findings[:_MAX_REASONS_SHOWN]),
        f"-o json has {hidden:,} more lines." if hidden else "",
        "\n".join(unchecked),
        "\n".join(describe_assumptions(answer.outcome, answer.assumptions)),
        format_model_limitations(answer.notes),
    )
    return "\n\n".join(filter(None, parts))
