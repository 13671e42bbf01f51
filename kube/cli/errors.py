"""Command errors and warnings. An error prints one line to standard error and exits with code 1."""

from collections.abc import Iterable

import click


class CommandError(click.ClickException):
    """An error whose message says what is wrong and, if known, how to fix it."""


def warn(warnings: Iterable[str]) -> None:
    for warning in warnings:
        click.echo(f"Warning: {warning}", err=True)


def error_with_path(path: object, error: Exception) -> CommandError:
    """Prefix the error's message with the path, if a path is given and the message lacks it."""
    return CommandError(str(error) if path is None or str(path) in str(error) else f"{path}: {error}")
