"""Gives the interpreter of ``kube program`` the state that an application finds under its usual server."""

import logging.config
import pkgutil
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Final

from uvicorn.config import LOGGING_CONFIG

_SERVER_MODULES: Final = ("kube.sdk.programs.wsgi", "kube.sdk.programs.logger", "kube.cri.programs.network")


def prepare_interpreter(module: str, args: Sequence[str]) -> None:
    sys.argv[:] = [module, *args]
    # Flask applications take their handlers from gunicorn's logger.
    loggers = LOGGING_CONFIG["loggers"]
    logging.config.dictConfig(LOGGING_CONFIG | {"loggers": loggers | {"gunicorn.error": loggers["uvicorn"]}})
    _release_package_name(Path(module).parent.absolute())


def _release_package_name(directory: Path) -> None:
    """Lets an application import its own module ``kube``. Our loaded modules are still found by their full names."""
    spec = PathFinder.find_spec("kube", [str(directory)])
    if spec is None or spec.origin is None or (directory / "kube/sdk/programs").is_dir():
        return
    for name in _SERVER_MODULES:
        import_module(name)
    del sys.modules["kube"]
    for each in pkgutil.iter_modules(spec.submodule_search_locations or [], "kube."):
        sys.modules.pop(each.name, None)
