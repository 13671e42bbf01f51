"""``kube kind``: writes a directory with a ``kind`` replacement, to be put on the PATH."""

import json

import click

from kube.cli.flags.kubernetes_version import kubernetes_version_option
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
@kubernetes_version_option
@click.option(
    "--feature-gates",
    metavar="NAME=true",
    default="",
    help="Turn feature gates of the API server on or off, separated by commas. They override those of kind's file.",
)
@host_image_option
@click.option(
    "--skip-docker-build",
    is_flag=True,
    help="Also add a program docker that skips docker build for host images, and passes other commands to Docker.",
)
def kind(
    runtime: str,
    kubernetes_version: str | None,
    feature_gates: str,
    host_images: tuple[str, ...],
    skip_docker_build: bool,
) -> None:
    """Print a directory with a kind replacement that creates kube-actors clusters.

    Use it as: PATH=$(kube kind):$PATH
    """
    if host_images:
        from kube.cri.programs.rule_syntax import parse_host_images  # noqa: PLC0415  # lazy import: only this flag needs it

        if runtime == "simulated":
            raise click.UsageError("--host-image needs the runtime process or oci")
        try:
            parse_host_images(host_images)
        except ValueError as error:
            raise click.UsageError(str(error)) from None
    elif skip_docker_build:
        raise click.UsageError("--skip-docker-build is for host images: name them with --host-image")
    gates = _parse_feature_gates(feature_gates, kubernetes_version) if feature_gates else {}
    chosen = json.dumps(
        {
            "runtime": runtime,
            "host_images": host_images,
            "kubernetes_version": kubernetes_version,
            "feature_gates": gates,
        }
    )
    programs = {"kind": (*PYTHON, "kube.cli.kind.program", chosen)}
    if skip_docker_build:
        programs["docker"] = (*PYTHON, "kube.cli.kind.docker", json.dumps(host_images))
    click.echo(write_wrapper_scripts("kind", programs))


def _parse_feature_gates(text: str, version: str | None) -> dict[str, bool]:
    """Parses the gates. Without a version they are checked later, because a node image may choose one."""
    from kube.api.releases.features import resolve_features  # noqa: PLC0415  # lazy import: keeps --help fast
    from kube.cli.flags.switches import parse_bool_pairs  # noqa: PLC0415  # lazy import: keeps --help fast

    gates = dict(parse_bool_pairs("--feature-gates", text))
    if version is not None:
        try:
            resolve_features(version, gates)
        except ValueError as error:
            raise click.UsageError(f"--feature-gates: {error}") from None
    return gates
