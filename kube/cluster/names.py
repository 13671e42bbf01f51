"""The registry of named clusters on this machine.

Each name has a directory under ``~/.kube/kube-actors``, which the cluster's process keeps locked. The OS
releases the lock when the process exits for any reason, so a cluster that was killed or predates a reboot
never counts as running.
"""

import contextlib
import json
import re
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any, Final

import click

from kube.base.private_files import overwrite_owner_only_file
from kube.base.process.pids import unique_process_id
from kube.store.wal.disk import DirectoryLockedError, OsDisk

HOME_KUBECONFIG: Final = Path("~/.kube/config")
FOLDER: Final = Path("~/.kube/kube-actors")
DEFAULT: Final = "default"
INFO_FILE: Final = "cluster.json"
SPARE_FILE: Final = "new"
"""The info file while no cluster runs. It keeps its disk space, so that the next start works on a full disk."""
EMBEDDED_KEY: Final = "embedded"
"""Marks the facts of a cluster whose process is a user's program."""
GUARD_LOCK_TIMEOUT_SECONDS: Final = 10

Facts = dict[str, Any]
"""Information about a running cluster: the output of ``kube up --output json``, plus a ``process`` key that
identifies the cluster's process.
"""


class ClusterNameError(click.ClickException):
    """A name can't be reserved or published. Commands print the message."""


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
        """Locks out other processes that want to check or reserve the cluster name. Raises ClusterNameError."""
        # `is_running` tests a name by locking it briefly. Without this second lock, a cluster that starts at
        # that moment would find its name taken.
        with contextlib.closing(OsDisk(self.directory / "guard")) as guard:
            for attempts_left in reversed(range(GUARD_LOCK_TIMEOUT_SECONDS * 100)):
                try:
                    guard.lock()
                    break
                except DirectoryLockedError as error:
                    if not attempts_left:
                        raise ClusterNameError(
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
        --kubeconfig was given) is not listed. Raises ClusterNameError.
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
        """Raises ClusterNameError."""
        new = self.directory / SPARE_FILE
        try:
            overwrite_owner_only_file(new, json.dumps({**facts, "process": unique_process_id()}).encode())
            new.replace(self.directory / INFO_FILE)  # atomic, so that readers never see a partial file
        except OSError as error:
            raise ClusterNameError(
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
        except FileNotFoundError, ValueError:  # a power failure can leave the file empty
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


def reserve_cluster_name(name: str | None, stem: str = DEFAULT) -> NamedCluster:
    """Reserves the given name, or else the first free name out of STEM, STEM-2, and so on. Raises
    ClusterNameError.
    """
    for number in count(1):
        cluster = NamedCluster(name or (stem if number == 1 else f"{stem}-{number}"))
        try:
            cluster.reserve_name()
        except DirectoryLockedError as error:
            if name:
                raise ClusterNameError(
                    f'a cluster with the name "{name}" is already running (process {error.pid}); '
                    f"stop it with: kube down {name}"
                ) from None
        except (OSError, RuntimeError) as error:  # RuntimeError: there is no home directory
            raise ClusterNameError(
                f"cannot write {cluster.log.parent}: {error}; with --kubeconfig FILE the cluster needs no name"
            ) from None
        else:
            return cluster
    raise AssertionError


def check_cluster_name(name: str) -> None:
    """Accepts the same names as the kind tool. Raises ValueError."""
    if not re.fullmatch(r"[a-z0-9]([a-z0-9.-]{0,48}[a-z0-9])?", name):
        raise ValueError(
            f"{name!r}: use up to 50 of a-z, 0-9, '-' and '.', with a letter or digit at both ends"
        )


def list_known_clusters() -> list[tuple[NamedCluster, Facts]]:
    """Returns all recorded clusters, whether running or dead."""
    clusters = [NamedCluster(path.parent.name) for path in sorted(FOLDER.expanduser().glob(f"*/{INFO_FILE}"))]
    return [(cluster, facts) for cluster in clusters if (facts := cluster.read_info())]


def list_running_clusters() -> list[Facts]:
    """Returns the running clusters, with the default cluster first."""
    found = [facts for cluster, facts in list_known_clusters() if cluster.is_running(facts)]
    return sorted(found, key=lambda facts: facts["name"] != DEFAULT)
