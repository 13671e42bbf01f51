"""Loads what ``MODULE:NAME`` names, as a coroutine function that can run as a container."""

import ast
import inspect
import sys
from argparse import ArgumentError, ArgumentParser
from functools import partial
from operator import attrgetter
from typing import Any, Final

from kube.base.sources import SourceError, import_application
from kube.cri.programs.control import DEFAULT_PORT, DEFAULT_PORT_VARIABLE
from kube.cri.programs.coroutines import PodFunction
from kube.cri.programs.ports import LOOPBACK
from kube.cri.programs.rules import split_app
from kube.sdk.programs.interfaces import adapt_application, guess_interface, takes_argv
from kube.sdk.programs.program import PodProgram
from kube.sdk.programs.serving import accepts_arguments

_ARGUMENT_COUNTS: Final = frozendict({"coroutine": 1, "asgi2": 1, "wsgi": 2, "asgi": 3})
_GUESS_NOTE: Final = (
    "It was called with the pod, like a coroutine function. If it is an application, set interface in its rule "
    "to wsgi, asgi, asgi2 or aiohttp. If it is a factory, write its call, as in main:create_app()."
)


def load_entry_point(target: str, interface: str = "auto") -> PodFunction:
    """Imports the module from the working directory. ``NAME()`` calls a factory or a main function. Raises SourceError."""
    module, name = split_app(target)
    attribute = name.partition("(")[0]
    if not module or not all(map(str.isidentifier, attribute.split("."))):
        raise SourceError(
            f"name the program as MODULE:FUNCTION or MODULE:APP, such as shop:app, not {target}"
        )
    arguments = None if attribute == name else _parse_arguments(name)
    loaded = import_application(module)
    try:
        found = attrgetter(attribute)(loaded)
    except AttributeError:
        raise SourceError(f"{module} has no function {attribute}, and no application of that name") from None
    if arguments is None and interface == "auto" and takes_argv(found):
        arguments = [sys.argv[1:]], {}
    if arguments is None and (function := _to_pod_function(found, interface)) is not None:
        return function
    if not callable(found):
        raise SourceError(f"{target} is neither a function, nor an ASGI, WSGI or aiohttp application")
    if arguments is None and not accepts_arguments(found, 0):
        if interface != "aiohttp":
            raise SourceError(
                f"{target} does not fit the interface {interface}: set interface in its rule to wsgi, asgi, asgi2, "
                f'aiohttp or coroutine, or give a factory its arguments, as in {attribute}("dev")'
            )
        arguments = [sys.argv[1:]], {}
    args, options = arguments or ([], {})
    return partial(_run_result, found(*args, **options), interface)


def _parse_arguments(call: str) -> tuple[list[Any], dict[str, Any]]:
    """As with gunicorn, a factory takes only literals. Raises SourceError."""
    try:
        node: Any = ast.parse(call, mode="eval").body
        options = {each.arg: ast.literal_eval(each.value) for each in node.keywords}
        return [ast.literal_eval(each) for each in node.args], options
    except SyntaxError, ValueError, AttributeError:
        raise SourceError(f'a factory takes only literals, as in create_app("dev"), not {call}') from None


def _to_pod_function(found: Any, interface: str) -> PodFunction | None:
    guess = guess_interface(found)
    if interface == "auto":
        if guess == "coroutine":
            return partial(_run_guessed_function, found)
        interface = guess
    elif interface != guess:
        count = _ARGUMENT_COUNTS.get(interface)
        if (
            count is None
            or not accepts_arguments(found, count)
            or (not guess and accepts_arguments(found, 0))
        ):
            return None
    if interface == "coroutine":
        function: PodFunction = found
        return function
    return partial(_serve_application, adapt_application(found, interface)) if interface else None


async def _run_guessed_function(function: Any, pod: PodProgram) -> object:
    try:
        started = function(pod)
        result = await started if inspect.isawaitable(started) else None
    except Exception as error:
        if not inspect.iscoroutinefunction(function) or accepts_arguments(function, 2):
            error.add_note(_GUESS_NOTE)
        raise
    if not inspect.isawaitable(started):
        sys.stderr.write(
            f"Error: {function!r} is not a coroutine function: define it with async def. {_GUESS_NOTE}\n"
        )
        return 1
    if guess_interface(result) in ("wsgi", "asgi", "aiohttp"):
        sys.stderr.write(f"Error: {function!r} has returned an application. {_GUESS_NOTE}\n")
        return 1
    return result


async def _run_result(result: object, interface: str, pod: PodProgram) -> object:
    """Takes what a factory or a main function has returned."""
    is_async = inspect.iscoroutine(result)
    if inspect.iscoroutine(result):
        result = await result
    if (function := _to_pod_function(result, interface)) is not None:
        return await function(pod)
    if interface != "auto":
        sys.stderr.write(
            f"Error: the factory has returned {result!r}, which does not fit the interface {interface}\n"
        )
        return 1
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
    elif options.host in (LOOPBACK, "localhost"):
        pod.logger.warning(
            "on a simulated node, other pods reach this server in spite of --host %s", options.host
        )
    await pod.serve(app, options.port, threads=options.threads)
    return 0
