"""``kube token``: tokens for machines that join a cluster."""

import json
from collections.abc import Awaitable, Callable
from pathlib import Path

import click

from kube.apimachinery.errors import ApiError
from kube.base.clock import SystemClock
from kube.base.table import format_table
from kube.cli.errors import CommandError, error_with_path
from kube.cli.flags.leader_election import DURATION
from kube.cli.flags.options import output_option
from kube.cli.runner import run
from kube.cli.target import add_cluster_selection_options, find_kube_up_kubeconfig
from kube.client.errors import ConfigNotFoundError, KubeconfigError
from kube.client.http.transport import HTTPTransport
from kube.client.kubeconfig import kubeconfig as files
from kube.client.kubeconfig.connection import Connection
from kube.client.typed import TypedClient
from kube.cluster.nodes.errors import NodeError
from kube.cluster.nodes.join import token_calls


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
def token() -> None:
    """Create, list and delete the tokens that machines use to join a cluster."""


@token.command()
@add_cluster_selection_options
@click.option(
    "--ttl",
    default="24h",
    show_default=True,
    type=DURATION,
    help="The time until the token expires, as in 2h30m. With 0s it never does.",
)
@click.option("--description", default="", help="What the token is for. kube token list shows it.")
def create(name: str | None, kubeconfig: Path | None, ttl: float, description: str) -> None:
    """Create a token, and print a kube join command that uses it."""
    if ttl < 0:
        raise click.BadParameter("the TTL must not be negative", param_hint="--ttl")
    made = _run_with_client(
        name,
        kubeconfig,
        lambda client, connection, now: token_calls.create_join_token(
            client, connection, now, ttl, description
        ),
    )
    click.echo(f"kube join {made.host} --token {made.token}")
    if made.is_local:
        why = "To join others, start the cluster with kube up --host 0.0.0.0"
        click.echo(f"Only this machine reaches {made.host}. {why}", err=True)


@token.command("list")
@add_cluster_selection_options
@output_option
def list_(name: str | None, kubeconfig: Path | None, output: str) -> None:
    """List a cluster's token IDs (the part before the dot). The rest of a token is secret."""
    rows = _run_with_client(name, kubeconfig, lambda client, _, now: token_calls.list_tokens(client, now))
    if output == "json":
        click.echo(json.dumps(rows))
    elif rows:
        click.echo(format_table(token_calls.COLUMNS, (tuple(row.values()) for row in rows)))
    else:
        click.echo("No tokens found. Create one with: kube token create", err=True)


@token.command()
@add_cluster_selection_options
@click.argument("tokens", metavar="TOKEN...", nargs=-1, required=True)
def delete(name: str | None, kubeconfig: Path | None, tokens: tuple[str, ...]) -> None:
    """Delete tokens, so that no more machines can join with them. Nodes that have already joined are not
    affected.

    A TOKEN is the whole token or the part before the dot.
    """
    ids = [each.partition(".")[0] for each in tokens]
    _run_with_client(
        name, kubeconfig, lambda client, _connection, _now: token_calls.delete_tokens(client, ids)
    )
    for each in ids:
        click.echo(f"Deleted the token {each}.")


def _run_with_client[T](
    name: str | None, path: Path | None, work: Callable[[TypedClient, Connection, float], Awaitable[T]]
) -> T:
    """Calls ``work`` with a client, its connection and the current time. Raises CommandError."""
    path = find_kube_up_kubeconfig(path, name)

    async def call_with_client() -> T:
        connection = files.load(path).checked_connection()
        transport = HTTPTransport(connection)
        try:
            return await work(TypedClient(transport), connection, SystemClock().now())
        finally:
            await transport.aclose()

    try:
        return run(call_with_client())
    except ConfigNotFoundError:
        raise CommandError(f"{path} does not exist; start a cluster first: kube up") from None
    except KubeconfigError as error:
        raise error_with_path(path, error) from None
    except NodeError as error:
        raise CommandError(str(error)) from None
    except ApiError as error:
        raise CommandError(error.message) from None
