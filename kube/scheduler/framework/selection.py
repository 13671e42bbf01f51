"""Helper classes for running a pod's Filter and Score plugins. Filter plugins are grouped by what their
results depend on.
"""

from collections.abc import Iterable
from typing import Any

import numpy as np

from kube.scheduler.framework.interface import VectorPlugin


class WeightedScorePlugin:
    """A Score plugin with its weight and its normalization, if it has one."""

    def __init__(self, plugin: VectorPlugin, weight: int, normalize: Any) -> None:
        self.plugin = plugin
        self.weight = weight
        self.normalize = normalize
        self.of_zeros = 0 if normalize is None else weight * int(normalize(np.zeros(1, np.int64))[0])
        """The weighted score that each node gets if the plugin returns 0 for all nodes."""


class PodFilterPluginGroups:
    """The Filter plugins for a pod, grouped by what their results depend on."""

    def __init__(
        self, filters: Iterable[VectorPlugin], extensions: Iterable[Any], skipped: frozenset[str]
    ) -> None:
        self.extensions = tuple(each for each in extensions if each.name not in skipped)
        names = self.names = frozenset(each.name for each in self.extensions)
        """The names of the plugins whose result for one node depends on the pods of other nodes."""
        found = self.all = tuple(each for each in filters if each.name not in skipped)
        self.static = tuple(each for each in found if not each.reads_pods and each.name not in names)
        self.by_row = tuple(each for each in found if each.reads_pods and each.name not in names)
        self.by_pods = tuple(each for each in found if each.name in names)
