"""``kube bench``: finds the benchmarks, and hands its arguments to their command."""

import sys
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path

import click

PACKAGE = Path(__file__).parents[1]


@click.command(add_help_option=False, context_settings={"ignore_unknown_options": True})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def bench(arguments: tuple[str, ...]) -> None:
    if "benchmarks" not in sys.modules:
        _import_benchmarks()
    import_module("benchmarks.command").main(list(arguments))


def _import_benchmarks() -> None:
    """Import the package ``benchmarks`` from its folder, whatever else has that name on ``sys.path``."""
    # A wheel keeps the folder inside this package, so that it takes no name in the user's environment.
    bundled = PACKAGE / "bundled"
    folder = (bundled if bundled.is_dir() else PACKAGE.parent) / "benchmarks"
    spec = spec_from_file_location("benchmarks", folder / "__init__.py")
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[spec.name] = module_from_spec(spec)
    spec.loader.exec_module(module)
