"""The ``kube init`` command."""

import os
import shlex
import shutil
from pathlib import Path
from typing import Final

import click

from kube.base.extras import build_pip_install_command
from kube.cli.errors import CommandError

PACKAGE: Final = Path(__file__).parents[1]
TEMPLATES: Final = {
    "operator": ("controller", ("pytest", "mypy"), "pytest"),
    "services": ("services", ("pytest",), "pytest"),
    "jobs": ("jobs", ("fastapi", "pytest"), "uvicorn service:app"),
    "web": ("web", ("fastapi", "uvicorn"), "uvicorn app:app"),
    "workers": ("workers", ("fastapi",), "uvicorn gateway:app --timeout-graceful-shutdown 5"),
    "what-if": ("what-if", (), "kube simulate today.yaml autoscaled.yaml"),
    "benchmark": ("benchmark", (), "kube bench run workload.yaml"),
}
"""Maps each template to its directory in ``examples``, the packages that it needs, and the command that runs it."""


@click.command()
@click.argument("template", type=click.Choice(list(TEMPLATES)))
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False))
def init(template: str, directory: Path) -> None:
    """Write a small project into DIRECTORY. No file is overwritten.

    \b
    operator   a custom resource class, its controller, tests and manifests
    services   a front end, an API and a database whose pods are coroutines
    jobs       a FastAPI service whose Jobs outlive releases, stops and crashes
    web        a FastAPI application with a cluster inside
    workers    a FastAPI application that runs Jobs and autoscaled workers
    what-if    scenarios for kube simulate, with a dump of a cluster
    benchmark  a workload file for kube bench run, with an application
    """  # noqa: D301  # \b keeps click from wrapping the table
    folder, packages, command = TEMPLATES[template]
    bundled = PACKAGE / "bundled"  # only a wheel has it
    source = (bundled if bundled.is_dir() else PACKAGE.parent) / "examples" / folder
    names = sorted(each.name for each in source.iterdir() if each.is_file() and not each.name.startswith("."))
    directory = directory.expanduser()
    if taken := [name for name in names if os.path.lexists(directory / name)]:
        raise CommandError(f"{directory} already has {', '.join(taken)}: choose a new directory")
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for name in names:
            shutil.copyfile(source / name, directory / name)
    except OSError as error:
        raise CommandError(
            f"cannot write to {directory}: {error.strerror}; choose another directory"
        ) from None
    click.echo(f"Wrote {', '.join(names)}. Next:")
    if packages:
        click.echo(f"  {build_pip_install_command(*packages)}")
    separator = ";" if os.name == "nt" else " &&"  # the PowerShell that comes with Windows has no &&
    click.echo(f"  cd {shlex.quote(str(directory))}{separator} {command}")
