"""The public ``Snapshot`` class."""

import os
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from typing import Any, Self, cast

from msgspec.structs import asdict

from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.base.output_files import require_replaceable
from kube.base.paths import expand_path
from kube.base.private_files import write_owner_only_file
from kube.snapshots.contents import MAGIC, SnapshotContents, decode_snapshot_file, encode
lazy from kube.snapshots import archives, dump


class SnapshotError(ConfigurationError):
    """A snapshot or dump can't be used. The message says why."""


class Snapshot:
    """The objects, nodes and volumes of a cluster at one moment. ``Cluster(snapshot=snapshot)`` starts a copy.

    Create one with ``Cluster.snapshot`` or ``Snapshot.load``. Snapshots are immutable.
    """

    def __init__(
        self, contents: SnapshotContents, *, unsaved: Mapping[str, Any] = EMPTY_MAP, notes: Sequence[str] = ()
    ) -> None:
        """``unsaved`` holds ``Cluster`` arguments that a cluster started from this snapshot inherits, but
        that ``save`` does not write.
        """
        if not isinstance(cast("object", contents), SnapshotContents):
            raise TypeError("a snapshot comes from await cluster.snapshot() or from Snapshot.load(path)")
        self.contents = contents
        self.time = contents.time
        """The cluster's Unix time when the snapshot was taken, or 0 if it was imported from a cluster dump."""
        self.notes = tuple(notes)
        """Notes for the user on what was omitted, added or changed while importing the dump of a real cluster."""
        self._unsaved = unsaved

    @classmethod
    def load(cls, path: str | os.PathLike[str]) -> Self:
        """Read a saved snapshot, or a dump of a real cluster from ``kubectl get -A -o yaml``, ``-o json``,
        ``kubectl cluster-info dump``, Velero, must-gather or Troubleshoot. A dump may be a file, a directory or
        a tar archive, and may be compressed.

        Raises SnapshotError, and OSError for a file that can't be read.
        """
        name, path = os.fspath(path), expand_path(path)
        try:
            with nullcontext() if path.is_dir() else path.open("rb") as file:
                head = b"" if file is None else file.read(len(MAGIC))
                if file is not None and head == MAGIC:
                    return cls(decode_snapshot_file(head + file.read(), name))
                reader = archives.DumpReader(name)
                texts = reader.read_directory(path) if file is None else reader.read_file(file, name, head)
                contents, notes = dump.convert_dump_files(texts, name, reader.skipped)
                archives.require_memory_for_cluster(contents.keys)
        except ValueError as error:
            raise SnapshotError(str(error)) from None
        except MemoryError:
            raise SnapshotError(
                f"{name} is too large for the memory of this machine: dump fewer kinds, and no Events"
            ) from None
        return cls(contents, notes=notes)

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write the snapshot to a file atomically. The file contains Secrets and the cluster's keys, so only
        its owner can read it.

        Raises OSError, also if the file exists and is not a snapshot.
        """
        require_replaceable(expand_path(path), MAGIC, "a snapshot")
        write_owner_only_file(expand_path(path), bytes(self))

    @property
    def settings(self) -> dict[str, Any]:
        """The default ``Cluster`` arguments for a cluster started from this snapshot."""
        inherited = {
            name: value for name, value in asdict(self.contents.settings).items() if value is not None
        }
        if not self.contents.time:  # only a dump has no time, and its copy claims nothing about commands
            inherited["assume_success"] = True
        if not self.contents.replicas:  # a data directory gets its nodes from the arguments
            inherited["nodes"] = 0
        return {**inherited, **self._unsaved}

    def __bytes__(self) -> bytes:
        """Return the snapshot in its file format."""
        return encode(self.contents)

    def __repr__(self) -> str:
        return f"<Snapshot with {len(self.contents.keys)} keys and {len(self.contents.nodes)} nodes>"
