"""Detects the directories of a kubebuilder or operator-sdk project, which is identified by its PROJECT file."""

import re
import shlex
from pathlib import Path
from typing import Any, Final

import click

from kube.cli.flags.options import is_flag_set
from kube.operators.deployment import WEBHOOK_KINDS, find_operator, list_served_webhooks
from kube.operators.errors import OperatorError
from kube.shake import manifests

_DEPLOY_RECIPE: Final = re.compile(r"^deploy:.*\n((?:\t.*\n?)*)", re.MULTILINE)
_KUSTOMIZE_DIRECTORY: Final = re.compile(r"(?:build|-k) +(config/[\w./-]+)")
_NODES: Final = 4
"""Samples often have three replicas with pod anti-affinity, and a change adds a fourth."""


def find_deployed_directory(project: Path) -> Path:
    """Returns the kustomize directory that ``make deploy`` installs. In some projects, config/default is only
    a base that can't be applied on its own.
    """
    makefile = project / "Makefile"
    text = makefile.read_text(encoding="utf-8", errors="replace") if makefile.is_file() else ""
    match _KUSTOMIZE_DIRECTORY.findall("".join(_DEPLOY_RECIPE.findall(text))):
        case [str(name)] if (project / name).is_dir():
            return project / name
    return project / "config/default"


def replace_operator_with_webhooks(flags: dict[str, Any]) -> None:
    """Only in place of its Deployment can the command serve the setup's webhooks. Raises ShakeSetupError."""
    objects = manifests.read_manifests(list(flags["setup"]))
    try:
        found = find_operator(objects, None, "--program IMAGE=COMMAND")
    except OperatorError as error:
        if any(each["kind"] in WEBHOOK_KINDS for each in objects):
            click.echo(f"The command does not serve the setup's webhooks, because {error}.", err=True)
        return
    if found is not None and list_served_webhooks(objects, found):
        flags["image"] = found.container["image"]
        click.echo(f"The command runs in place of {found}, which serves webhooks.", err=True)


def fill_flags_from_project_layout(flags: dict[str, Any]) -> None:
    """Fills in missing flags from the project layout and prints them. Raises UsageError or ShakeSetupError."""
    default, crds, samples = find_deployed_directory(Path()), Path("config/crd"), Path("config/samples")
    is_project = Path("PROJECT").is_file() and default.is_dir()
    taken = []
    if not flags["samples"]:
        if not (is_project and samples.is_dir()):
            raise click.UsageError(
                "give --test or --samples, or run this in a kubebuilder project with config/default and config/samples"
            )
        flags["samples"] = (samples,)
        taken += ["--samples", str(samples)]
        if not is_flag_set("nodes"):
            flags["nodes"] = _NODES
            taken += ["--nodes", str(_NODES)]
    if is_project and not flags["setup"]:
        objects = manifests.read_manifests(default)
        has_crds = any(each["kind"] == "CustomResourceDefinition" for each in objects)
        flags["setup"] = (default,) if has_crds or not crds.is_dir() else (crds, default)
        taken += [word for each in flags["setup"] for word in ("--setup", str(each))]
        if not flags["image"]:
            with manifests.reporting_setup_errors():
                found = find_operator(objects, None, "--program IMAGE=COMMAND")
            if found is None:
                raise click.UsageError(
                    f"no container in {default} is the operator: give --program IMAGE=COMMAND"
                )
            flags["image"] = image = found.container["image"]
            taken += ["--program", f"{image}={shlex.join(flags['operator'])}"]
    if taken:
        click.echo(f"This is a kubebuilder project, so these flags are added: {shlex.join(taken)}", err=True)
