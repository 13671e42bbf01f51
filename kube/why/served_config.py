"""Reads the scheduler configuration from an API server's /configz, so that scheduling decisions can be replayed."""

from collections.abc import Awaitable, Callable

import msgspec

from kube.apimachinery.config_files import ConfigurationError
from kube.apimachinery.errors import ApiError
from kube.scheduler.config.load import SchedulerConfiguration, load_scheduler_config
from kube.scheduler.plugins.registry import IN_TREE_PLUGINS


async def fetch_scheduler_config(
    read: Callable[[str], Awaitable[bytes]], warn: Callable[[str], object]
) -> SchedulerConfiguration | None:
    """Returns the scheduler configuration from ``/configz``, or None if it is unavailable or equals the
    default. ``read`` is a function that GETs a path from the API server.
    """
    try:
        tree = msgspec.json.decode(await read("/configz"))["componentconfig"]
        own: set[str] = set()
        for profile in tree["profiles"]:
            for plugins in profile["plugins"].values():
                own |= {each["name"] for each in plugins["enabled"]} - IN_TREE_PLUGINS.keys()
                plugins["enabled"] = [each for each in plugins["enabled"] if each["name"] in IN_TREE_PLUGINS]
            profile["pluginConfig"] = [
                each for each in profile["pluginConfig"] if each["name"] in IN_TREE_PLUGINS
            ]
        found = load_scheduler_config(tree)
    except ApiError, ConfigurationError, ValueError, LookupError, TypeError:
        return None  # other API servers lack /configz or serve something else there
    if own:
        warn(
            f"Only the cluster's own program has these plugins, so they are left out: {', '.join(sorted(own))}"
        )
    return found
