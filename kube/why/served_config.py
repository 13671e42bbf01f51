"""Reads the scheduler's configuration from an API server's /configz, so that its decisions can be repeated."""

from collections.abc import Awaitable, Callable

import msgspec

from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.scheduler.config.load import SchedulerConfiguration, load
from kube.scheduler.plugins.registry import IN_TREE


async def served_scheduler_config(
    read: Callable[[str], Awaitable[bytes]], warn: Callable[[str], object]
) -> SchedulerConfiguration | None:
    """Return None if the configuration is the default or is not published. ``read`` gets a path of the server."""
    try:
        tree = msgspec.json.decode(await read("/configz"))["componentconfig"]
        own: set[str] = set()
        for profile in tree["profiles"]:
            for plugins in profile["plugins"].values():
                own |= {each["name"] for each in plugins["enabled"]} - IN_TREE.keys()
                plugins["enabled"] = [each for each in plugins["enabled"] if each["name"] in IN_TREE]
            profile["pluginConfig"] = [each for each in profile["pluginConfig"] if each["name"] in IN_TREE]
        found = load(tree)
    except (ApiError, ConfigurationError, ValueError, LookupError, TypeError):
        return None  # other API servers have no such page, or another one
    if own:
        warn(
            f"Only the cluster's own program has these plugins, so they are left out: {', '.join(sorted(own))}"
        )
    return found
