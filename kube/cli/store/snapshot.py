"""``kube store snapshot``: saves, restores and describes backups, with the same commands and flags as etcdutl."""

import json
import os
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Final

import click

from kube.actors.embedded_store import open_store
from kube.base import logging
from kube.base.clock import SystemClock
from kube.cli.errors import CommandError
from kube.cli.flags.directory import DATA_DIRECTORY, EXISTING_DATA_DIRECTORY
from kube.cli.flags.options import is_flag_set
from kube.cli.runner import run
from kube.etcd.backup import restore as restoring
from kube.etcd.backup.file import Backup, BackupError, backup_status, encode_backup, read_backup
from kube.etcd.backup.save import backup_from_member, write_backup_file
from kube.etcd.client.config import EtcdURLError, parse_url
from kube.etcd.member.bootstrap import InitialClusterFlags
from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies
from kube.etcd.urls import EtcdAddressError, parse_initial_cluster, parse_urls
from kube.store.wal.directory import read_store_info
from kube.store.wal.disk import DataDirectoryError

DEFAULT_ENDPOINT: Final = "127.0.0.1:2379"
_BACKUP_FILE_TYPE: Final = click.Path(path_type=Path, dir_okay=False)


@click.group()
def snapshot() -> None:
    """Save, restore and describe backups of the store."""


# ---- save


@snapshot.command()
@click.argument("file", type=_BACKUP_FILE_TYPE)
@click.option(
    "--data-dir",
    type=EXISTING_DATA_DIRECTORY,
    help="The data directory of a stopped store.",
)
@click.option(
    "--member",
    metavar="ID",
    help="Read only the subdirectory member-ID of --data-dir, for example because other members are damaged.",
)
@click.option(
    "--salvage", is_flag=True, help="If the --member is damaged, save what was written before the damage."
)
@click.option(
    "--endpoint",
    "--endpoints",
    default=DEFAULT_ENDPOINT,
    show_default=True,
    help="The address of a running store's etcd API.",
)
@click.option(
    "--cacert", default="", help="The certificate authority that signed the server's certificate, PEM."
)
@click.option("--cert", default="", help="The client's certificate, PEM.")
@click.option("--key", default="", help="Its private key, PEM.")
def save(  # noqa: PLR0917  # click passes the options as keyword arguments
    file: Path,
    data_dir: Path | None,
    member: str | None,
    endpoint: str,
    cacert: str,
    cert: str,
    key: str,
    *,
    salvage: bool,
) -> None:
    """Write a backup of a running store, or of a data directory, to FILE.

    If a majority of a store's members are permanently lost, run this command on each remaining member's data
    directory. Compare the backups with kube store snapshot status, and restore the one with the highest
    revision.
    """
    if file.exists() and not file.is_file():
        raise CommandError(f"{file} exists and is not a file: name another one")
    if salvage and member is None:
        raise click.UsageError("--salvage needs --data-dir and --member")
    if data_dir is not None and is_flag_set("endpoint"):
        raise click.UsageError(
            "--endpoint is for a running store, --data-dir for a stopped one: give one of them"
        )
    if data_dir is None and member is not None:
        raise click.UsageError("--member is only for --data-dir")
    try:
        if data_dir is None:
            run(write_backup_file(file, _backup_from_endpoint(endpoint, cacert, cert, key)))
        else:
            _save_directory(file, data_dir, member, salvage=salvage)
    except (BackupError, DataDirectoryError) as error:
        raise CommandError(str(error)) from None
    click.echo(f"Snapshot saved at {file}")
    if data_dir is not None and any(data_dir.glob("nodes/persistent_volumes/*")):
        click.echo("It lacks the files of the volumes. To save those too, use kube data save.", err=True)


def _save_directory(file: Path, data_dir: Path, member: str | None, *, salvage: bool) -> None:
    if member is not None and os.path.isdir(data_dir):  # noqa: PTH112  # os.path.isdir never raises
        # A salvage must work without store.json.
        try:
            member_id = int(member, 16)
        except ValueError:
            raise CommandError(
                f"--member {member!r}: give an ID, such as 1 for the directory member-1"
            ) from None
    elif (stored := read_store_info(data_dir)) is None:
        raise CommandError(f"{data_dir} contains no store")
    elif stored.standalone:
        member_id = stored.members[0]
    else:
        run(write_backup_file(file, _backup_from_directory(data_dir)))
        return
    run(write_backup_file(file, backup_from_member(data_dir, member_id, salvage=salvage)))
    click.echo(
        f"Saved the data of member {member_id:x} only. Writes that only other members have are missing.",
        err=True,
    )
    if salvage:
        click.echo("If the member is damaged, the writes after the damage are missing too.", err=True)


async def _backup_from_directory(path: Path) -> AsyncGenerator[bytes]:
    """The store runs briefly, so that it recovers every acknowledged write."""
    async with open_store(path) as store:
        for piece in encode_backup(await store.state()):
            yield piece


async def _backup_from_endpoint(endpoint: str, cacert: str, cert: str, key: str) -> AsyncGenerator[bytes]:
    """Yields the chunks of a running store's backup. Raises StoreError or CommandError."""
    scheme, _, address = endpoint.rpartition("://")
    if "," in endpoint:
        raise CommandError(f"{endpoint} has more than one endpoint: name the one to save")
    if scheme not in {"", "http", "https", "unix"}:
        raise CommandError(
            f"{endpoint} is not an endpoint: write HOST:PORT, http://HOST:PORT, https://HOST:PORT or "
            "unix:///PATH"
        )
    if scheme == "https" and not cacert:
        raise CommandError(f"{endpoint} is served with TLS: name its certificate authority with --cacert")
    if scheme == "http" and cacert:
        raise CommandError(f"{endpoint} is served without TLS: leave out --cacert or write https://")
    try:
        require_grpc_dependencies()
        url = endpoint if scheme == "unix" else f"etcd://{address}"
        config = parse_url(url, ca_file=cacert, cert_file=cert, key_file=key)
    except (EtcdURLError, MissingGrpcDependencyError) as error:
        raise CommandError(str(error)) from None
    from kube.etcd.client.store import Etcd3Store  # noqa: PLC0415  # lazy import: needs protobuf

    try:
        store = Etcd3Store(config, SystemClock())
    except EtcdURLError as error:  # raised here if a certificate file can't be read
        raise CommandError(str(error)) from None
    try:
        async for piece in store.snapshot():
            yield piece
    finally:
        await store.aclose()


# ---- status


@snapshot.command()
@click.argument("file", type=_BACKUP_FILE_TYPE)
@click.option(
    "--output",
    "-o",
    "--write-out",
    "-w",
    type=click.Choice(["simple", "table", "json"]),
    default="table",
    show_default=True,
    help="The format of the output.",
)
def status(file: Path, output: str) -> None:
    """Show the hash, revision, number of keys and size of a backup.

    FILE may also come from etcd. As in etcdutl, the number of keys includes old versions of keys and internal
    records such as leases.
    """
    try:
        found = backup_status(file)
    except BackupError as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"cannot read {file}: {error.strerror}") from None
    if not found.has_digest:
        click.echo("The file has no SHA-256: restore it with --skip-hash-check", err=True)
    if output == "json":
        facts = {
            "hash": found.hash,
            "revision": found.revision,
            "totalKey": found.keys,
            "totalSize": found.size,
        }
        click.echo(json.dumps(facts))
        return
    row = (f"{found.hash:x}", str(found.revision), str(found.keys), format_size(found.size))
    click.echo(", ".join(row) if output == "simple" else format_etcdutl_table(_HEADINGS, row))


_HEADINGS: Final = ("HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE")


def format_size(size: int) -> str:
    """Formats a size like etcdutl: in powers of 1000, with at least two significant digits."""
    number, unit = float(size), "B"
    for larger in ("kB", "MB", "GB", "TB"):
        if number < 1000:
            break
        number, unit = number / 1000, larger
    return f"{number:.0f} {unit}" if number >= 10 or unit == "B" else f"{number:.1f} {unit}"


def format_etcdutl_table(headings: tuple[str, ...], row: tuple[str, ...]) -> str:
    """Formats a one-row table like etcdutl, with centred cells."""
    widths = [max(len(each) for each in pair) for pair in zip(headings, row, strict=True)]
    line = "+" + "+".join("-" * (width + 2) for width in widths) + "+"

    def format_row(cells: tuple[str, ...]) -> str:
        return "|" + "|".join(f" {cell:^{width}} " for cell, width in zip(cells, widths, strict=True)) + "|"

    return "\n".join((line, format_row(headings), line, format_row(row), line))


# ---- restore


@snapshot.command()
@click.argument("file", type=_BACKUP_FILE_TYPE)
@click.option(
    "--data-dir",
    required=True,
    type=DATA_DIRECTORY,
    help="The data directory to create.",
)
@click.option(
    "--replicas",
    type=click.Choice(["1", "3", "5"]),
    help="The number of members in --data-dir. kube up or kube store serve runs them all.  [default: 1]",
)
@click.option("--name", default="default", show_default=True, help="This member's name in --initial-cluster.")
@click.option(
    "--initial-cluster",
    default="",
    help="All members of a multi-process store (NAME=URL,…). Use --name to select the one to restore.",
)
@click.option(
    "--initial-cluster-token",
    default="etcd-cluster",
    show_default=True,
    help="The token that the members will be started with.",
)
@click.option(
    "--initial-advertise-peer-urls",
    default="",
    help="This member's URLs. If given, they must equal those in --initial-cluster.",
)
@click.option(
    "--skip-hash-check",
    is_flag=True,
    help="Accept a FILE without a SHA-256 at its end, such as a copy of etcd's member/snap/db.",
)
@click.option(
    "--without-users",
    is_flag=True,
    help="Accept a backup of an etcd that had authentication on, and drop its users and roles. Every client "
    "then has full access.",
)
@click.option(
    "--bump-revision",
    type=click.IntRange(min=0),
    help="Add this number to the revision, and compact the history. Clients that have seen later revisions then read "
    "everything again, instead of missing changes. 0 keeps the backup's revision and history.  "
    "[default: up to the time in microseconds, or 1000000000 with --initial-cluster]",
)
@click.option(
    "--mark-compacted", is_flag=True, help="etcdutl's flag for that compaction, which needs none here."
)
def restore(  # noqa: PLR0917  # click passes the options as keyword arguments
    file: Path,
    data_dir: Path,
    replicas: str | None,
    name: str,
    initial_cluster: str,
    initial_cluster_token: str,
    initial_advertise_peer_urls: str,
    skip_hash_check: bool,
    without_users: bool,
    bump_revision: int | None,
    mark_compacted: bool,
) -> None:
    """Create a new store from the backup in FILE, which may also come from etcd.

    For a multi-process store, restore the same FILE once for each member, with a different --name and the
    same --initial-cluster. The new members get new IDs, so members of the old store can't join them by
    mistake.
    """
    if is_flag_set("name") and not initial_cluster:
        raise click.UsageError("--name needs --initial-cluster")
    if replicas and initial_cluster:
        raise click.UsageError(
            "--replicas is for a store in one process, --initial-cluster for one of several: give one of them"
        )
    if mark_compacted and bump_revision == 0:
        raise click.UsageError("--bump-revision 0 keeps the history: leave out --mark-compacted")
    logging.configure(level="WARNING")
    try:
        peer_urls = parse_initial_cluster(initial_cluster) if initial_cluster else {}
        if initial_cluster:
            given = initial_advertise_peer_urls
            own = parse_urls(given) if given else peer_urls.get(name, ())
            InitialClusterFlags(
                name=name, members=peer_urls, token=initial_cluster_token, advertised=own
            ).validate()
        backup = read_backup(file, skip_hash_check=skip_hash_check)
        _check_users(file, backup, without_users=without_users)
        if bump_revision is None:
            bump_revision = _choose_bump(backup, is_one_of_several=bool(initial_cluster))
        if bump_revision:
            backup = restoring.bump_revision(backup, bump_revision)
        if initial_cluster:
            restoring.restore_member(backup, data_dir, name, peer_urls, initial_cluster_token)
        else:
            restoring.restore_local_store(backup, data_dir, int(replicas or 1))
    except (BackupError, EtcdAddressError, DataDirectoryError) as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"cannot restore {error.filename or file}: {error.strerror}") from None
    click.echo(f"Restored {file} to {data_dir}")
    if bump_revision and not is_flag_set("bump_revision"):
        click.echo("Its revision is raised, and its history compacted. To keep both, pass --bump-revision 0.")


def _choose_bump(backup: Backup, *, is_one_of_several: bool) -> int:
    if is_one_of_several:  # the members are restored at different times, and must get the same revision
        return 1_000_000_000
    saved = backup.contents.state.kv.revision
    return restoring.choose_restored_revision(saved, SystemClock().now()) - saved


def _check_users(file: Path, backup: Backup, *, without_users: bool) -> None:
    users = backup.contents.users
    who = f"{users.users} users and {users.roles} roles"
    if users.enabled and not without_users:
        raise CommandError(
            f"{file} comes from an etcd with authentication ({who}), which this store does not have: any client "
            "that reaches it could read and write everything; add --without-users to restore it anyway"
        )
    if users.users or users.roles or users.enabled:
        click.echo(f"Left out: {who}, which this store does not have", err=True)
