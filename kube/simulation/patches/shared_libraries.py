"""Names the libraries that containers have shared, unless they are known to be safe."""

import ast
import inspect
import json
import sys
import traceback
import warnings
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from kube.base.cache import memoize
from kube.simulation.network.rule_usage import ImportAttempt, RuleUsage
from kube.simulation.patches.private_modules import PrivateModules
from kube.simulation.scope import is_user_file

_SAFE: Final = frozenset(
    {
        *("aiohttp", "fastapi", "flask", "hypercorn", "quart", "starlette", "uvicorn", "werkzeug"),
        *("aio_pika", "aiosqlite", "asyncpg", "httpx", "nats", "redis", "requests", "websockets"),
        *("aiofiles", "aiolimiter", "anyio", "cachetools", "msgspec", "pydantic", "pydantic_settings"),
        *("kube", "pytest", "tenacity", "typing_extensions", "yarl"),
    }
)
"""In ordinary use, these keep settings and data in objects that the application creates."""
_STATEFUL_NAMES: Final = {
    "yaml": {
        "add_constructor",
        "add_multi_constructor",
        "add_representer",
        "add_implicit_resolver",
        "YAMLObject",
    },
}
"""These libraries count only if the code uses one of the names, because most programs leave no state in them."""
_SEPARABLE_THOUGH_COMPILED: Final = frozenset({"yaml"})
_INSEPARABLE: Final = {
    "fcntl": "a container that has ended keeps its file locks",
    "filelock": "a container that has ended keeps its file locks",
    "numpy.random": "containers share its global generator, which does not follow the seed",
    "scipy.stats": "containers share NumPy's global generator, which does not follow the seed",
    "sentry_sdk": "containers share the hooks that it adds to other libraries",
    "sse_starlette": "its streams do not end when their container gets SIGTERM",
}
"""A submodule counts if it is loaded, and a container's code imports its package."""
# Libraries outlast a run, so the containers of earlier runs count too.
_USERS: Final[Counter[str]] = Counter()
_IMPORTED: Final[dict[tuple[str, str], Mapping[str, str]]] = {}
"""The environment variables with which each application was last imported successfully."""


def describe_shared_libraries(
    usage: RuleUsage, containers: Collection[PrivateModules], fresh: Sequence[str], checked: Sequence[str]
) -> Iterator[str]:
    """Yields lines for pytest's summary. Call it once, at the end of a run."""
    of_applications: Counter[str] = Counter()
    of_fresh_libraries: Counter[str] = Counter()
    unknown_fresh = set(fresh).difference(_SAFE, checked)
    for container in containers:
        own = [each for name, each in container.modules.items() if name.partition(".")[0] not in fresh]
        of_applications.update(_select_packages(_find_imports(own)) - container.packages.difference(fresh))
        # A container's own copy of a library can still keep its state in a second one.
        copies = [each for name, each in container.modules.items() if name.partition(".")[0] in unknown_fresh]
        of_fresh_libraries.update(_select_packages(_find_imports(copies)) - container.packages)
    of_functions: Counter[str] = Counter()
    for function in usage.functions:
        of_functions.update(_find_libraries_of_function(function))
    _IMPORTED.update((each.application, each.variables) for each in usage.attempts if each.error is None)
    for attempt in usage.attempts:
        if attempt.error is None or _is_io_error(attempt.error):
            continue
        package = attempt.application[1].partition(":")[0].partition(".")[0]
        library = _find_raising_library(attempt.error, {package, *fresh})
        if library is not None:
            of_applications[library] += 1  # a failed import leaves no module behind
        if attempt.application in _IMPORTED:
            yield from _describe_failed_import(attempt, library, fresh)
    _USERS.update((of_applications | of_fresh_libraries) + of_functions)
    yield from _describe_inseparable({*of_applications, *of_functions}.difference(checked), fresh)
    # Coroutine functions share even the libraries in fresh_modules.
    shared = (of_applications.keys() - fresh) | of_fresh_libraries.keys() | of_functions.keys()
    unknown = shared.difference(_SAFE, sys.stdlib_module_names, checked, ["__main__"])
    if names := {each for each in unknown if _USERS[each] > 1 and sys.modules.get(each) is not None}:
        yield _describe_unchecked(names, fresh, checked, has_functions=not names.isdisjoint(of_functions))


def _describe_inseparable(packages: Collection[str], fresh: Sequence[str]) -> Iterator[str]:
    for name, difference in _INSEPARABLE.items():
        if name.partition(".")[0] in packages and (name in sys.modules or name in fresh):
            yield (
                f"{name} differs from real processes: {difference}, even with fresh_modules. "
                "If the test depends on that, run it on real time."
            )


def _describe_unchecked(
    names: set[str], fresh: Sequence[str], checked: Sequence[str], *, has_functions: bool
) -> str:
    compiled = set(filter(_has_compiled_modules, names - _SEPARABLE_THOUGH_COMPILED))
    sentences = [f"containers share any global state of {', '.join(sorted(names))}."]
    if separable := names - compiled:
        remedy = "Run them as module:name, and pass" if has_functions else "Pass"
        sentences.append(f"{remedy} {_format_argument(separable.union(fresh))}.")
    if compiled:
        sentences.append(f"Only real time separates the compiled code of {', '.join(sorted(compiled))}.")
    argument = _format_argument((compiled or names).union(checked), "checked_modules")
    sentences.append(f"If sharing is harmless, pass {argument}.")
    return " ".join(sentences)


def _describe_failed_import(
    attempt: ImportAttempt, library: str | None, fresh: Sequence[str]
) -> Iterator[str]:
    error = type(attempt.error).__name__
    problem = f"importing {attempt.application[1]} worked in one container, and raised {error} in another."
    if library is None:
        if attempt.variables == _IMPORTED[attempt.application]:
            yield f"{problem} If it has read what the first left in a library, name that in fresh_modules."
    elif _has_compiled_modules(library):
        yield (
            f"{problem} They share {library}, whose compiled code fresh_modules can't separate. "
            "If its state is the cause, run the test on real time."
        )
    else:
        yield f"{problem} They share {library}. If its state is the cause, pass {_format_argument([*fresh, library])}."


def _format_argument(names: Iterable[str], keyword: str = "fresh_modules") -> str:
    return f"{keyword}={json.dumps(sorted(names))}"


def _is_io_error(error: BaseException | None) -> bool:
    """Libraries wrap such an error in their own."""
    return error is not None and (isinstance(error, OSError) or _is_io_error(error.__context__))


def _find_raising_library(error: BaseException, private: Collection[str]) -> str | None:
    """Returns the shared library that the application's code has called last."""
    library = None
    for frame, _ in traceback.walk_tb(error.__traceback__):
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if package in private or package not in sys.modules:
            library = None
        elif library is None and package != "kube" and package not in sys.stdlib_module_names:
            library = package
    return library


def _has_compiled_modules(package: str) -> bool:
    modules = [each for name, each in tuple(sys.modules.items()) if name.partition(".")[0] == package]
    return any(_get_file(each).endswith(tuple(EXTENSION_SUFFIXES)) for each in modules)


def _get_file(module: object) -> str:
    return (vars(module).get("__file__") or "") if type(module) is ModuleType else ""


def _is_user_module(module: object) -> bool:
    return bool(file := _get_file(module)) and is_user_file(file)


def _find_libraries_of_function(function: object) -> set[str]:
    """Leaves out the user's own packages, which a coroutine function shares by design."""
    module = inspect.getmodule(function.func if isinstance(function, partial) else function)
    names = _find_imports([module] if _is_user_module(module) else [])
    own = {name.partition(".")[0] for name in names if _is_user_module(sys.modules.get(name))}
    return _select_packages(names) - own


def _find_imports(modules: list[Any]) -> set[str]:
    """Reads the source, because an import statement calls no hook if its module is loaded already."""
    names: set[str] = set()
    for module in modules:  # the list grows during the loop
        if file := _get_file(module):
            new = _list_imports(file, module.__package__) - names
            names |= new
            modules.extend(filter(_is_user_module, map(sys.modules.get, new)))
    return names


def _select_packages(names: Collection[str]) -> set[str]:
    packages = {name.partition(".")[0] for name in names}
    members = {name.rpartition(".")[2] for name in names}
    stateless = {library for library, stateful in _STATEFUL_NAMES.items() if stateful.isdisjoint(members)}
    return packages - stateless


@memoize(4096, keep=True)
def _list_imports(file: str, package: str | None) -> frozenset[str]:
    """The result also has ``.NAME`` for each attribute of ``_STATEFUL_NAMES`` that the file uses."""
    names: set[str] = set()
    stateful = {name for each in _STATEFUL_NAMES.values() for name in each}
    # The import has given the warnings about this source already.
    with suppress(OSError, SyntaxError, ValueError, ImportError), warnings.catch_warnings(action="ignore"):
        for node in ast.walk(ast.parse(Path(file).read_bytes())):
            if isinstance(node, ast.Import):
                names.update(each.name for each in node.names)
            elif isinstance(node, ast.ImportFrom):
                parent = resolve_name("." * node.level + (node.module or ""), package)
                names.update([parent], (f"{parent}.{each.name}" for each in node.names))
            elif isinstance(node, ast.Attribute) and node.attr in stateful:
                names.add(f".{node.attr}")
    return frozenset(names)
