"""Loads what ``MODULE:NAME`` names, as a coroutine function that can run as a container."""

import inspect
from argparse import ArgumentError, ArgumentParser
from functools import partial
from operator import attrgetter

from kube.base.sources import SourceError, import_source
from kube.cri.programs.control import DEFAULT_PORT_VARIABLE
from kube.cri.programs.coroutines import PodFunction
from kube.cri.programs.ports import LOOPBACK
from kube.sdk.programs.program import PodProgram
from kube.sdk.programs.serving import accepts_arguments, is_aiohttp_application


def load_entry_point(target: str) -> PodFunction:
    """Imports the module from the working directory. ``NAME()`` calls a factory or a main function. Raises SourceError."""
    module, _, name = target.rpartition(":")
    attribute = name.removesuffix("()")
    if not module or not all(map(str.isidentifier, attribute.split("."))):
        raise SourceError(
            f"name the program as MODULE:FUNCTION or MODULE:APP, such as shop:app, not {target}"
        )
    loaded = import_source(module)
    try:
        found = attrgetter(attribute)(loaded)
    except AttributeError:
        raise SourceError(f"{module} has no function {attribute}, and no application of that name") from None
    if attribute != name:
        found = found()
        if found is None or isinstance(found, int) or inspect.iscoroutine(found):
            return partial(_finish_main_function, found)
    if not is_aiohttp_application(found):
        if accepts_arguments(found, 1):
            function: PodFunction = found
            return function
        if not accepts_arguments(found, 2) and not accepts_arguments(found, 3):
            hint = (
                f". To call a factory or a main function, write {target}()"
                if accepts_arguments(found, 0)
                else ""
            )
            raise SourceError(
                f"{target} is neither a function of a pod, nor an ASGI, WSGI or aiohttp application{hint}"
            )
    return partial(_serve_application, found)


async def _finish_main_function(result: object, _: PodProgram) -> object:
    return await result if inspect.iscoroutine(result) else result


async def _serve_application(app: object, pod: PodProgram) -> int:
    variables = pod.environment
    parser = ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    default = variables.get("PORT") or variables.get(DEFAULT_PORT_VARIABLE, "8000")
    parser.add_argument("--port", type=int, default=default)
    parser.add_argument("--host", default="0.0.0.0")
    try:
        options, ignored = parser.parse_known_args(pod.args)
    except ArgumentError as error:
        pod.logger.critical("--port and $PORT must be numbers: %s", error.message)
        return 2
    if ignored:
        pod.logger.warning(
            "an application takes only --host and --port, so these arguments are ignored: %s", ignored
        )
    if pod.host != LOOPBACK and options.host != "0.0.0.0":  # simulated nodes reach pods only at that address
        pod.host = options.host
    await pod.serve(app, options.port)
    return 0
