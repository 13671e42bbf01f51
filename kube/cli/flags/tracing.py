"""The tracing flags."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from kube.cli.errors import CommandError
lazy from kube.apimachinery.config_files import ConfigurationError
lazy from kube.tracing import configuration
lazy from kube.tracing.options import TracingOptions


def add_tracing_cli_options[C: Callable[..., Any]](function: C) -> C:
    endpoint = click.option(
        "--tracing-endpoint",
        metavar="URL",
        help="Send OpenTelemetry's traces of all requests to this OTLP receiver, such as http://localhost:4318.",
    )
    file = click.option(
        "--tracing-config-file",
        type=click.Path(path_type=Path, exists=True, dir_okay=False),
        help="A TracingConfiguration: where traces go, and the sampling rate.",
    )
    return endpoint(file(function))


def load_tracing_options(file: Path | None, endpoint: str | None) -> TracingOptions | None:
    """Returns the tracing options from the flags, or None if tracing is off. Raises UsageError or CommandError."""
    if file is None and endpoint is None:
        return None
    if file is not None and endpoint is not None:
        raise click.UsageError("--tracing-config-file names an endpoint too: give only one of the two")
    try:
        if file is not None:
            return configuration.read(file.read_bytes(), str(file))
        return configuration.build_always_sample_options(endpoint or "")
    except ConfigurationError as error:
        raise CommandError(str(error) if file else f"--tracing-endpoint: {error}") from None
