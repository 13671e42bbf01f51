"""Generates docs/reference/commands.md from the commands' declarations."""

import argparse
import inspect
import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

import click

from kube.bench.harness import build_parser
from kube.cli.bench import run
from kube.cli.main import kube

HEAD = """# The command line

This page is generated from the code. The command is installed as `kube`, and as `kube-actors`. Most users need only these subcommands:

| To | Run |
|---|---|
| start and stop a cluster | [`kube up`](#kube-up), [`kube down`](#kube-down) |
| find out why a pod does not run | [`kube why`](#kube-why) |
| replace envtest or kind | [`kube envtest`](#kube-envtest), [`kube kind`](#kube-kind) |
| measure a manifest or an operator | [`kube bench run`](#kube-bench-run) |
| find an operator's bugs | [`kube shake`](#kube-shake) |
| ask what a failure or a change would do to a cluster | [`kube simulate`](#kube-simulate) |

An option that several commands share is described once, and linked from the others. `kube help COMMAND` shows a command's options in a terminal.
For completion with the Tab key, add a line to your shell's startup file:

| Shell | Line |
|---|---|
| bash | `eval "$(_KUBE_COMPLETE=bash_source kube)"` |
| zsh | `eval "$(_KUBE_COMPLETE=zsh_source kube)"` |
"""


def text(words: str) -> str:
    """Help as Markdown that shows the same characters."""
    return re.sub(r"([*<|\[])", r"\\\1", " ".join(words.split()))


def row(option: click.Option) -> str:
    names = ", ".join((*option.opts, *option.secondary_opts))
    choices = getattr(option.type, "choices", ())
    value = option.metavar or "|".join(map(str, choices)) or option.type.name.upper().removesuffix(" RANGE")
    usage = (names if option.is_flag or option.count else f"{names} {value}").replace("|", r"\|")
    notes = f" [default: {option.default}]" * (option.show_default is True) + " [required]" * option.required
    return f"| `{usage}` | {text((option.help or '') + notes)} |"


def describe_options(options: list[click.Option], path: str, first_use: dict[str, str]) -> Iterator[str]:
    """Describes an option only at the first command that has it. ``first_use`` maps table rows to commands."""
    rows, links = [], []
    for option in options:
        first = first_use.setdefault(row(option), path)
        if first == path:
            rows.append(row(option))
        else:
            links.append(f"[`{max(option.opts, key=len)}`](#{first.replace(' ', '-')})")
    if rows:
        yield "\n".join(("| Option | Meaning |", "|---|---|", *rows))
    if links:
        yield f"Shared options: {', '.join(links)}"


def describe_bench_run() -> Iterator[str]:
    """This command has a parser of its own."""
    rows = []
    for action in build_parser("run", run)._actions:
        if action.help != argparse.SUPPRESS and action.dest != "help":
            value = action.metavar or "|".join(map(str, action.choices or ())) or action.dest.upper()
            usage = f"{', '.join(action.option_strings)} {'' if action.nargs == 0 else value}".strip()
            meaning = action.help % {"default": PurePosixPath(*Path(str(action.default)).parts)}
            rows.append(f"| `{usage.replace('|', r'\|')}` | {text(meaning)} |")
    yield "## kube bench run"
    yield from map(text, run.__doc__.splitlines()[:1])
    yield "\n".join(("| Option | Meaning |", "|---|---|", *rows))


def sections(command: click.Command, path: str, first_use: dict[str, str]) -> Iterator[str]:
    context = click.Context(command)
    if path != "kube":
        arguments = [each.human_readable_name for each in command.params if isinstance(each, click.Argument)]
        yield f"## {path}"
        if arguments:
            yield f"Arguments: {', '.join(f'`{each}`' for each in arguments)}"
        for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
            is_verbatim = paragraph.startswith("\b")
            yield f"```{paragraph[1:]}\n```" if is_verbatim else text(paragraph)
        options = [each for each in command.params if isinstance(each, click.Option) and not each.hidden]
        yield from describe_options(options, path, first_use)
    if path == "kube bench":
        yield from describe_bench_run()
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from sections(command.get_command(context, name), f"{path} {name}", first_use)


def page() -> str:
    whole = "\n\n".join((HEAD.rstrip(), *sections(kube, "kube", {}))) + "\n"
    # On Windows, the help shows default paths with backslashes.
    return re.sub(r"~\\\S+", lambda found: found[0].replace("\\", "/"), whole)
