"""``kube bench``: locates the benchmarks package and passes the arguments to its command."""

import sys
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

import click

PACKAGE = Path(__file__).parents[1]


class _PassthroughCommand(click.Command):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Stores the arguments unparsed. click's parser would drop the ``--`` in ``kube bench NAME -- COMMAND``."""
        ctx.params["arguments"] = tuple(args)
        return []


@click.command(cls=_PassthroughCommand, add_help_option=False)
def bench(arguments: tuple[str, ...]) -> None:
    """Run benchmarks, and compare their results. Use --help to list the benchmarks, or NAME --help for one of them."""
    if "benchmarks" not in sys.modules:
        _import_benchmarks()
    import_module("benchmarks.command").main(list(arguments))


def _import_benchmarks() -> None:
    """Imports the ``benchmarks`` package by path, ignoring any other package of that name on ``sys.path``."""
    # A wheel ships the benchmarks in kube/bundled, to avoid installing a top-level `benchmarks` package.
    bundled = PACKAGE / "bundled"
    folder = (bundled if bundled.is_dir() else PACKAGE.parent) / "benchmarks"
    spec = spec_from_file_location("benchmarks", folder / "__init__.py")
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[spec.name] = module_from_spec(spec)
    spec.loader.exec_module(module)
