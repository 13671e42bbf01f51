"""A conftest.py that imports this hook runs the asynchronous tests of its folder on uvloop too, where that exists."""

import asyncio
import sys


def pytest_asyncio_loop_factories(config, item):
    factories = {"asyncio": asyncio.new_event_loop}
    if sys.platform != "win32" and _runs_twice(item):
        import uvloop

        factories["uvloop"] = uvloop.new_event_loop
    return factories


def _runs_twice(item):
    """Of the long tests, only those of programs and their Services are worth the time."""
    if "real_node" in item.fixturenames or item.get_closest_marker("kube_simulation"):
        return False
    return not item.get_closest_marker("long") or (
        item.path.parent.name == "programs"
        and item.path.stem not in ("test_hook", "test_hook_limits", "test_libraries")
    )
