"""``kube store serve``: serves a standalone store over etcd's gRPC API. The flags match etcd's where they
exist there.
"""

from typing import Any

import click

from kube.base import logging
from kube.cli.extra import require_etcd_dependencies
from kube.cli.flags.directory import DATA_DIRECTORY
from kube.cli.runner import exit_on_ctrl_c, run
from kube.cli.store.api import add_etcd_api_options


@click.command()
@click.option("--name", default="default", show_default=True, help="The member's name.")
@click.option(
    "--data-dir",
    type=DATA_DIRECTORY,
    envvar="ETCD_DATA_DIR",
    help="The directory for the data, by default $ETCD_DATA_DIR. Without it, the store is in memory.",
)
@click.option(
    "--replicas",
    type=click.Choice(["1", "3", "5"]),
    help="The number of Raft members, all in this process.  [default: as in --data-dir, or 1]",
)
@add_etcd_api_options
def serve(log_level: str, **flags: Any) -> None:
    """Serve etcd's gRPC API from a store in this process. Ctrl-C stops it.

    It works with etcdctl and other etcd clients. Without --data-dir, all data is lost when the process exits.
    """
    exit_on_ctrl_c()
    require_etcd_dependencies()
    from kube.cli.store.serve_process import serve_store  # noqa: PLC0415  # lazy import: needs the optional etcd dependencies

    logging.configure(level=log_level.upper())
    run(serve_store(flags))
