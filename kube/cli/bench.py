"""``kube bench``: finds the benchmarks, and hands its arguments to their command."""

import sys
from importlib import import_module
from pathlib import Path

import click

PACKAGE = Path(__file__).parents[1]


@click.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench(arguments: tuple[str, ...]) -> None:
    # A wheel keeps the folder `benchmarks` inside this package, so that it takes no name in the user's environment.
    bundled = PACKAGE / "bundled"
    sys.path.insert(0, str(bundled if bundled.is_dir() else PACKAGE.parent))
    import_module("benchmarks.command").main(list(arguments))
