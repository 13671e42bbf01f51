"""Implements ``kube store snapshot``: saves and restores backups."""

import contextlib
import os
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import NamedTuple

import click

from kube.actors.runtime.system import ActorSystem
from kube.actors.store_member import start_store_member_actors
from kube.base.chance import SeededRandom
from kube.base.clock import StallTolerantClock, SystemClock
from kube.base.durable_files import replace_durably
from kube.base.output_files import require_replaceable
from kube.cli.errors import CommandError
from kube.etcd.backup.file import SIGNATURE, Backup, encode_backup, read_backup, rebuild_snapshot_from_storage
from kube.etcd.backup.restore import build_restored_snapshot, bump_revision, restored_cluster_id
from kube.etcd.client.config import EtcdURLError, parse_url
from kube.etcd.member.bootstrap import InitialClusterFlags
from kube.etcd.protobuf.extra import MissingGrpcDependencyError, require_grpc_dependencies
from kube.etcd.urls import parse_initial_cluster, parse_urls
from kube.store.administration import MemberInfo
from kube.store.config import StoreConfig
from kube.store.errors import StoreError
from kube.store.local import LocalStore
from kube.store.membership import build_initial_members, cluster_id, compute_member_id
from kube.store.raft.messages import ConfState
from kube.store.wal.directory import open_store, read_member, read_store_info, restore_store
from kube.store.wal.disk import DataDirectoryError


async def write_backup_file(file: Path, pieces: AsyncGenerator[bytes, None]) -> None:
    """Writes the chunks to a temporary file and renames it, so that ``file`` is never incomplete. Raises
    CommandError.
    """
    part = file.with_name(f"{file.name}.part")
    try:
        require_replaceable(file, SIGNATURE, "a backup")
    except OSError as error:
        raise CommandError(f"cannot write {file}: {error.strerror}") from None
    try:
        with open(os.open(part, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as out:  # noqa: ASYNC230, PTH123  # no other task needs the loop
            async with contextlib.aclosing(pieces):
                async for piece in pieces:
                    out.write(piece)
        replace_durably(part, file)
    except StoreError as error:
        part.unlink(missing_ok=True)
        raise CommandError(f"the store sent no snapshot: {error}") from None
    except OSError as error:
        part.unlink(missing_ok=True)
        raise CommandError(f"cannot write {error.filename or file}: {error.strerror}") from None
    except BaseException:
        part.unlink(missing_ok=True)
        raise


async def backup_from_endpoint(
    endpoint: str, cacert: str, cert: str, key: str
) -> AsyncGenerator[bytes, None]:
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


def select_member_to_back_up(path: Path, given: str | None) -> int | None:
    """Returns the ID of the member to back up, or None to back up the whole store. Raises CommandError."""
    if given is not None and os.path.isdir(path):  # noqa: PTH112  # os.path.isdir never raises
        # A salvage must work without store.json.
        try:
            return int(given, 16)
        except ValueError:
            raise CommandError(
                f"--member {given!r}: give an ID, such as 1 for the directory member-1"
            ) from None
    try:
        stored = read_store_info(path)
    except DataDirectoryError as error:
        raise CommandError(str(error)) from None
    if stored is None:
        raise CommandError(f"{path} contains no store")
    return stored.members[0] if stored.standalone else None


async def backup_from_member(path: Path, member: int, *, salvage: bool) -> AsyncGenerator[bytes, None]:
    """Yields a backup of one member's data without starting it. Writes that only other members received are missing."""
    try:
        storage = read_member(path, member, SeededRandom.system(), salvage=salvage)
    except DataDirectoryError as error:
        raise CommandError(str(error)) from None
    if salvage and not storage.last_index():
        raise CommandError(f"member {member:x} has no readable data: try another member, or restore a backup")
    for piece in encode_backup(rebuild_snapshot_from_storage(storage)):
        yield piece
    click.echo(
        f"Saved the data of member {member:x} only. Writes that only other members have are missing.",
        err=True,
    )
    if salvage:
        click.echo("If the member is damaged, the writes after the damage are missing too.", err=True)


async def backup_from_directory(path: Path) -> AsyncGenerator[bytes, None]:
    """Yields a backup of a data directory. The store is started briefly, so that it recovers every
    acknowledged write.
    """
    rng = SeededRandom.system()
    try:
        stored = read_store_info(path)
        if stored is None:
            raise CommandError(f"{path} contains no store")
        directory = open_store(path, len(stored.members), rng)
    except DataDirectoryError as error:
        raise CommandError(str(error)) from None
    guard = StallTolerantClock(SystemClock())
    guard.start()
    store = LocalStore(StoreConfig(replicas=len(stored.members)), guard, rng, directory=directory)
    try:
        async with ActorSystem(clock=guard, rng=rng) as system:
            await start_store_member_actors(system, store)
            for piece in encode_backup(await store.state()):
                yield piece
            await store.aclose()
    finally:
        directory.close()
        guard.stop()


# ---- restore


class BackupSource(NamedTuple):
    """A backup file that is not read yet, so that a command can validate its other arguments first."""

    file: Path
    skip_hash_check: bool
    without_users: bool
    bump_revision: int

    def read(self) -> Backup:
        """Reads and validates the backup. Raises CommandError, BackupError or OSError."""
        backup = read_backup(self.file, skip_hash_check=self.skip_hash_check)
        users = backup.contents.users
        if users.users or users.roles or users.enabled:
            who = f"{users.users} users and {users.roles} roles"
            if users.enabled and not self.without_users:
                raise CommandError(
                    f"{self.file} comes from an etcd with authentication ({who}), which this store does not "
                    "have: any client that reaches it could read and write everything; add --without-users "
                    "to restore it anyway"
                )
            click.echo(f"Left out: {who}, which this store does not have", err=True)
        return bump_revision(backup, self.bump_revision) if self.bump_revision else backup


def restore_local_store(file: BackupSource, data_dir: Path, replicas: int) -> None:
    """Restores a store whose members all run in one process. Raises DataDirectoryError or the errors of
    ``BackupSource.read``.
    """
    state = file.read().contents.state
    voters = tuple(range(1, replicas + 1))
    restore_store(data_dir, voters, build_restored_snapshot(state, ConfState(voters)), SeededRandom.system())


def restore_member(  # noqa: PLR0917  # mirrors the command's flags
    file: BackupSource, data_dir: Path, name: str, initial_cluster: str, token: str, advertised: str
) -> None:
    """Restores one member of a multi-process store. Raises AddressError, DataDirectoryError or the errors of
    ``BackupSource.read``.
    """
    urls = parse_initial_cluster(initial_cluster)
    own = parse_urls(advertised) if advertised else urls.get(name, ())
    InitialClusterFlags(name=name, members=urls, token=token, advertised=own).validate()
    members: tuple[MemberInfo, ...] = build_initial_members(urls, token)
    voters = tuple(member.id for member in members)
    backup = file.read()
    initial = build_restored_snapshot(backup.contents.state, ConfState(voters), members=members)
    cluster = restored_cluster_id(backup.digest, cluster_id(voters))
    restore_store(
        data_dir, (compute_member_id(urls[name], token),), initial, SeededRandom.system(), cluster_id=cluster
    )
