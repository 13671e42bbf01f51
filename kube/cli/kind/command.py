"""``kube kind``: writes a directory with a ``kind`` replacement, to be put on the PATH."""

import json

import click

from kube.cli.flags.programs import host_image_option
from kube.cli.stand_ins import PYTHON, write_wrapper_scripts


@click.command()
@click.option(
    "--runtime",
    type=click.Choice(("oci", "process", "simulated")),
    default="oci",
    show_default=True,
    help="What runs the containers: oci pulls images, process runs only host images, and simulated runs nothing.",
)
@host_image_option
@click.option(
    "--skip-docker-build",
    is_flag=True,
    help="Also add a program docker that skips docker build for host images, and passes other commands to Docker.",
)
def kind(runtime: str, host_images: tuple[str, ...], skip_docker_build: bool) -> None:
    """Print a directory with a kind replacement that creates kube-actors clusters.

    Use it as: PATH=$(kube kind):$PATH
    """
    if host_images:
        from kube.cri.host_image_rules import parse_host_images  # noqa: PLC0415  # lazy import: only this flag needs it

        if runtime == "simulated":
            raise click.UsageError("--host-image needs the runtime process or oci")
        try:
            parse_host_images(host_images)
        except ValueError as error:
            raise click.UsageError(str(error)) from None
    elif skip_docker_build:
        raise click.UsageError("--skip-docker-build is for host images: name them with --host-image")
    chosen = json.dumps({"runtime": runtime, "host_images": host_images})
    programs = {"kind": (*PYTHON, "kube.cli.kind.program", chosen)}
    if skip_docker_build:
        programs["docker"] = (*PYTHON, "kube.cli.kind.docker", json.dumps(host_images))
    click.echo(write_wrapper_scripts("kind", programs))
