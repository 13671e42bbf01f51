"""The etcd API flags that ``kube store serve`` and ``kube store member`` share."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

import click

from kube.cli.flags.options import log_level_option, output_option

DEFAULT_URL: Final = "http://127.0.0.1:2379"
PEM_FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True)


_API_OPTIONS: Final = (
    click.option(
        "--listen-client-urls",
        default=DEFAULT_URL,
        show_default=True,
        help="The URLs to serve clients at, separated by commas. Port 0 means a free one; unix:///PATH is a Unix socket.",
    ),
    click.option(
        "--advertise-client-urls",
        help="The URLs that the list of members shows; by default those of --listen-client-urls.",
    ),
    click.option("--cert-file", type=PEM_FILE, help="The server's certificate for https URLs, PEM."),
    click.option("--key-file", type=PEM_FILE, help="Its private key, PEM."),
    click.option(
        "--trusted-ca-file",
        type=PEM_FILE,
        help="The CA that signs client certificates, PEM. Clients without a certificate are rejected.",
    ),
    click.option(
        "--client-cert-auth",
        is_flag=True,
        help="Require client certificates. Needs --trusted-ca-file, which already implies this option.",
    ),
    click.option(
        "--listen-metrics-urls",
        default="",
        help="More URLs, which serve only /livez, /readyz, /health, /version and /metrics.",
    ),
    click.option(
        "--auto-compaction-mode",
        type=click.Choice(["periodic", "revision"]),
        default="periodic",
        show_default=True,
        help="Whether --auto-compaction-retention is a duration or a number of revisions.",
    ),
    click.option(
        "--auto-compaction-retention",
        default="0",
        show_default=True,
        help="How much history to keep: a duration such as 1h (periodic mode), or a number (revision mode). "
        "0 keeps all.",
    ),
    click.option(
        "--quota-backend-bytes",
        type=click.IntRange(min=0),
        help="The maximum size of the data in bytes. A store that is larger accepts only deletions. 0 means 2 GiB.",
    ),
    click.option(
        "--max-request-bytes",
        type=click.IntRange(min=1),
        help="The maximum size of a request in bytes; by default 1.5 MiB.",
    ),
    click.option(
        "--max-txn-ops",
        type=click.IntRange(min=1),
        help="The maximum number of operations in a transaction; by default 128.",
    ),
    click.option(
        "--max-concurrent-streams",
        type=click.IntRange(min=1),
        help="The maximum number of simultaneous calls on a connection; by default 10000.",
    ),
    click.option(
        "--grpc-keepalive-min-time",
        default="5s",
        show_default=True,
        help="The minimum interval between a client's keepalive pings. Clients that ping more often are disconnected.",
    ),
    click.option(
        "--grpc-keepalive-interval",
        default="2h",
        show_default=True,
        help="The time after which a silent client is pinged.",
    ),
    click.option(
        "--grpc-keepalive-timeout",
        default="20s",
        show_default=True,
        help="The time in which the client must answer the ping.",
    ),
    output_option,
    log_level_option,
)
"""The options that configure the etcd API. Most are the same as etcd's flags."""


def add_etcd_api_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add ``_API_OPTIONS`` to a command."""
    for option in reversed(_API_OPTIONS):
        command = option(command)
    return command
