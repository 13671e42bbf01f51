"""``kube envtest``: a folder of programs for ``KUBEBUILDER_ASSETS``."""

import shutil
from pathlib import Path

import click

from kube.cli.flags.kubernetes_version import kubernetes_version_option
from kube.cli.flags.options import controller_names
from kube.cli.stand_ins import PYTHON, write_programs


@click.command()
@click.option(
    "--controllers",
    callback=lambda _, __, text: controller_names(text) if text else (),
    help="The controllers to run, separated by commas: garbagecollector,namespace, or * for all.  [default: none]",
)
@click.option(
    "--nodes",
    default=0,
    type=click.IntRange(min=0),
    metavar="NUMBER",
    help="Add simulated nodes, the scheduler and the controllers of nodes.  [default: none]",
)
@kubernetes_version_option
def envtest(controllers: tuple[str, ...], nodes: int, kubernetes_version: str | None) -> None:
    """Print a folder with etcd and kube-apiserver for the tests of Go operators.

    Use it as: export KUBEBUILDER_ASSETS=$(kube envtest)
    """
    chosen = [f"--nodes={nodes}", f"--controllers={','.join(controllers)}"]
    if kubernetes_version:
        chosen.append(f"--kubernetes-version={kubernetes_version}")
    programs = {
        "etcd": (*PYTHON, "kube.cli.envtest.etcd"),
        "kube-apiserver": (*PYTHON, "kube.cli.envtest.apiserver", *chosen),
    }
    if kubectl := _kubectl():
        programs["kubectl"] = (kubectl,)
    click.echo(write_programs("envtest", programs))


def _kubectl() -> str:
    found = shutil.which("kubectl")
    return str(Path(found).absolute()) if found else ""
