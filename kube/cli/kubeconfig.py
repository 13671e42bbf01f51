"""``kube kubeconfig``: a running cluster's credentials, for other programs."""

from pathlib import Path

import click

from kube.base import text
from kube.base.private_files import make_redirected_output_private
from kube.cli.errors import CommandError
from kube.cli.target import find_kube_up_kubeconfig, name_option
from kube.client import errors
from kube.client.kubeconfig import kubeconfig as files
from kube.cluster.names import HOME_KUBECONFIG


@click.command()
@name_option
@click.option(
    "--from",
    "source",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Read this kubeconfig, written by kube up --kubeconfig.",
)
@click.option("--merge", is_flag=True, help="Add the cluster to your kubeconfig as the current context.")
@click.option(
    "--into",
    default=HOME_KUBECONFIG,
    show_default=True,
    type=click.Path(path_type=Path, dir_okay=False),
    help="The file that --merge changes.",
)
def kubeconfig(name: str | None, source: Path | None, merge: bool, into: Path) -> None:
    """Print a running cluster's kubeconfig, or merge it into your own."""
    source = find_kube_up_kubeconfig(source, name)
    try:
        config = files.load(source)
        if not merge:
            make_redirected_output_private()
            click.echo(text.decode_and_normalize_text(source.read_bytes()), nl=False)
            return
        files.merge_into_kubeconfig_file(into.expanduser(), config)
    except errors.ConfigNotFoundError:
        raise CommandError(f"{source} does not exist; start a cluster first: kube up") from None
    except (errors.KubeconfigError, OSError) as error:
        raise CommandError(str(error)) from None
    click.echo(f"Added context {config.current_context} to {into} and made it current.")
