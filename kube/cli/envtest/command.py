"""``kube envtest``: writes a directory of binaries for envtest and for similar tools with other layouts."""

import re
import shutil
import sys
from pathlib import Path
from typing import Final

import click

from kube.base.version import KUBERNETES_VERSIONS, get_go_architecture, minor_version
from kube.cli.errors import CommandError, warn
from kube.cli.flags.options import parse_controller_names
from kube.cli.flags.programs import assume_success_option
from kube.cli.stand_ins import PYTHON, is_existing_non_wrapper_file, write_wrapper_scripts

_LAYOUTS: Final = frozendict(
    {
        "plain": "",
        "setup-envtest": "k8s/{}",
        "download-binary-assets": "{}",
        "kube-api-test": "k8s/{}",
    }
)
"""The subdirectory in which each tool looks for the binaries. ``{}`` is a name such as 1.37.0-linux-amd64."""
_NO_KUBECTL: Final = ("sh", "-c", "echo 'install kubectl, and run kube envtest again' >&2; exit 1")


@click.command()
@click.option(
    "--controllers",
    callback=lambda _, __, text: parse_controller_names(text) if text else (),
    help="The controllers to run, such as garbagecollector,namespace. Use * for all.  [default: none]",
)
@click.option(
    "--nodes",
    default=0,
    type=click.IntRange(min=0),
    metavar="NUMBER",
    help="Add simulated nodes, the scheduler, and the controllers nodeipam and nodelifecycle.  [default: "
    "none]",
)
@assume_success_option
@click.option(
    "--kubernetes-version",
    "version",
    metavar="VERSION",
    help=f"The version of the API, {KUBERNETES_VERSIONS[0]} to {KUBERNETES_VERSIONS[-1]}. A patch number affects only "
    f"a folder name (see --layout).  [default: {KUBERNETES_VERSIONS[-1]}]",
)
@click.option(
    "--dir",
    "root",
    type=click.Path(path_type=Path, file_okay=False),
    help="Where to write the binaries.  [default: in ~/.cache/kube-actors]",
)
@click.option(
    "--layout",
    default="plain",
    show_default=True,
    type=click.Choice(list(_LAYOUTS)),
    help="Write the binaries to the subfolder of --dir where the named tool looks. plain uses --dir itself.",
)
def envtest(
    *,
    controllers: tuple[str, ...],
    nodes: int,
    assume_success: bool,
    version: str | None,
    root: Path | None,
    layout: str,
) -> None:
    """Print a directory with etcd and kube-apiserver binaries for operator tests.

    Set TEST_ASSET_ETCD and TEST_ASSET_KUBE_APISERVER to these two files.
    """
    chosen = [f"--nodes={nodes}", f"--controllers={','.join(controllers)}"]
    if assume_success:
        if not nodes:
            raise click.UsageError("--assume-success needs --nodes, because no pod runs without them")
        chosen.append("--assume-success=true")
    release = _version_with_patch_number(version or KUBERNETES_VERSIONS[-1])
    if version:
        chosen.append(f"--kubernetes-version={minor_version(version)}")
    programs: dict[str, tuple[str, ...]] = {
        "etcd": (*PYTHON, "kube.cli.envtest.etcd"),
        "kube-apiserver": (*PYTHON, "kube.cli.envtest.apiserver", *chosen),
    }
    if root is None and layout != "plain":
        raise click.UsageError(f"--layout {layout} needs --dir: the folder in which that tool looks")
    name = f"{release}-{sys.platform}-{get_go_architecture()}"
    folder = None if root is None else root.expanduser().absolute() / _LAYOUTS[layout].format(name)
    if kubectl := _kubectl_command(folder, layout):
        programs["kubectl"] = kubectl
    folder = write_wrapper_scripts("envtest", programs, folder)
    if layout != "plain":
        others = sorted(
            each for each in folder.parent.glob("*/kube-apiserver") if is_existing_non_wrapper_file(each)
        )
        warn(
            f"{each.parent} has the real programs, and may be chosen instead: move it away" for each in others
        )
    click.echo(folder)


def _version_with_patch_number(version: str) -> str:
    """Returns the version with a patch number, as used in directory names."""
    try:
        minor = minor_version(version)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="'--kubernetes-version'") from None
    patch = re.fullmatch(r"v?\d+\.\d+\.(\d+)", version)
    return f"{minor}.{patch[1] if patch else 0}"


def _kubectl_command(folder: Path | None, layout: str) -> tuple[str, ...]:
    """Returns the command for the ``kubectl`` wrapper script, or () if no script should be written."""
    found = shutil.which("kubectl")
    if folder is not None:
        own = folder / "kubectl"
        # Never overwrite a real kubectl, and never write a wrapper that would call itself.
        if is_existing_non_wrapper_file(own) or (found and Path(found).resolve() == own.resolve()):
            return ()
    if found:
        return (str(Path(found).absolute()),)
    if layout == "kube-api-test":
        raise CommandError("kube-api-test runs kubectl at each start: put kubectl on the PATH")
    return (
        _NO_KUBECTL if layout == "download-binary-assets" else ()
    )  # without kubectl, envtest would download all binaries again, so provide a stub
