"""``kube data``: saves, restores and deletes everything in a stopped cluster's data directory."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import click

from kube.cli.errors import CommandError
from kube.cli.flags.directory import DATA_DIRECTORY, EXISTING_DATA_DIRECTORY
from kube.cli.runner import run
lazy from kube.base import logging
lazy from kube.cluster import data_directory
lazy from kube.store.errors import StoreError
lazy from kube.store.wal.disk import DataDirectoryError

_FILE: Final = click.Path(path_type=Path, dir_okay=False)
_stopped_option: Final = click.option(
    "--data-dir", required=True, type=EXISTING_DATA_DIRECTORY, help="The data directory of a stopped cluster."
)


@click.group()
def data() -> None:
    """Back up, restore or delete a data directory, with the files of its volumes.

    These commands also reach the files that belong to the users of your containers, which cp and rm can't.
    """


@data.command()
@click.argument("file", type=_FILE)
@_stopped_option
def save(file: Path, data_dir: Path) -> None:
    """Write the store, the volumes and the pods' logs to FILE.

    FILE is a snapshot, so kube up --from can also start a copy of it. It has the Secrets and the cluster's keys,
    and only you can read it.
    """
    with _report_errors(f"cannot save {data_dir}"):
        run(data_directory.save_data_directory(data_dir.expanduser(), file.expanduser()))
    click.echo(f"Saved {data_dir} in {file}")


@data.command()
@click.argument("file", type=_FILE)
@click.option("--data-dir", required=True, type=DATA_DIRECTORY, help="The data directory to create.")
def restore(file: Path, data_dir: Path) -> None:
    """Create a data directory from the snapshot in FILE.

    Its revision is higher than any that clients have seen, so their watches end, and they list everything again.
    """
    with _report_errors(f"cannot restore {file}"):
        data_directory.restore_data_directory(file.expanduser(), data_dir.expanduser())
    click.echo(f"Restored {file} to {data_dir}")


@data.command()
@_stopped_option
def delete(data_dir: Path) -> None:
    """Delete the store, the volumes and the pods' logs for good. Other files in the directory stay."""
    with _report_errors(f"cannot delete {data_dir}"):
        data_directory.delete_data_directory(data_dir.expanduser())
    click.echo(f"Deleted the cluster in {data_dir}")


@contextmanager
def _report_errors(failure: str) -> Iterator[None]:
    logging.configure(level="WARNING")
    try:
        yield
    except (DataDirectoryError, StoreError, ValueError) as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        cause = f"{error.filename}: {error.strerror}" if error.filename else str(error)
        raise CommandError(f"{failure}: {cause}") from None
