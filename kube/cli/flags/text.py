"""click parameter types for strings and host names."""

from typing import Any, Final

import click


class _Utf8StringType(click.types.StringParamType):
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


class _IdnaHostParamType(_Utf8StringType):
    """Converts a host name to the ASCII form that DNS and certificates use (IDNA, RFC 3490)."""

    name = "host"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = super().convert(value, param, ctx)
        try:
            return text.encode("idna").decode()
        except UnicodeError:
            self.fail(f"{text!r} is neither an IP address nor a valid host name", param, ctx)


TEXT: Final = _Utf8StringType()
HOST: Final = _IdnaHostParamType()


def split_comma_list(text: str) -> tuple[str, ...]:
    """Splits a comma-separated list, dropping empty items."""
    return tuple(filter(None, map(str.strip, text.split(","))))


def require_utf8_arguments(command: click.Command) -> click.Command:
    """Replaces click's string type with ``TEXT`` in a command and its subcommands, and returns the command."""
    for parameter in command.params:
        if parameter.type is click.STRING:
            parameter.type = TEXT
    if isinstance(command, click.Group):
        for each in command.commands.values():
            require_utf8_arguments(each)
    return command
