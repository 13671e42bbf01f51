"""The ``kube version`` command."""

import json
import platform

import click

from kube.base.version import KUBERNETES_GIT_VERSION, VERSION
from kube.cli.flags.options import output_option


@click.command()
@output_option
def version(output: str) -> None:
    """Print the version of this program and the Kubernetes version that it implements."""
    if output == "json":
        facts = {
            "version": VERSION,
            "kubernetesVersion": KUBERNETES_GIT_VERSION,
            "pythonVersion": platform.python_version(),
        }
        click.echo(json.dumps(facts))
        return
    click.echo(
        f"kube-actors {VERSION} (Kubernetes {KUBERNETES_GIT_VERSION}, Python {platform.python_version()})"
    )
