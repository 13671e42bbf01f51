"""click parameter types for strings and host names."""

from typing import Any, Final

import click


class _Text(click.types.StringParamType):
    """Rejects strings that are not valid UTF-8, because they could not be written to messages, logs or files.
    Paths are exempt.
    """

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text: str = super().convert(value, param, ctx)
        try:
            text.encode()
        except UnicodeEncodeError:
            self.fail(f"{text!r} is not UTF-8", param, ctx)
        return text


class _Host(_Text):
    """Converts a host name to the ASCII form that DNS and certificates use (IDNA, RFC 3490)."""

    name = "host"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = super().convert(value, param, ctx)
        try:
            return text.encode("idna").decode()
        except UnicodeError:
            self.fail(f"{text!r} is neither an IP address nor a valid host name", param, ctx)


TEXT: Final = _Text()
HOST: Final = _Host()


def listed(text: str) -> tuple[str, ...]:
    """Splits a comma-separated list, dropping empty items."""
    return tuple(filter(None, map(str.strip, text.split(","))))


def with_checked_texts(command: click.Command) -> click.Command:
    """Replaces click's string type with ``TEXT`` in a command and its subcommands, and returns the command."""
    for parameter in command.params:
        if parameter.type is click.STRING:
            parameter.type = TEXT
    if isinstance(command, click.Group):
        for each in command.commands.values():
            with_checked_texts(each)
    return command
