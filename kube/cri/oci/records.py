"""Saves sandbox and container records to disk, so that they can be recovered after a restart."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kube.apimachinery.meta.struct import EMPTY_MAP
from kube.cri.interface import (
    ContainerConfig,
    ContainerStatus,
    PodSandboxConfig,
    PodSandboxStatus,
    RuntimeServiceError,
)

_RECORD_FILE_NAME: Final = "record.json"


class SandboxRecord(msgspec.Struct):
    """The saved state of a sandbox. ``handler`` is the engine selected by the pod's RuntimeClass, or empty
    for the default.
    """

    config: PodSandboxConfig
    status: PodSandboxStatus
    handler: str = ""


class ContainerRecord(msgspec.Struct):
    """The saved state of a container. ``process`` is its OCI process spec, from which exec commands inherit
    their environment.
    """

    sandbox_id: str
    config: ContainerConfig
    status: ContainerStatus
    process: Mapping[str, Any] = EMPTY_MAP
    cgroup: str = ""
    stop_signal: str = "SIGTERM"
    pid: int = 0
    """The PID of the container's init process in the node's PID namespace."""


def save_record(folder: Path, record: SandboxRecord | ContainerRecord) -> None:
    """Writes a record atomically. Environment variables and arguments are omitted, because they may contain Secrets."""
    if isinstance(record, ContainerRecord):
        config = replace(record.config, command=(), args=(), envs=())
        record = replace(record, config=config, process=EMPTY_MAP)
    new = folder / f"{_RECORD_FILE_NAME}.new"
    new.write_bytes(msgspec.json.encode(record, enc_hook=dict))  # enc_hook converts read-only mappings
    new.replace(folder / _RECORD_FILE_NAME)


def load_records[Record: (SandboxRecord, ContainerRecord)](
    folder: Path, kind: type[Record]
) -> Iterator[tuple[str, Record | None]]:
    """Yields (ID, record) for each sandbox or container that has a subdirectory in ``folder``. The record is
    None if its file is missing or has an incompatible format.
    """
    for each in folder.iterdir():
        try:
            yield each.name, msgspec.json.decode((each / _RECORD_FILE_NAME).read_bytes(), type=kind)
        except OSError, msgspec.MsgspecError:
            yield each.name, None


@contextmanager
def translate_os_errors() -> Iterator[None]:
    """Converts an OSError, for example from a full disk, to RuntimeServiceError."""
    try:
        yield
    except OSError as error:
        path = f"{error.filename}: " if error.filename else ""
        raise RuntimeServiceError(f"{path}{os.strerror(error.errno or 0).lower()}") from None
