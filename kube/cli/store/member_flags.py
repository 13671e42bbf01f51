"""Runs ``kube store member``: turns its flags into a member, serves it, and handles signals."""

import asyncio
import contextlib
import json
import sys
from typing import Any, Final

import click

from kube.actors.store_process import MemberProcess, MemberSettings, RunningMember
from kube.cli.errors import CommandError
from kube.cli.runner import install_stop_handlers, run_until_stopped
from kube.cli.store.serving import EtcdApiServer, ServedUrls
from kube.etcd.member.bootstrap import BootstrapError
from kube.etcd.peer.listener import PeerListenError
from kube.etcd.tls import TLSFiles
from kube.etcd.urls import parse_urls
from kube.store.config import StoreConfig
from kube.store.wal.disk import DataDirectoryError

TICKS_PER_HEARTBEAT: Final = 2
"""The number of Raft ticks per heartbeat. Election timeouts are a random number of ticks, so shorter ticks
make it less likely that two members time out together.
"""
MAX_ELECTION_MS: Final = 50_000
"""The maximum election timeout, as in etcd."""


async def run_member(flags: dict[str, Any]) -> None:
    """Runs the member until it is signalled to stop. Raises AddressError or CommandError."""
    api = EtcdApiServer(flags)
    settings = MemberSettings(
        name=flags["name"],
        data_dir=flags["data_dir"],
        listen_urls=parse_urls(flags["listen_peer_urls"]),
        advertised_urls=parse_urls(flags["initial_advertise_peer_urls"] or flags["listen_peer_urls"]),
        initial_cluster=flags["initial_cluster"] or "",
        token=flags["initial_cluster_token"],
        joins=flags["initial_cluster_state"] == "existing",
        strict_reconfig_check=flags["strict_reconfig_check"],
        store=_build_store_config(flags, api.limits),
        peer_tls=_peer_tls_files(flags),
    )
    stopped = _StopSignalEvent()
    install_stop_handlers(stopped.handle_signal)
    async with stopped, contextlib.AsyncExitStack() as parts:
        process = MemberProcess(settings, parts, stop=stopped.set, waiting=_print_waiting_message)
        try:
            member = await process.start()
        except (BootstrapError, DataDirectoryError) as error:
            raise CommandError(str(error)) from None
        except PeerListenError as error:
            raise CommandError(f"{error}; choose another address with --listen-peer-urls") from None
        served = await api.serve_store(member.store, process.clock, parts)
        process.announce(served.advertised)
        process.tasks.start(api.run_auto_compaction(member.store, process.clock), name="auto-compaction")
        _print_ready_message(flags, member, served)
        stopped.mark_started()
        await run_until_stopped(stopped, member.system.wait())
        if process.is_removed:
            raise CommandError(f"member {settings.name} ({member.id:x}) was removed from the cluster")


def _peer_tls_files(flags: dict[str, Any]) -> TLSFiles | None:
    """Returns the peer TLS files, or None if no certificates are given. Raises CommandError."""
    given = [flags[name] for name in ("peer_cert_file", "peer_key_file", "peer_trusted_ca_file")]
    if not any(given):
        if flags["peer_client_cert_auth"]:
            raise CommandError(
                "--peer-client-cert-auth needs --peer-cert-file, --peer-key-file, --peer-trusted-ca-file"
            )
        return None
    if not all(given):
        raise CommandError(
            "--peer-cert-file, --peer-key-file and --peer-trusted-ca-file must be given together"
        )
    cert, key, ca = given
    return TLSFiles(cert, key, ca, client_cert_auth=flags["peer_client_cert_auth"])


def _build_store_config(flags: dict[str, Any], limits: dict[str, Any]) -> StoreConfig:
    """Builds the store configuration. Raises CommandError if the election timeout is out of range."""
    heartbeat, election = flags["heartbeat_interval"], flags["election_timeout"]
    if election > MAX_ELECTION_MS:
        raise CommandError(
            f"--election-timeout {election} is too long: the store could not work for that time after it "
            f"lost its leader; give at most {MAX_ELECTION_MS} ms"
        )
    if election < 5 * heartbeat:
        raise CommandError(
            f"--election-timeout {election} is less than five times --heartbeat-interval {heartbeat}: one "
            "late heartbeat would already cause an election"
        )
    return StoreConfig(
        tick=heartbeat / 1000 / TICKS_PER_HEARTBEAT,
        heartbeat_ticks=TICKS_PER_HEARTBEAT,
        election_ticks=round(election * TICKS_PER_HEARTBEAT / heartbeat),
        snapshot_entries=flags["snapshot_count"],
        catch_up_entries=max(1, flags["snapshot_count"] // 2),
        **limits,
    )


class _StopSignalEvent(asyncio.Event):
    """An event that is set when the process gets a stop signal."""

    def __init__(self) -> None:
        super().__init__()
        self._starting = asyncio.current_task()

    def handle_signal(self) -> None:
        self.set()
        if self._starting is not None:
            # Startup could otherwise wait a long time for other members.
            self._starting.cancel()

    def mark_started(self) -> None:
        self._starting = None

    async def __aenter__(self) -> None:
        """Needed for ``async with``; nothing to do."""

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: object
    ) -> bool:
        return isinstance(error, asyncio.CancelledError) and self._starting is not None and self.is_set()


def _print_waiting_message(url: str) -> None:
    click.echo(f"Waiting for {url}: a store in memory starts when all its members are running", err=True)


def _print_ready_message(flags: dict[str, Any], member: RunningMember, served: ServedUrls) -> None:
    data_dir = flags["data_dir"]
    if flags["output"] == "json":
        facts = {
            "name": flags["name"],
            "member": f"{member.id:x}",
            "cluster": f"{member.cluster_id:x}",
            "peers": list(member.peer_urls),
            "endpoints": served.clients,
            "metrics": served.metrics,
            "dataDir": None if data_dir is None else str(data_dir),
        }
        click.echo(json.dumps(facts))
    else:
        where = "in memory: it can't be started again" if data_dir is None else f"in {data_dir}"
        click.echo(
            f"Member {flags['name']} ({member.id:x}) serves etcd's API at "
            f"{', '.join(served.clients)}, its peers at {', '.join(member.peer_urls)} ({where})"
        )
    sys.stdout.flush()
