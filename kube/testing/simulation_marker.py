"""The part of the pytest plugin that provides the marker ``kube_simulation``.

Each seed is a test of its own, so it has fresh fixtures and can be replayed alone.
"""

import inspect
import shlex
import subprocess
import sys
from collections.abc import Generator
from typing import Any, Final

import pytest

from kube.testing.imports import list_loaded_names
from kube.testing.markers import CLUSTER_MARKERS, MARKER_USED_STASH_KEY, merge_markers
from kube.testing.requirements import follow_marker_rules
from kube.testing.seed_reports import identify_failure, show_each_failure_once, show_notes
lazy from kube.testing.seeded_run import SeededRun

_MARKER: Final = "kube_simulation"
_DEFAULT_SEEDS: Final = 20
_FUNCTION_STASH_KEY: Final = pytest.StashKey[Any]()
_TIMELINE_STASH_KEY: Final = pytest.StashKey[str]()
_NOTES_STASH_KEY: Final = pytest.StashKey[list[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("kube-actors")
    group.addoption(
        "--kube-seeds", type=int, metavar="COUNT", help=f"run each {_MARKER} test with this many seeds"
    )
    group.addoption(
        "--kube-seed", type=int, metavar="SEED", help=f"run each {_MARKER} test with only this seed"
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        f"{_MARKER}(seeds={_DEFAULT_SEEDS}, timeout='1h', start_delay=1, patch=True, fresh_modules=(), "
        "checked_modules=(), **settings): run an async test on virtual time, once for "
        "each seed. Its fixture kube_cluster is a Cluster with these settings",
    )


@pytest.fixture
def kube_seed() -> int:
    """The seed of a test with the marker ``kube_simulation``."""
    pytest.fail(f"The fixture kube_seed needs the marker @pytest.mark.{_MARKER}.", pytrace=False)


def _get_settings(node: pytest.Item) -> dict[str, Any]:
    settings = merge_markers(node, _MARKER)
    for name in sorted(settings.keys() & {"seed", "clock"}):
        pytest.fail(f"{_MARKER} sets {name}= itself. To choose seeds, write seeds=[7].", pytrace=False)
    return settings


def _choose_seeds(config: pytest.Config, seeds: object) -> list[int]:
    if (only := config.getoption("kube_seed")) is not None:
        return [only]
    if (count := config.getoption("kube_seeds")) is not None:
        seeds = count
    chosen = range(seeds) if isinstance(seeds, int) else seeds
    if not (
        isinstance(chosen, range | list | tuple) and chosen and all(isinstance(each, int) for each in chosen)
    ):
        pytest.fail(
            f"seeds must be a count of 1 or more, or a list of whole numbers, not {seeds!r}", pytrace=False
        )
    return list(dict.fromkeys(chosen))


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if metafunc.definition.get_closest_marker(_MARKER) is None:
        return
    if not inspect.iscoroutinefunction(metafunc.function):
        pytest.fail(
            f"{metafunc.definition.name} has the marker {_MARKER}: define it with async def.", pytrace=False
        )
    seeds = _choose_seeds(metafunc.config, _get_settings(metafunc.definition).get("seeds", _DEFAULT_SEEDS))
    # The parameter replaces the fixture kube_cluster, which would start a cluster on another event loop.
    names = ["kube_seed", "kube_cluster"]
    metafunc.fixturenames.extend(name for name in names if name not in metafunc.fixturenames)
    metafunc.parametrize(names, [pytest.param(seed, None, id=f"seed{seed}") for seed in seeds])


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if not isinstance(item, pytest.Function) or item.get_closest_marker(_MARKER) is None:
        return
    if not hasattr(item, "callspec"):
        pytest.fail(
            f"Put the marker {_MARKER} on a plain pytest function, its class or its module.", pytrace=False
        )
    item.stash[_FUNCTION_STASH_KEY] = item.obj  # pytest-asyncio replaces it before the call
    definitions = item._fixtureinfo.name2fixturedefs  # noqa: SLF001  # pytest has no public list of a test's fixtures
    for name in filter(definitions.get, item.fixturenames):
        fixture = definitions[name][-1]
        function = inspect.unwrap(fixture.func)
        is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
        if is_async or "kube_cluster" in fixture.argnames:
            pytest.fail(
                f"The fixture {name} is async or uses kube_cluster, but with {_MARKER} the event loop and the "
                "cluster exist only during the test. Make it a function that the test calls.",
                pytrace=False,
            )


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    __tracebackhide__ = True
    item = pyfuncitem
    if _FUNCTION_STASH_KEY not in item.stash:
        return None
    settings = _get_settings(item)
    settings.pop("seeds", None)
    arguments = {name: item.funcargs[name] for name in item._fixtureinfo.argnames}  # noqa: SLF001  # as in pytest's own hook
    if "kube_cluster" in arguments:
        item.stash[MARKER_USED_STASH_KEY] = True
        of_fixture = merge_markers(item, *CLUSTER_MARKERS)
        settings = {name: of_fixture[name] for name in of_fixture if name not in ("seed", "clock")} | settings
    run = SeededRun(_get_seed(item), is_verbose=item.config.getoption("verbose") > 0, **settings)
    try:
        with follow_marker_rules(item, settings) as rules:
            run.call(item.stash[_FUNCTION_STASH_KEY], arguments, rules)
    except BaseException as error:
        item.stash[_TIMELINE_STASH_KEY] = run.report
        if run.is_invalid and isinstance(error, pytest.skip.Exception | pytest.xfail.Exception):
            raise RuntimeError(f"a container raised {error!r}: skip or xfail in the test itself") from error
        raise
    finally:
        item.stash[_NOTES_STASH_KEY] = run.notes
    return True


def _get_seed(item: Any) -> int:
    return int(item.callspec.params["kube_seed"])


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    result = yield
    if result.when != "call" or _FUNCTION_STASH_KEY not in item.stash:
        return result
    # Further attributes of a report reach the main process of pytest-xdist.
    vars(result)["kube_notes"] = item.stash.get(_NOTES_STASH_KEY, [])
    if not result.failed:
        return result
    if call.excinfo is not None:
        vars(result)["kube_seed"] = _get_seed(item)
        vars(result)["kube_failure"] = identify_failure(item.nodeid, _get_seed(item), call.excinfo.value)
    if item.stash.get(_TIMELINE_STASH_KEY, ""):
        seed = _get_seed(item)
        join = subprocess.list2cmdline if sys.platform == "win32" else shlex.join
        name = item.nodeid.partition("::")[2]
        folder = item.config.invocation_params.dir
        path = item.path.relative_to(folder) if item.path.is_relative_to(folder) else item.path
        command = join(["pytest", f"{path}::{name}", f"--kube-seed={seed}"])
        text = (
            f"{item.stash[_TIMELINE_STASH_KEY]}\n\nReplay it, and add -v for the whole timeline:\n  {command}"
        )
        result.sections.append((f"Timeline of seed {seed}", text))
    return result


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: Any) -> Generator[None]:
    with show_each_failure_once(terminalreporter.stats):
        yield
    show_notes(terminalreporter)


def __dir__() -> list[str]:
    return list_loaded_names(globals())
