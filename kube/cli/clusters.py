"""``kube list``, ``kube down``, and the names that clusters have on this machine.

Each name has a folder below ``~/.kube/kube-actors``, which the cluster's process keeps locked. The system
releases that lock when the process ends for whatever reason, so a cluster that was killed, or that ran before
the machine restarted, never counts as running.
"""

import contextlib
import json
import os
import re
import signal
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any, Final

import click

from kube.base.processes import has_ended, process_mark
from kube.base.table import table
from kube.cli.errors import CommandError
from kube.cli.flags.options import output_option
from kube.store.wal.disk import DirectoryLockedError, OsDisk

OWN_KUBECONFIG: Final = Path("~/.kube/config")
FOLDER: Final = Path("~/.kube/kube-actors")
DEFAULT: Final = "default"
FACTS: Final = "cluster.json"
STOP_SECONDS: Final = 30
GUARD_SECONDS: Final = 10
COLUMNS: Final = ("name", "status", "server", "nodes", "store", "kubeconfig")

Facts = dict[str, Any]
"""What ``kube up --output json`` prints, and the ``process_mark`` of the cluster's process as ``process``."""


class NamedCluster:
    """A name, and the files that belong to it."""

    def __init__(self, name: str = DEFAULT) -> None:
        self.name = name
        self.context = "kube-actors" if name == DEFAULT else f"kube-actors-{name}"
        self.kubeconfig = Path(f"~/.kube/{self.context}.yaml")
        self.log = FOLDER / name / "log"
        self._lock: OsDisk | None = None

    @property
    def folder(self) -> Path:
        return self.log.parent.expanduser()

    @property
    def is_taken(self) -> bool:
        return self._lock is not None

    def take(self) -> None:
        """Reserve the name until this process ends or calls ``leave``. Raises DirectoryLockedError with the
        id of the process that has it.
        """
        disk = OsDisk(self.folder)
        with self._guarded():
            disk.lock()
            self._lock = disk
            self.forget()

    @contextlib.contextmanager
    def _guarded(self) -> Iterator[None]:
        """Hold a second, short-lived lock. ``runs`` tests the name's lock by taking it, which a cluster that starts at
        that moment must not mistake for another cluster. Raises CommandError.
        """
        with contextlib.closing(OsDisk(self.folder / "guard")) as guard:
            for attempts_left in reversed(range(GUARD_SECONDS * 100)):
                try:
                    guard.lock()
                    break
                except DirectoryLockedError as error:
                    if not attempts_left:
                        raise CommandError(
                            f'process {error.pid} blocks the name "{self.name}": let it continue, or end it'
                        ) from None
                    time.sleep(0.01)
            yield

    def leave(self) -> None:
        """Let another process take the name."""
        if self._lock is not None:
            self._lock.close()

    @contextlib.contextmanager
    def listed(self, facts: Facts) -> Iterator[None]:
        """Show the cluster in ``kube list`` during the block, unless it has no name because only --kubeconfig was
        given.
        """
        if self._lock is None:
            yield
            return
        new = self.folder / "new"
        new.write_text(json.dumps({**facts, "process": process_mark()}))
        new.replace(self.folder / FACTS)  # other processes never read half a file
        try:
            yield
        finally:
            self.forget()

    def forget(self) -> None:
        """Remove the cluster of this name from ``kube list``."""
        (self.folder / FACTS).unlink(missing_ok=True)

    def facts(self) -> Facts | None:
        """None unless a cluster of this name is running, or has died without being stopped."""
        try:
            facts: Facts = json.loads((self.folder / FACTS).read_bytes())
        except FileNotFoundError:
            return None
        return facts

    def runs(self, facts: Facts) -> bool:
        """Whether the process that wrote the facts still holds the name's lock."""
        with self._guarded(), contextlib.closing(OsDisk(self.folder)) as disk:
            try:
                disk.lock()
            except DirectoryLockedError as error:
                return bool(error.pid == facts["pid"])
        return False

    def forget_ended(self, facts: Facts) -> None:
        """Remove an ended cluster from ``kube list``, unless a new one has taken its name."""
        with self._guarded():
            if self.facts() == facts:
                self.forget()


def take(name: str | None) -> NamedCluster:
    """Take the given name, or the first of default, default-2, … that is free. Raises CommandError."""
    for number in count(1):
        cluster = NamedCluster(name or (DEFAULT if number == 1 else f"{DEFAULT}-{number}"))
        try:
            cluster.take()
        except DirectoryLockedError as error:
            if name:
                raise CommandError(
                    f'a cluster with the name "{name}" is already running (process {error.pid}); '
                    f"stop it with: kube down {name}"
                ) from None
        except (OSError, RuntimeError) as error:  # RuntimeError: there is no home directory
            raise CommandError(
                f"cannot write {cluster.log.parent}: {error}; with --kubeconfig FILE the cluster needs no name"
            ) from None
        else:
            return cluster
    raise AssertionError


def check_name(_context: click.Context, _parameter: click.Parameter, value: Any) -> Any:
    """A click callback that accepts the same names as kind. Raises click.BadParameter."""
    for name in (value,) if isinstance(value, str) else value or ():
        if not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,48}[a-z0-9])?", name):
            raise click.BadParameter(
                f"{name!r}: use up to 50 of a-z, 0-9, '-' and '.', with a letter or digit at both ends"
            )
    return value


def _known() -> list[tuple[NamedCluster, Facts]]:
    """Every cluster that runs or has died."""
    clusters = [NamedCluster(path.parent.name) for path in sorted(FOLDER.expanduser().glob(f"*/{FACTS}"))]
    return [(cluster, facts) for cluster in clusters if (facts := cluster.facts())]


def running() -> list[Facts]:
    """The clusters that run, the one with the default name first."""
    found = [facts for cluster, facts in _known() if cluster.runs(facts)]
    return sorted(found, key=lambda facts: facts["name"] != DEFAULT)


@click.command("list")
@output_option
def list_(output: str) -> None:
    """List the clusters of this user on this machine.

    A cluster whose status is "died" has ended without being stopped. kube down removes it from the list.
    """
    known = [{**facts, "status": "running" if cluster.runs(facts) else "died"} for cluster, facts in _known()]
    if output == "json":
        click.echo(json.dumps(known))
        return
    if not known:
        click.echo("No clusters found. Start one with: kube up", err=True)
        return
    click.echo(table(COLUMNS, ([str(each[name]) for name in COLUMNS] for each in known)))


@click.command()
@click.argument("names", metavar="[NAME]...", nargs=-1, callback=check_name)
@click.option("--all", "everything", is_flag=True, help="Stop all clusters of this user on this machine.")
def down(names: tuple[str, ...], everything: bool) -> None:
    """Stop clusters, and wait until they have ended. Without a NAME, stop the one with the name default.

    A cluster in memory loses everything. One with --data-dir or --store has everything again at its next
    start.
    """
    if everything:
        names = tuple(cluster.name for cluster, _ in _known())
    for name in names or (() if everything else (DEFAULT,)):
        _stop(NamedCluster(name))


def _stop(cluster: NamedCluster) -> None:
    """Raises CommandError."""
    facts = cluster.facts()
    if facts is None:
        others = ", ".join(each["name"] for each in running())
        hint = f" These are: {others}" if others else ""
        click.echo(f'No cluster with the name "{cluster.name}" is running.{hint}', err=True)
        return
    if not cluster.runs(facts):
        cluster.forget_ended(facts)
        log = f" Its log is {cluster.log}" if cluster.log.expanduser().exists() else ""
        click.echo(f'The cluster "{cluster.name}" had already stopped.{log}')
        return
    pid = facts["pid"]
    ended = has_ended(facts["process"]) if facts["process"] else False
    if ended is None:  # the home directory is shared, and here the id may belong to any other process
        raise CommandError(f'"{cluster.name}" runs on another machine or in another container: stop it there')
    if not ended:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    for _ in range(STOP_SECONDS * 20):
        if not cluster.runs(facts):
            cluster.forget_ended(facts)
            click.echo(f'Stopped the cluster "{cluster.name}".')
            return
        time.sleep(0.05)
    raise CommandError(f'process {pid} of "{cluster.name}" is still running after {STOP_SECONDS} s')
