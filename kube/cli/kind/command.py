"""``kube kind``: writes a directory with a ``kind`` replacement, to be put on the PATH."""

import json
from pathlib import Path

import click

from kube.cli.flags.kubernetes_version import kubernetes_version_option
from kube.cli.flags.programs import (
    add_image_rule_options,
    assume_success_option,
    host_image_option,
    load_image_rules,
    require_programs_option,
)
from kube.cli.stand_ins import PYTHON, write_wrapper_scripts
lazy from kube.api.releases.features import resolve_features
lazy from kube.cli.flags.switches import parse_bool_pairs
lazy from kube.cri.programs.rule_syntax import parse_host_images


@click.command()
@click.option(
    "--runtime",
    type=click.Choice(("oci", "process", "simulated")),
    default="oci",
    show_default=True,
    help="What runs the containers: oci pulls images, process runs your programs in containers, and "
    "simulated runs your programs as plain processes.",
)
@kubernetes_version_option
@click.option(
    "--feature-gates",
    metavar="NAME=true",
    default="",
    help="A comma-separated list of the API server's feature gates, each true or false. They override those "
    "in kind's config file.",
)
@add_image_rule_options
@require_programs_option
@host_image_option
@click.option(
    "--simulation",
    "simulation_file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A YAML file that says what simulated pods do, as for kube up. It needs --runtime simulated.",
)
@assume_success_option
@click.option(
    "--skip-docker-build",
    is_flag=True,
    help="Add a docker wrapper to the directory. It skips docker build for images that have a program, and "
    "passes other commands to Docker.",
)
def kind(
    *,
    runtime: str,
    kubernetes_version: str | None,
    feature_gates: str,
    programs: tuple[str, ...],
    programs_file: Path | None,
    require_programs: bool,
    host_images: tuple[str, ...],
    simulation_file: Path | None,
    assume_success: bool,
    skip_docker_build: bool,
) -> None:
    """Print a directory with a replacement for kind. The replacement creates kube-actors clusters.

    Use it as: PATH=$(kube kind):$PATH
    """
    images = []
    if programs or programs_file or host_images:
        images = _list_images_with_rules(runtime, programs, programs_file, host_images)
    if skip_docker_build and not images:
        raise click.UsageError(
            "--skip-docker-build is for host images: name them with --host-image or --programs"
        )
    if require_programs and not (images and runtime == "simulated"):
        raise click.UsageError("--require-programs needs --runtime simulated, and --programs or --host-image")
    if assume_success and runtime != "simulated":
        raise click.UsageError("--assume-success needs --runtime simulated")
    if simulation_file is not None:
        _check_simulation(simulation_file, runtime)
    gates = _parse_feature_gates(feature_gates, kubernetes_version) if feature_gates else {}
    chosen = json.dumps(
        {
            "runtime": runtime,
            "host_images": host_images,
            "programs": programs,
            "programs_file": None if programs_file is None else str(programs_file.absolute()),
            "require_programs": require_programs,
            "simulation_file": None if simulation_file is None else str(simulation_file.absolute()),
            "assume_success": assume_success,
            "kubernetes_version": kubernetes_version,
            "feature_gates": gates,
        }
    )
    wrappers = {"kind": (*PYTHON, "kube.cli.kind.program", chosen)}
    if skip_docker_build:
        wrappers["docker"] = (*PYTHON, "kube.cli.kind.docker", json.dumps(images))
    click.echo(write_wrapper_scripts("kind", wrappers))


def _check_simulation(file: Path, runtime: str) -> None:
    from kube.cli.kind.settings import read_simulation  # noqa: PLC0415  # lazy import: only --simulation needs it

    if runtime != "simulated":
        raise click.UsageError("--simulation needs --runtime simulated")
    read_simulation(file)


def _list_images_with_rules(
    runtime: str, programs: tuple[str, ...], file: Path | None, host_images: tuple[str, ...]
) -> list[str]:
    """Also checks the rules, so that a mistake is reported before a suite starts."""
    try:
        rules = (*load_image_rules(programs, file), *parse_host_images(host_images))
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    if runtime == "oci" and (ignored := [each.image for each in rules if not each.host_image]):
        raise click.UsageError(
            f"the runtime oci would pull {', '.join(ignored)}, because it uses only the rules of host images: "
            "add --runtime process or --runtime simulated"
        )
    return [each.image for each in rules if not each.is_host_or_python_reference]


def _parse_feature_gates(text: str, version: str | None) -> dict[str, bool]:
    """Parses the gates. Without a version they are checked later, because a node image may choose one."""
    gates = dict(parse_bool_pairs("--feature-gates", text))
    if version is not None:
        try:
            resolve_features(version, gates)
        except ValueError as error:
            raise click.UsageError(f"--feature-gates: {error}") from None
    return gates
