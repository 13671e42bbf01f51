"""Help output that groups the flags, for commands that have many."""

from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any, Final

import click

_SHOWS_ALL: Final = "kube.help.all"


class GroupedCommand(click.Command):
    """A command whose ``--help`` shows only the first group of flags, unless ``--all`` is given too.

    ``groups`` maps each title to glob patterns of flags. A flag belongs to the first group that matches.
    """

    def __init__(self, *args: Any, groups: Mapping[str, Sequence[str]], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._groups = groups

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        if "--all" in args and not set(ctx.help_option_names).isdisjoint(args):
            ctx.meta[_SHOWS_ALL] = True
            args = ["--help"]
        return super().parse_args(ctx, args)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for title, rows in self._group_help_records(ctx).items():
            with formatter.section(title):
                formatter.write_dl(rows)
            if _SHOWS_ALL not in ctx.meta:
                formatter.write(f"\n{ctx.command_path} --help --all shows all options.\n")
                return

    def _group_help_records(self, ctx: click.Context) -> dict[str, list[tuple[str, str]]]:
        left = {each.opts[0]: row for each in self.get_params(ctx) if (row := each.get_help_record(ctx))}
        return {
            title: [
                left.pop(flag) for pattern in patterns for flag in tuple(left) if fnmatchcase(flag, pattern)
            ]
            for title, patterns in self._groups.items()
        }
