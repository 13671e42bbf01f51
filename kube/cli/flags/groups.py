"""Help output that groups the flags, for commands that have many."""

from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

import click


class GroupedCommand(click.Command):
    """A command whose ``--help`` shows all flag groups and whose ``-h`` shows only the first.

    ``groups`` maps each title to glob patterns of flags. A flag belongs to the first group that matches.
    """

    def __init__(self, *args: Any, groups: Mapping[str, Sequence[str]], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._groups = groups
        self.params.append(
            click.Option(
                ["-h"],
                is_flag=True,
                is_eager=True,
                expose_value=False,
                hidden=True,
                callback=self._show_brief_help,
            )
        )

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for title, rows in self._group_help_records(ctx).items():
            with formatter.section(title):
                formatter.write_dl(rows)
        formatter.write(f"\n{ctx.command_path} -h shows only the common options.\n")

    def _show_brief_help(self, ctx: click.Context, _: click.Parameter, wanted: bool) -> None:
        if wanted:
            formatter = ctx.make_formatter()
            self.format_usage(ctx, formatter)
            self.format_help_text(ctx, formatter)
            title, rows = next(iter(self._group_help_records(ctx).items()))
            with formatter.section(title):
                formatter.write_dl(rows)
            click.echo(f"{formatter.getvalue()}\n{ctx.command_path} --help shows all options.")
            ctx.exit()

    def _group_help_records(self, ctx: click.Context) -> dict[str, list[tuple[str, str]]]:
        left = {each.opts[0]: row for each in self.get_params(ctx) if (row := each.get_help_record(ctx))}
        return {
            title: [
                left.pop(flag) for pattern in patterns for flag in tuple(left) if fnmatchcase(flag, pattern)
            ]
            for title, patterns in self._groups.items()
        }
