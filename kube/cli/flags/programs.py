"""The ``--program``, ``--programs`` and ``--host-image`` flags, which run host programs for pods."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from kube.cli.errors import CommandError

C = TypeVar("C", bound=Callable[..., Any])

host_image_option: Final = click.option(
    "--host-image",
    "host_images",
    multiple=True,
    metavar="IMAGE[=COMMAND]",
    help="Let this machine's files and the current virtual environment stand in for an image, with the runtime process "
    "or oci. * matches any text, and COMMAND is the image's entry point. Can be repeated.",
)


def add_image_rule_options(function: C) -> C:
    """Adds the ``programs`` and ``programs_file`` options, to be passed to ``load_image_rules``."""
    function = click.option(
        "--programs",
        "programs_file",
        type=click.Path(path_type=Path, exists=True, dir_okay=False),
        help="A YAML file with such rules. Each has an image, and a command or an address.",
    )(function)
    return click.option(
        "--program",
        "programs",
        multiple=True,
        metavar="IMAGE=COMMAND",
        help="Run this command on the host for simulated pods with this image, or send the requests to their ports to "
        "HOST:PORT, if that is given instead. With --runtime process, host://PROGRAM allows pods to name this program as "
        "their image. Can be repeated.",
    )(function)


def load_image_rules(texts: tuple[str, ...], file: Path | None) -> tuple[Any, ...]:
    """Returns the ImageRules from the command line, followed by those from the file. Raises CommandError."""
    from kube.cri.programs.rules import parse_rule_shorthand, parse_rules  # noqa: PLC0415  # lazy import: only these flags need it

    try:
        rules = tuple(parse_rule_shorthand(text) for text in texts)
    except ValueError as error:
        raise CommandError(f"--program: {error}") from None
    try:
        return rules if file is None else rules + parse_rules(file.read_bytes(), str(file))
    except (ValueError, OSError) as error:
        raise CommandError(str(error)) from None
