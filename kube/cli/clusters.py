"""``kube list``, ``kube down``, and the registry of named clusters on this machine.

Each name has a directory under ``~/.kube/kube-actors``, which the cluster's process keeps locked. The OS
releases the lock when the process exits for any reason, so a cluster that was killed or predates a reboot
never counts as running.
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

from kube.base.private_files import overwrite_owner_only_file
from kube.base.process.pids import has_process_exited, unique_process_id
from kube.base.table import format_table
from kube.cli.errors import CommandError
from kube.cli.flags.options import output_option
from kube.store.wal.disk import DirectoryLockedError, OsDisk

HOME_KUBECONFIG: Final = Path("~/.kube/config")
FOLDER: Final = Path("~/.kube/kube-actors")
DEFAULT: Final = "default"
INFO_FILE: Final = "cluster.json"
SPARE_FILE: Final = "new"
"""The info file while no cluster runs. It keeps its disk space, so that the next start works on a full disk."""
STOP_TIMEOUT_SECONDS: Final = 30
GUARD_LOCK_TIMEOUT_SECONDS: Final = 10
COLUMNS: Final = ("name", "status", "server", "nodes", "store", "kubeconfig")

Facts = dict[str, Any]
"""Information about a running cluster: the output of ``kube up --output json``, plus a ``process`` key that
identifies the cluster's process.
"""


class NamedCluster:
    """A cluster name and the files that belong to it."""

    def __init__(self, name: str = DEFAULT) -> None:
        self.name = name
        self.context = "kube-actors" if name == DEFAULT else f"kube-actors-{name}"
        self.kubeconfig = Path(f"~/.kube/{self.context}.yaml")
        self.log = FOLDER / name / "log"
        self._lock: OsDisk | None = None

    @property
    def directory(self) -> Path:
        return self.log.parent.expanduser()

    @property
    def is_name_reserved(self) -> bool:
        return self._lock is not None

    def reserve_name(self) -> None:
        """Reserves the name until this process exits or calls ``release_name``. Raises DirectoryLockedError,
        with the owner's PID, if it is taken.
        """
        disk = OsDisk(self.directory)
        with self._lock_name_reservation():
            disk.lock()
            self._lock = disk
            self.unregister()

    @contextlib.contextmanager
    def _lock_name_reservation(self) -> Iterator[None]:
        """Locks out other processes that want to check or reserve the cluster name. Raises CommandError."""
        # `is_running` tests a name by locking it briefly. Without this second lock, a cluster that starts at
        # that moment would find its name taken.
        with contextlib.closing(OsDisk(self.directory / "guard")) as guard:
            for attempts_left in reversed(range(GUARD_LOCK_TIMEOUT_SECONDS * 100)):
                try:
                    guard.lock()
                    break
                except DirectoryLockedError as error:
                    if not attempts_left:
                        raise CommandError(
                            f'process {error.pid} blocks the name "{self.name}": resume or kill that process'
                        ) from None
                    time.sleep(0.01)
            yield

    def release_name(self) -> None:
        if self._lock is not None:
            self._lock.close()

    @contextlib.contextmanager
    def publish_in_cluster_list(self, facts: Facts) -> Iterator[None]:
        """Shows the cluster in ``kube list`` for the duration of the block. An unnamed cluster (only
        --kubeconfig was given) is not listed. Raises CommandError.
        """
        if self._lock is None:
            yield
            return
        self.write_info(facts)
        try:
            yield
        finally:
            self.unregister()

    def write_info(self, facts: Facts) -> None:
        """Raises CommandError."""
        new = self.directory / SPARE_FILE
        try:
            overwrite_owner_only_file(new, json.dumps({**facts, "process": unique_process_id()}).encode())
            new.replace(self.directory / INFO_FILE)  # atomic, so that readers never see a partial file
        except OSError as error:
            raise CommandError(
                f"cannot write {new}: {error.strerror}; with --kubeconfig FILE the cluster needs no name"
            ) from None

    def unregister(self) -> None:
        """Remove the cluster of this name from ``kube list``."""
        with contextlib.suppress(FileNotFoundError):
            (self.directory / INFO_FILE).replace(self.directory / SPARE_FILE)

    def read_info(self) -> Facts | None:
        """Returns the contents of the cluster's info file, or None if there is none. The file exists while
        the cluster runs, and remains after a crash.
        """
        try:
            facts: Facts = json.loads((self.directory / INFO_FILE).read_bytes())
        except FileNotFoundError:
            return None
        return facts

    def is_running(self, facts: Facts) -> bool:
        """Returns whether the cluster process described by ``facts`` still holds the lock on this cluster's
        directory.
        """
        with self._lock_name_reservation(), contextlib.closing(OsDisk(self.directory)) as disk:
            try:
                disk.lock()
            except DirectoryLockedError as error:
                return bool(error.pid == facts["pid"])
        return False

    def unregister_unless_name_reused(self, facts: Facts) -> None:
        """Removes an exited cluster from ``kube list``, unless a new cluster has taken its name."""
        with self._lock_name_reservation():
            if self.read_info() == facts:
                self.unregister()


def reserve_cluster_name(name: str | None) -> NamedCluster:
    """Reserves the given name, or else the first free name out of default, default-2, and so on. Raises
    CommandError.
    """
    for number in count(1):
        cluster = NamedCluster(name or (DEFAULT if number == 1 else f"{DEFAULT}-{number}"))
        try:
            cluster.reserve_name()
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


def validate_cluster_name(_context: click.Context, _parameter: click.Parameter, value: Any) -> Any:
    """A click callback that accepts the same cluster names as the kind tool. Raises click.BadParameter."""
    for name in (value,) if isinstance(value, str) else value or ():
        if not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,48}[a-z0-9])?", name):
            raise click.BadParameter(
                f"{name!r}: use up to 50 of a-z, 0-9, '-' and '.', with a letter or digit at both ends"
            )
    return value


def _list_known_clusters() -> list[tuple[NamedCluster, Facts]]:
    """Returns all recorded clusters, whether running or dead."""
    clusters = [NamedCluster(path.parent.name) for path in sorted(FOLDER.expanduser().glob(f"*/{INFO_FILE}"))]
    return [(cluster, facts) for cluster in clusters if (facts := cluster.read_info())]


def list_running_clusters() -> list[Facts]:
    """Returns the running clusters, with the default cluster first."""
    found = [facts for cluster, facts in _list_known_clusters() if cluster.is_running(facts)]
    return sorted(found, key=lambda facts: facts["name"] != DEFAULT)


@click.command("list")
@output_option
def list_(output: str) -> None:
    """List the clusters of this user on this machine.

    A cluster with the status "died" exited without being stopped. kube down removes it from the list.
    """
    known = [
        {**facts, "status": "running" if cluster.is_running(facts) else "died"}
        for cluster, facts in _list_known_clusters()
    ]
    if output == "json":
        click.echo(json.dumps(known))
        return
    if not known:
        click.echo("No clusters found. Start one with: kube up", err=True)
        return
    click.echo(format_table(COLUMNS, ([str(each[name]) for name in COLUMNS] for each in known)))


@click.command()
@click.argument("names", metavar="[NAME]...", nargs=-1, callback=validate_cluster_name)
@click.option("--all", "everything", is_flag=True, help="Stop all clusters of this user on this machine.")
def down(names: tuple[str, ...], everything: bool) -> None:
    """Stop clusters and wait for them to exit. Without a NAME, stop the cluster named default.

    An in-memory cluster loses all its data. A cluster with --data-dir or --store keeps its data for the next
    start.
    """
    if everything:
        names = tuple(cluster.name for cluster, _ in _list_known_clusters())
    for name in names or (() if everything else (DEFAULT,)):
        _stop_cluster(NamedCluster(name))


def _stop_cluster(cluster: NamedCluster) -> None:
    """Stops the cluster and waits for it to exit. Raises CommandError."""
    facts = cluster.read_info()
    if facts is None:
        others = ", ".join(each["name"] for each in list_running_clusters())
        hint = f" These are: {others}" if others else ""
        click.echo(f'No cluster with the name "{cluster.name}" is running.{hint}', err=True)
        return
    if not cluster.is_running(facts):
        cluster.unregister_unless_name_reused(facts)
        log = f" Its log is {cluster.log}" if cluster.log.expanduser().exists() else ""
        click.echo(f'The cluster "{cluster.name}" had already stopped.{log}')
        return
    pid = facts["pid"]
    ended = has_process_exited(facts["process"]) if facts["process"] else False
    if ended is None:  # the process runs on another host that shares this home directory
        raise CommandError(f'"{cluster.name}" runs on another machine or in another container: stop it there')
    if not ended:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    for _ in range(STOP_TIMEOUT_SECONDS * 20):
        if not cluster.is_running(facts):
            cluster.unregister_unless_name_reused(facts)
            click.echo(f'Stopped the cluster "{cluster.name}".')
            return
        time.sleep(0.05)
    raise CommandError(f'process {pid} of "{cluster.name}" is still running after {STOP_TIMEOUT_SECONDS} s')
