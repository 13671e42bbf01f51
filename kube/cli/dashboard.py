"""``kube dashboard``: asks a running cluster to serve its dashboard, and prints the link."""

import os
import time
from typing import Final

import click

from kube.cli.errors import CommandError
from kube.cli.target import find_name_from_environment, name_option
from kube.cluster.names import DEFAULT, NamedCluster, list_running_clusters

SIGNAL_KEY: Final = "dashboardSignal"
"""The key in a cluster's info file that names the signal on which it starts its dashboard."""
_TIMEOUT_SECONDS: Final = 30


@click.command()
@name_option
def dashboard(name: str | None) -> None:
    """Print the link to the dashboard of a running cluster.

    A cluster that was started without --dashboard begins to serve the page.
    """
    running = {facts["name"]: facts for facts in list_running_clusters()}
    name = name or find_name_from_environment() or (next(iter(running)) if len(running) == 1 else DEFAULT)
    if name not in running:
        choices = (
            f"choose one of {', '.join(running)} with --name"
            if running
            else "start one with kube up --dashboard, which prints the link. This command can't find a "
            "cluster that was started with --kubeconfig and without --name"
        )
        raise CommandError(f'no cluster named "{name}" is running: {choices}')
    cluster, facts = NamedCluster(name), running[name]
    if "dashboard" not in facts:
        if SIGNAL_KEY not in facts:
            raise CommandError(
                f'the cluster "{name}" cannot add a dashboard: start one with kube up --dashboard'
            )
        os.kill(facts["pid"], facts[SIGNAL_KEY])
    for _ in range(_TIMEOUT_SECONDS * 20):
        if not facts or "dashboard" in facts:
            break
        time.sleep(0.05)
        facts = cluster.read_info() or {}
    if "dashboard" not in facts:
        raise CommandError(f'the cluster "{name}" did not start its dashboard: its log says why')
    click.echo(f"Open: {facts['dashboard']}")
