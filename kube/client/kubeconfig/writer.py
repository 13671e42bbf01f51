"""Writes kubeconfig files with locking, in a form that other programs parse identically."""

import contextlib
import os
import re
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

lazy import yaml

from kube.base.durable_files import make_durable_directory, sync_to_disk
from kube.base.private_files import (
    is_disk_full_error,
    mark_secret,
    overwrite_owner_only_file,
    write_owner_only_file,
)
from kube.client.errors import KubeconfigError

_NEEDS_QUOTES_PATTERN: Final = re.compile(r"[-+.0-9].*|[yYnN=]")
"""Matches strings that go-yaml reads as a number or boolean but PyYAML does not."""
LOCK_SECONDS: Final = 10.0
"""How long to wait for another process that is changing the file."""
_RETRY_SECONDS: Final = 0.02


def write_yaml(path: Path, tree: Mapping[str, Any], *, in_place_if_full: bool = False) -> None:
    """Writes the dict as YAML, atomically and readable only by the owner. Raises KubeconfigError."""

    class Dumper(yaml.SafeDumper):
        """Quotes strings that another YAML parser could read as a different type."""

        def represent_text(self, text: str) -> yaml.Node:
            style = "'" if _NEEDS_QUOTES_PATTERN.fullmatch(text) else None
            return self.represent_scalar("tag:yaml.org,2002:str", text, style=style)

    Dumper.add_representer(str, Dumper.represent_text)
    write_text(
        path,
        yaml.dump(tree, Dumper=Dumper, sort_keys=False, allow_unicode=True),
        in_place_if_full=in_place_if_full,
    )


def write_text(path: Path, text: str, *, in_place_if_full: bool = False) -> None:
    """Writes the file atomically, readable only by its owner. Raises KubeconfigError."""
    mark_secret(path)
    try:
        make_durable_directory(path.resolve().parent)
        try:
            write_owner_only_file(path, text.encode())
        except OSError as error:
            if not (in_place_if_full and is_disk_full_error(error) and path.exists()):
                raise
            overwrite_owner_only_file(path, text.encode())
            sync_to_disk(path)
    except OSError as error:
        raise KubeconfigError(f"cannot write {path}: {error.strerror}", path) from error


@contextlib.contextmanager
def lock_kubeconfig(path: Path) -> Iterator[None]:
    """Holds the same lock as kubectl, an exclusively created ``.lock`` file. Blocks while another process
    holds it.

    Raises KubeconfigError.
    """
    lock = path.with_name(f"{path.name}.lock")
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        for _ in range(round(LOCK_SECONDS / _RETRY_SECONDS)):
            with contextlib.suppress(FileExistsError):
                os.close(os.open(lock, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600))
                break
            time.sleep(_RETRY_SECONDS)
        else:
            raise KubeconfigError(f"{path} is locked by another process; if it is not, remove {lock}", path)
    except OSError as error:
        raise KubeconfigError(f"cannot write {path}: {error.strerror}", path) from error
    try:
        yield
    finally:
        lock.unlink(missing_ok=True)
