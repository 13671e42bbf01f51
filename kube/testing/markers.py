"""Reads the arguments of the plugin's markers."""

from typing import Any, Final

import pytest

CLUSTER_MARKERS: Final = ("kube_cluster", "kube_server")
"""Two names for one marker, so that it can be named after either fixture."""
MARKER_USED_STASH_KEY: Final = pytest.StashKey[bool]()
"""Is set once a cluster has got the arguments of the test's marker ``kube_cluster``."""


def merge_markers(item: pytest.Item, *names: str) -> dict[str, Any]:
    """Merges the arguments of the markers of a test's module, class and function. The closest one wins."""
    settings: dict[str, Any] = {}
    for marker in reversed([each for each in item.iter_markers() if each.name in names]):
        if marker.args:
            pytest.fail(
                f"{marker.name} takes only keywords, as in nodes=3, not {marker.args[0]!r}", pytrace=False
            )
        settings |= marker.kwargs
    return settings


def uses_cluster(item: pytest.Item) -> bool:
    """Returns whether the test gets a cluster of its own."""
    fixtures = getattr(item, "fixturenames", ())
    return "kube_server" in fixtures or "kube_cluster" in fixtures or "kube_seed" in fixtures
