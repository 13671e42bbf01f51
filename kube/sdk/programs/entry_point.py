"""Loads what ``MODULE:NAME`` names, as a coroutine function that can run as a container."""

import ast
import inspect
import sys
from argparse import ArgumentError, ArgumentParser
from functools import partial
from operator import attrgetter
from typing import Any

from kube.base.sources import SourceError, import_source
from kube.cri.programs.control import DEFAULT_PORT, DEFAULT_PORT_VARIABLE
from kube.cri.programs.coroutines import PodFunction
from kube.cri.programs.ports import LOOPBACK
from kube.sdk.programs.program import PodProgram
from kube.sdk.programs.serving import accepts_arguments, is_aiohttp_application


def load_entry_point(target: str) -> PodFunction:
    """Imports the module from the working directory. ``NAME()`` calls a factory or a main function. Raises SourceError."""
    module, _, name = target.rpartition(":")
    attribute = name.partition("(")[0]
    if not module or not all(map(str.isidentifier, attribute.split("."))):
        raise SourceError(
            f"name the program as MODULE:FUNCTION or MODULE:APP, such as shop:app, not {target}"
        )
    arguments = None if attribute == name else _parse_arguments(name)
    loaded = import_source(module)
    try:
        found = attrgetter(attribute)(loaded)
    except AttributeError:
        raise SourceError(f"{module} has no function {attribute}, and no application of that name") from None
    if arguments is None and _takes_argv(found):
        arguments = [sys.argv[1:]], {}
    if arguments is None and (function := _to_pod_function(found)) is not None:
        return function
    if not callable(found):
        raise SourceError(f"{target} is neither a function, nor an ASGI, WSGI or aiohttp application")
    args, options = arguments or ([], {})
    return partial(_run_result, found(*args, **options))


def _parse_arguments(call: str) -> tuple[list[Any], dict[str, Any]]:
    """As with gunicorn, a factory takes only literals. Raises SourceError."""
    try:
        node: Any = ast.parse(call, mode="eval").body
        options = {each.arg: ast.literal_eval(each.value) for each in node.keywords}
        return [ast.literal_eval(each) for each in node.args], options
    except (SyntaxError, ValueError, AttributeError):
        raise SourceError(f'a factory takes only literals, as in create_app("dev"), not {call}') from None


def _takes_argv(found: object) -> bool:
    """Recognizes the factory of ``python -m aiohttp.web``."""
    return inspect.isfunction(found) and list(inspect.signature(found).parameters) == ["argv"]


def _to_pod_function(found: Any) -> PodFunction | None:
    if not is_aiohttp_application(found) and accepts_arguments(found, 1):
        function: PodFunction = found
        return function
    if is_aiohttp_application(found) or accepts_arguments(found, 2) or accepts_arguments(found, 3):
        return partial(_serve_application, found)
    return None


async def _run_result(result: object, pod: PodProgram) -> object:
    """Takes what a factory or a main function has returned."""
    is_async = inspect.iscoroutine(result)
    if inspect.iscoroutine(result):
        result = await result
    if (function := _to_pod_function(result)) is not None:
        return await function(pod)
    if is_async or result is None:
        return result
    if isinstance(result, int):
        return int(result)
    sys.stderr.write(f"{result}\n")  # as sys.exit does in a console script
    return 1


async def _serve_application(app: object, pod: PodProgram) -> int:
    variables = pod.environment
    parser = ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    default = variables.get("PORT") or variables.get(DEFAULT_PORT_VARIABLE) or DEFAULT_PORT
    parser.add_argument("--port", type=int, default=default)
    parser.add_argument("--host", default="0.0.0.0")
    parser.add_argument("--threads", type=int, default=10)
    # The variable wins, because the pod's argument may be meant for each of a real server's workers.
    overrides = [f"--threads={threads}"] if (threads := variables.get("WSGI_THREADS")) else []
    try:
        options, ignored = parser.parse_known_args([*pod.args, *overrides])
    except ArgumentError as error:
        pod.logger.critical("--threads, $WSGI_THREADS, --port and $PORT must be numbers: %s", error.message)
        return 2
    if ignored:
        pod.logger.warning(
            "an application takes only --host, --port and --threads, so these arguments are ignored: %s",
            ignored,
        )
    if pod.host != LOOPBACK and options.host != "0.0.0.0":  # simulated nodes reach pods only at that address
        pod.host = options.host
    await pod.serve(app, options.port, threads=options.threads)
    return 0
