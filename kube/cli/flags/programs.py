"""The ``--program``, ``--programs`` and ``--host-image`` flags, which run host programs for pods."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click

from kube.cli.errors import CommandError
lazy from kube.apimachinery.config_files import ConfigurationError
lazy from kube.cri.programs.preflight import check_rules
lazy from kube.cri.programs.rule_syntax import parse_rule_shorthand, parse_rules

host_image_option: Final = click.option(
    "--host-image",
    "host_images",
    multiple=True,
    metavar="IMAGE[=COMMAND]",
    help="A shorthand for --program 'IMAGE=host-image COMMAND'. If the cluster has real nodes, only they use "
    "it.",
)
assume_success_option: Final = click.option(
    "--assume-success",
    is_flag=True,
    help="Let simulated containers of Jobs exit with 0 although their commands were not run.",
)
require_programs_option: Final = click.option(
    "--require-programs",
    is_flag=True,
    help="If a pod's image has no program, fail with ErrImagePull instead of simulating it.",
)


def add_image_rule_options[C: Callable[..., Any]](function: C) -> C:
    """Adds the ``programs`` and ``programs_file`` options, to be passed to ``load_image_rules``."""
    function = click.option(
        "--programs",
        "programs_file",
        type=click.Path(path_type=Path, exists=True, dir_okay=False),
        help="A YAML file that maps images to programs.",
    )(function)
    return click.option(
        "--program",
        "programs",
        multiple=True,
        metavar="IMAGE=PROGRAM",
        help="What the pods of IMAGE run: a Python MODULE:NAME, a command, a running server's HOST:PORT, or "
        "'host-image COMMAND'. In the last form, a pod's own command overrides COMMAND, so pods can run "
        "anything on this machine. With --runtime process, --program host://PATH allows the image "
        "host://PATH, which runs the executable PATH. Can be repeated.",
    )(function)


def load_image_rules(texts: tuple[str, ...], file: Path | None, *, strict: bool = False) -> tuple[Any, ...]:
    """Returns the ImageRules from the command line, followed by those from the file. With ``strict``, their programs
    must exist. Raises CommandError.
    """
    try:
        rules = tuple(parse_rule_shorthand(text) for text in texts)
    except ValueError as error:
        raise CommandError(f"--program: {error}") from None
    try:
        if file is not None:
            rules += parse_rules(file.read_bytes(), str(file))
        if strict:
            check_rules(rules, strict=True)
        return rules
    except (ConfigurationError, ValueError, OSError) as error:
        raise CommandError(str(error)) from None
