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
from importlib.util import resolve_name
from pathlib import Path
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any, Final

from kube.base.cache import memoize
from kube.simulation.network.rule_usage import ImportAttempt, RuleUsage
from kube.simulation.patches.libraries import SAFE, SHAREABLE, is_installed, is_separable
from kube.simulation.patches.private_modules import PrivateModules
from kube.simulation.scope import is_user_file

_STATEFUL_NAMES: Final = frozendict(
    {
        "yaml": {
            "add_constructor",
            "add_multi_constructor",
            "add_representer",
            "add_implicit_resolver",
            "YAMLObject",
        },
    }
)
"""These libraries count only if the code uses one of the names, because most programs leave no state in them."""
_SEPARABLE_THOUGH_COMPILED: Final = frozenset({"yaml"})
_INSEPARABLE: Final = frozendict(
    {
        "fcntl": "a container that has ended keeps its file locks",
        "filelock": "a container that has ended keeps its file locks",
        "numpy.random": "containers share its global generator, which does not follow the seed",
        "scipy.stats": "containers share NumPy's global generator, which does not follow the seed",
        "sentry_sdk": "containers share the hooks that it adds to other libraries",
        "sse_starlette": "its streams do not end when their container gets SIGTERM",
    }
)
"""A submodule counts if it is loaded, and a container's code imports its package."""
_IMPORTED: Final[dict[tuple[str, str], Mapping[str, str]]] = {}
"""The environment variables with which each application was last imported successfully."""


class SharedLibraries:
    """Create it once, at the end of a run."""

    def __init__(
        self,
        usage: RuleUsage,
        containers: Collection[PrivateModules],
        fresh: Sequence[str],
        checked: Sequence[str],
    ) -> None:
        self._usage = usage
        self._containers = containers
        self._fresh = fresh
        self._checked = checked
        self._of_functions = Counter(
            name for each in usage.functions for name in _find_libraries_of_function(each)
        )

    def describe_shared_state(self) -> str:
        """Returns a message with remedies if two containers have used one copy of a library that may have state."""
        users = self._of_functions.copy()
        for container in self._containers:
            users.update(name for name, files in container.shared.items() if _may_leave_state(name, files))
        names = {name for name, count in users.items() if count > 1}.difference(
            SAFE, SHAREABLE, self._checked
        )
        if not names:
            return ""
        has_functions = not names.isdisjoint(self._of_functions)
        return _describe_unchecked(names, self._fresh, self._checked, has_functions=has_functions)

    def describe_limits(self) -> Iterator[str]:
        """Yields lines for pytest's summary."""
        attempts = self._usage.attempts
        private = {name for each in self._containers for name in each.packages}
        _IMPORTED.update((each.application, each.variables) for each in attempts if each.error is None)
        for attempt in attempts:
            if attempt.error and not _is_io_error(attempt.error) and attempt.application in _IMPORTED:
                yield from _describe_failed_import(
                    attempt, _find_raising_library(attempt.error, private), self._fresh
                )
        own = [
            module for each in self._containers for module in each.modules.values() if _is_user_module(module)
        ]
        used = _select_packages(_find_imports(own)).union(self._of_functions)
        yield from _describe_inseparable(used.difference(self._checked), {*self._fresh, *private})


def _may_leave_state(library: str, importing_files: Collection[str]) -> bool:
    if library not in _STATEFUL_NAMES:
        return True
    return library in _select_packages(
        {name for file in importing_files for name in _list_imports(file, library)}
    )


def _describe_inseparable(packages: Collection[str], fresh: Collection[str]) -> Iterator[str]:
    for name, difference in _INSEPARABLE.items():
        if name.partition(".")[0] in packages and (name in sys.modules or name in fresh):
            yield (
                f"{name} differs from real processes: {difference}, even with fresh_modules. "
                "If the test depends on that, run it on real time."
            )


def _describe_unchecked(
    names: set[str], fresh: Sequence[str], checked: Sequence[str], *, has_functions: bool
) -> str:
    compiled = {each for each in names - _SEPARABLE_THOUGH_COMPILED if not is_separable(each)}
    sentences = [f"containers share any global state of {', '.join(sorted(names))}."]
    if separable := names - compiled:
        if has_functions:
            sentences.append("Run them as module:name, so that each imports its own copy.")
        if manual := separable & _SEPARABLE_THOUGH_COMPILED:
            sentences.append(f"Pass {_format_argument(manual.union(fresh))}.")
    if compiled:
        sentences.append(f"Only real time separates {', '.join(sorted(compiled))}.")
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
    elif not is_separable(library):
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


def _get_file(module: object) -> str:
    return (vars(module).get("__file__") or "") if type(module) is ModuleType else ""


def _is_user_module(module: object) -> bool:
    return bool(file := _get_file(module)) and is_user_file(file)


def _find_libraries_of_function(function: object) -> set[str]:
    """Leaves out the user's own packages, which a coroutine function shares by design."""
    while isinstance(function, partial):
        function = function.func
    module = inspect.getmodule(function)
    if module is None or not _is_user_module(module):
        return set()
    # The module is often the test's, whose other imports no container uses.
    used = _list_used_names(function, module)
    imports = _parse_imports(_get_file(module), module.__package__)
    names = {name for variable, name in imports if variable in used}
    names |= _find_imports([each for each in map(sys.modules.get, names) if _is_user_module(each)])
    own = {name.partition(".")[0] for name in names if _is_user_module(sys.modules.get(name))}
    return set(filter(is_installed, _select_packages(names) - own - {""}))


def _list_used_names(function: object, module: ModuleType) -> set[str]:
    """Returns the names in a function's code, and in the functions and classes of its module that it refers to."""
    names: set[str] = set()
    pending: list[Any] = [function]
    seen: set[int] = set()
    for each in pending:  # the list grows during the loop, and keeps the IDs unique
        if id(each) in seen:
            continue
        seen.add(id(each))
        if isinstance(each, CodeType):
            names.update(each.co_names, each.co_freevars)
            pending += [*each.co_consts, *map(vars(module).get, each.co_names)]
        elif isinstance(each, FunctionType) and each.__globals__ is vars(module):
            pending.append(each.__code__)
            with suppress(ValueError):  # a variable of the enclosing function has no value yet
                pending += [cell.cell_contents for cell in each.__closure__ or ()]
        elif isinstance(each, FunctionType | staticmethod | classmethod):
            pending.append(getattr(each, "__wrapped__", None))
        elif isinstance(each, MethodType):
            pending += [each.__func__, each.__self__]
        elif isinstance(each, type):
            pending += vars(each).values() if each.__module__ == module.__name__ else ()
        elif type(each).__module__ == module.__name__:
            pending.append(type(each))
    return names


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


def _list_imports(file: str, package: str | None) -> set[str]:
    return {name for _, name in _parse_imports(file, package)}


@memoize(4096, keep=True)
def _parse_imports(file: str, package: str | None) -> frozenset[tuple[str, str]]:
    """Returns pairs of a variable and the module or member that is imported for it. The result also has
    ``(NAME, .NAME)`` for each attribute of ``_STATEFUL_NAMES`` that the file uses.
    """
    names: set[tuple[str, str]] = set()
    stateful = {name for each in _STATEFUL_NAMES.values() for name in each}
    # The import has given the warnings about this source already.
    with suppress(OSError, SyntaxError, ValueError, ImportError), warnings.catch_warnings(action="ignore"):
        for node in ast.walk(ast.parse(Path(file).read_bytes())):
            if isinstance(node, ast.Import):
                names.update((each.asname or each.name.partition(".")[0], each.name) for each in node.names)
            elif isinstance(node, ast.ImportFrom):
                parent = resolve_name("." * node.level + (node.module or ""), package)
                for each in node.names:
                    variable = each.asname or each.name
                    names.update([(variable, parent), (variable, f"{parent}.{each.name}")])
            elif isinstance(node, ast.Attribute) and node.attr in stateful:
                names.add((node.attr, f".{node.attr}"))
    return frozenset(names)
