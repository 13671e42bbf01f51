"""Determines which cluster a command operates on.

The order of precedence is ``--kubeconfig``, ``--name``, ``$KUBECONFIG``, the running cluster named default,
and the only running cluster.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click

from kube.cli.clusters import validate_cluster_name
from kube.cli.errors import CommandError, warn
from kube.client.errors import KubeconfigError
from kube.client.kubeconfig import kubeconfig
from kube.cluster.names import DEFAULT, NamedCluster, list_running_clusters

DEFAULT_HELP: Final = "$KUBECONFIG, or else the cluster of kube up"

name_option: Final = click.option(
    "--name",
    callback=validate_cluster_name,
    help=f"A cluster from kube list.  [default: the one in {DEFAULT_HELP}]",
)


def add_cluster_selection_options[C: Callable[..., Any]](function: C) -> C:
    """Adds the ``--name`` and ``--kubeconfig`` options."""
    function = click.option(
        "--kubeconfig",
        type=click.Path(path_type=Path, dir_okay=False),
        help="The administrator's kubeconfig, for any cluster.",
    )(function)
    return name_option(function)


def find_kubeconfig(given: Path | None) -> Path | None:
    """Returns the path of the kubeconfig to use, or None to use $KUBECONFIG. The cluster does not have to be
    a ``kube up`` cluster. Raises CommandError.
    """
    return None if given is None and os.environ.get("KUBECONFIG") else find_kube_up_kubeconfig(given, None)


def find_kube_up_kubeconfig(given: Path | None, name: str | None) -> Path:
    """Returns the kubeconfig path of a ``kube up`` cluster. The file may not exist. Raises CommandError."""
    if given is not None:
        return given.expanduser()
    # Follow $KUBECONFIG only to a `kube up` cluster. Callers create and print credentials, which must not
    # happen for a production cluster.
    if name is None and (path := _kubeconfig_from_environment()):
        return path
    cluster = NamedCluster(name or _default_running_cluster_name())
    return Path((cluster.read_info() or {}).get("kubeconfig", cluster.kubeconfig)).expanduser()


def find_name_from_environment() -> str | None:
    """Returns the name of the running cluster that $KUBECONFIG points to, if there is one."""
    path = _kubeconfig_from_environment()
    names = [each["name"] for each in list_running_clusters() if Path(each["kubeconfig"]) == path]
    if path is not None and not names:
        raise CommandError(
            "the cluster of $KUBECONFIG is not in kube list: start it with --name, or pass --name here"
        )
    return names[0] if names else None


def _default_running_cluster_name() -> str:
    names = [facts["name"] for facts in list_running_clusters()] or [DEFAULT]
    if len(names) > 1 and DEFAULT not in names:
        raise CommandError(
            f"several clusters are running ({', '.join(names)}): set $KUBECONFIG to the file that kube list shows for "
            "one of them"
        )
    return str(names[0])


def _kubeconfig_from_environment() -> Path | None:
    """Returns the kubeconfig file of the ``kube up`` cluster that $KUBECONFIG points to, or None."""
    if not os.environ.get("KUBECONFIG"):
        return None
    config = None
    try:
        config = kubeconfig.load()
        server = config.connection().server
    except KubeconfigError as error:
        if config is not None and config.current_context:  # it is meant for some cluster, as during a test
            raise CommandError(str(error)) from None
        warn([f"$KUBECONFIG is not used: {error}"])
        return None
    for facts in list_running_clusters():
        if facts["server"] == server:
            return Path(facts["kubeconfig"])
    is_own = config.current_context.startswith(NamedCluster().context)
    # `list_running_clusters` misses clusters started without a name. Recognize those by their context.
    if is_own and len(config.files) == len(config.contexts) == 1:
        return config.files[0]
    warn(
        [f"$KUBECONFIG is not used, because its context {config.current_context} is not a cluster of kube up"]
    )
    return None
