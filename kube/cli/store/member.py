"""``kube store member``: runs one member of a store whose other members run elsewhere. Most flags match etcd's."""

from typing import Any, Final

import click

from kube.base import logging
from kube.cli.errors import CommandError
from kube.cli.extra import require_etcd_dependencies
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.runner import exit_on_ctrl_c, run
from kube.cli.store.api import PEM_FILE, add_etcd_api_options
from kube.etcd.urls import EtcdAddressError

DEFAULT_PEER_URL: Final = "http://127.0.0.1:2380"


@click.command()
@click.option("--name", default="default", show_default=True, help="The member's name.")
@click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    envvar="ETCD_DATA_DIR",
    help="The directory for the data, by default $ETCD_DATA_DIR. Without it, the member is in memory and can't be started again.",
)
@click.option(
    "--listen-peer-urls",
    default=DEFAULT_PEER_URL,
    show_default=True,
    help="The URLs at which this member listens for other members.",
)
@click.option(
    "--initial-advertise-peer-urls",
    help="The URLs at which the others reach this member; by default those of --listen-peer-urls.",
)
@click.option(
    "--initial-cluster",
    help="All members of the new store: NAME=URL,NAME=URL,… By default only this one.",
)
@click.option(
    "--initial-cluster-state",
    type=click.Choice(["new", "existing"]),
    default="new",
    show_default=True,
    help="Pass existing to join a running store, to which the member must have been added before.",
)
@click.option(
    "--initial-cluster-token",
    default="etcd-cluster",
    show_default=True,
    help="Used to derive the IDs of the store and its members. Give each store its own token, so that no "
    "member joins the wrong store.",
)
@click.option("--peer-cert-file", type=PEM_FILE, help="This member's certificate for its peers, PEM.")
@click.option("--peer-key-file", type=PEM_FILE, help="Its private key, PEM.")
@click.option(
    "--peer-trusted-ca-file", type=PEM_FILE, help="The CA that signs the members' certificates, PEM."
)
@click.option(
    "--peer-client-cert-auth",
    is_flag=True,
    help="Reject peer connections without a certificate from that CA.",
)
@click.option(
    "--snapshot-count",
    default=10_000,
    show_default=True,
    type=click.IntRange(min=1),
    help="The number of log entries between two snapshots.",
)
@click.option(
    "--heartbeat-interval",
    default=40,
    show_default=True,
    type=click.IntRange(min=1),
    help="Milliseconds between the leader's heartbeats.",
)
@click.option(
    "--election-timeout",
    default=200,
    show_default=True,
    type=click.IntRange(min=5),
    help="Milliseconds without a heartbeat after which a member starts an election. The actual time is random, up to 1.5 times this.",
)
@click.option(
    "--strict-reconfig-check/--no-strict-reconfig-check",
    default=True,
    show_default=True,
    help="Reject membership changes that would leave the running members without a quorum.",
)
@add_etcd_api_options
def member(log_level: str, **flags: Any) -> None:
    """Run one member of a store whose other members run elsewhere, and serve etcd's gRPC API. Ctrl-C stops
    it.

    Every member of a new store is started with the same --initial-cluster.
    """
    exit_on_ctrl_c()
    require_etcd_dependencies()
    from kube.cli.store.member_flags import run_member  # noqa: PLC0415  # lazy import: needs the optional etcd dependencies

    logging.configure(level=log_level.upper())
    try:
        run(run_member(flags))
    except EtcdAddressError as error:
        raise CommandError(str(error)) from None
