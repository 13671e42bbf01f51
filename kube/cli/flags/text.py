"""The types of flags that take text or an address of this machine."""

from typing import Any, Final

import click


class _Text(click.types.StringParamType):
    """Refuses text that is not UTF-8, which could not be written to messages, logs and files. (Paths are bytes.)"""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text: str = super().convert(value, param, ctx)
        try:
            text.encode()
        except UnicodeEncodeError:
            self.fail(f"{text!r} is not UTF-8", param, ctx)
        return text


class _Host(_Text):
    """Converts a name to the form that DNS and certificates use (RFC 3490)."""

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
    """The items of a list with commas."""
    return tuple(filter(None, map(str.strip, text.split(","))))


def with_checked_texts(command: click.Command) -> click.Command:
    """The same command, with ``TEXT`` in place of click's type for text, also in its subcommands."""
    for parameter in command.params:
        if parameter.type is click.STRING:
            parameter.type = TEXT
    if isinstance(command, click.Group):
        for each in command.commands.values():
            with_checked_texts(each)
    return command
