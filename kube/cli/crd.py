"""The ``kube crd`` command."""

import sys
import traceback
from contextlib import redirect_stdout
from importlib import import_module
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType

import click

from kube.apimachinery.yaml import writer
from kube.client.classes.model import CustomResource, get_class_options
from kube.sdk.crd.definition import build_crd, group_versions, to_manifest


@click.command()
@click.argument("sources", nargs=-1, required=True, metavar="SOURCE...")
def crd(sources: tuple[str, ...]) -> None:
    """Print the CRDs of CustomResource classes as YAML.

    A SOURCE is a Python file or a module, which is imported. It stands for all the classes that it defines,
    unless :CLASS follows. Versions of one kind share a CRD, and the first is the storage version.

    \b
    kube crd websites.py | kubectl apply --server-side -f -
    kube crd shop.api:Website
    """  # noqa: D301  # \b keeps click from wrapping the examples
    classes = [each for source in sources for each in _find_classes(source)]
    try:
        documents = [writer.write(to_manifest(build_crd(*each))) for each in group_versions(classes)]
    except TypeError as error:
        raise click.ClickException(str(error)) from None
    click.echo("---\n".join(documents).encode(), nl=False)


def _find_classes(source: str) -> list[type[CustomResource]]:
    place, _, name = source.rpartition(":")
    if not (place and name.isidentifier()):  # a Windows path has a colon too
        place, name = source, ""
    module = _import_source(place)
    found = {
        key: value
        for key, value in vars(module).items()
        if isinstance(value, type) and issubclass(value, CustomResource) and value is not CustomResource
    }
    if name in found:
        return [found[name]]
    own = [each for each in found.values() if each.__module__ == module.__name__ and not _is_base_class(each)]
    if name or not own:
        what = f"has no CustomResource class {name}" if name else "defines no CustomResource class"
        choices = ", ".join(f"{place}:{each}" for each in found)
        raise click.ClickException(f"{place} {what}{choices and f': name one of {choices}'}")
    return own


def _is_base_class(cls: type[CustomResource]) -> bool:
    """Returns whether a class only passes something on to other classes, such as their group."""
    has_fields = len(cls.__struct_fields__) > len(CustomResource.__struct_fields__)
    return bool(cls.__subclasses__()) and not (has_fields and "group" in get_class_options(cls))


def _import_source(place: str) -> ModuleType:
    path = Path(place).expanduser()
    is_file = path.suffix == ".py" or path.is_file() or not all(map(str.isidentifier, place.split(".")))
    if is_file and not path.is_file():
        raise click.ClickException(f"{place} is not a file: pass a Python file, or a module such as shop.api")
    sys.path.insert(0, str(path.absolute().parent if is_file else Path.cwd()))
    try:
        with redirect_stdout(sys.stderr):  # what the module prints is not a part of the YAML
            return _run_file(path) if is_file else import_module(place)
    except (Exception, SystemExit) as error:  # noqa: BLE001  # the user's code may raise anything
        frames = [each for each in traceback.extract_tb(error.__traceback__) if each.name == "<module>"]
        where = f"{frames[-1].filename}, line {frames[-1].lineno}: " if frames else ""
        hint = ". Pass a file of a package by its module name" if "relative import" in str(error) else ""
        raise click.ClickException(
            f"can't import {place}: {where}{type(error).__name__}: {error}{hint}"
        ) from None


def _run_file(path: Path) -> ModuleType:
    # The file's own name may be taken, as that of operator.py or types.py is.
    name = f"_crd_source_{path.resolve()}".replace(".", "_")
    if name not in sys.modules:
        module = sys.modules[name] = ModuleType(name)
        module.__file__, module.__package__ = str(path), ""
        SourceFileLoader(name, str(path)).exec_module(module)
    return sys.modules[name]
