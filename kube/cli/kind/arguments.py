"""Rewrites a command line from the syntax of Go's cobra, which kind uses, to that of click."""

from collections.abc import Iterator, Sequence

import click

from kube.cli.envtest import pflag


def rewrite_arguments(root: click.Command, arguments: Sequence[str]) -> list[str]:
    """Handles what only cobra accepts: flags before the subcommand, ``-n=NAME``, ``--retain=false`` and the
    command ``help``. Raises UsageError.
    """
    is_switch = {name: option.is_flag for option in _list_options(root) for name in option.opts}
    words, flags, rest = list[str](), list[str](), iter(arguments)
    for argument in rest:
        name, equals, value = argument.partition("=")
        if argument == "--":
            return [*words, *flags, "--", *rest]
        if not argument.startswith("-"):
            words.append(argument)
        elif name not in is_switch:
            flags.append(argument)
        elif is_switch[name]:
            flags = [each for each in flags if each != name]
            if not equals or pflag.convert_flag_value(name.lstrip("-"), value, pflag.parse_bool):
                flags.append(name)
        elif (given := value if equals else next(rest, None)) is None:
            raise click.UsageError(f"flag needs an argument: {name}")
        else:
            flags += [name, given]
    if words[:1] == ["help"] or not (words or flags):
        return [*words[1:], "--help"]
    return words + flags


def _list_options(command: click.Command) -> Iterator[click.Option]:
    yield from (each for each in command.params if isinstance(each, click.Option))
    if isinstance(command, click.Group):
        for each in command.commands.values():
            yield from _list_options(each)
