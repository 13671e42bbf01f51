"""``kube list`` and ``kube down``."""

import contextlib
import json
import os
import signal
import time
from itertools import count
from typing import Any, Final

import click

from kube.base.process.pids import has_process_exited
from kube.base.table import format_table
from kube.cli.errors import CommandError, warn
from kube.cli.flags.options import output_option
from kube.cluster.names import (
    DEFAULT,
    EMBEDDED_KEY,
    NamedCluster,
    check_cluster_name,
    list_known_clusters,
    list_running_clusters,
)

_POLL_SECONDS: Final = 0.05
_QUIET_POLLS: Final = 100
COLUMNS: Final = ("name", "status", "server", "nodes", "store", "kubeconfig")


def validate_cluster_name(_context: click.Context, _parameter: click.Parameter, value: Any) -> Any:
    """A click callback. Raises click.BadParameter."""
    names = (value,) if isinstance(value, str) else value or ()
    for name in names:
        try:
            check_cluster_name(name)
        except ValueError as error:
            raise click.BadParameter(str(error)) from None
    return value


@click.command("list")
@output_option
def list_(output: str) -> None:
    """List the clusters of this user on this machine.

    A cluster with the status "died" exited without being stopped. kube down removes it from the list.
    """
    known = [
        {**facts, "status": "running" if cluster.is_running(facts) else "died"}
        for cluster, facts in list_known_clusters()
    ]
    if output == "json":
        click.echo(json.dumps(known))
        return
    if not known:
        click.echo("No clusters found. Start one with: kube up, or give an embedded one a name=", err=True)
        return
    click.echo(format_table(COLUMNS, ([str(each[name]) for name in COLUMNS] for each in known)))


@click.command()
@click.argument("names", metavar="[NAME]...", nargs=-1, callback=validate_cluster_name)
@click.option("--all", "everything", is_flag=True, help="Stop all clusters of this user on this machine.")
def down(names: tuple[str, ...], everything: bool) -> None:
    """Stop clusters and wait for them to exit. Without a NAME, stop the cluster named default, unless others run too.

    An in-memory cluster loses all its data. A cluster with --data-dir or --store keeps its data for the next
    start.
    """
    if everything:
        names = tuple(cluster.name for cluster, _ in list_known_clusters())
    elif not names:
        running = [each["name"] for each in list_running_clusters()]
        if len(running) > 1:
            raise CommandError(
                f"several clusters are running ({', '.join(running)}): name one, as in kube down {running[-1]}, or pass --all"
            )
        names = (DEFAULT,)
    for name in names:
        _stop_cluster(NamedCluster(name), skip_embedded=everything)


def _stop_cluster(cluster: NamedCluster, *, skip_embedded: bool) -> None:
    """Stops the cluster and waits for it to exit. Raises CommandError."""
    facts = cluster.read_info()
    if facts is None:
        others = ", ".join(each["name"] for each in list_running_clusters())
        hint = f" These are: {others}" if others else ""
        click.echo(f'No cluster with the name "{cluster.name}" is running.{hint}', err=True)
        return
    if not cluster.is_running(facts):
        cluster.unregister_unless_name_reused(facts)
        log = f" Its log is {cluster.log}" if cluster.log.expanduser().exists() else ""
        click.echo(f'The cluster "{cluster.name}" had already stopped.{log}')
        return
    pid = facts["pid"]
    if facts.get(EMBEDDED_KEY):
        message = f'the cluster "{cluster.name}" is embedded in the process {pid}, and runs until you stop that program'
        if not skip_embedded:
            raise CommandError(message)
        warn([message])
        return
    ended = has_process_exited(facts["process"]) if facts["process"] else False
    if ended is None:  # the process runs on another host that shares this home directory
        raise CommandError(f'"{cluster.name}" runs on another machine or in another container: stop it there')
    if not ended:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
    for polls in count():
        if not cluster.is_running(facts):
            break
        if polls == _QUIET_POLLS:
            click.echo(
                f'Waiting for "{cluster.name}", whose pods get their grace periods. To kill them: kill -INT {pid}',
                err=True,
            )
        time.sleep(_POLL_SECONDS)
    cluster.unregister_unless_name_reused(facts)
    click.echo(f'Stopped the cluster "{cluster.name}".')
