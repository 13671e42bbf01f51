"""The strategies of single resources, for tests that need only a part of an API server."""

from kube.api.resources import Resource
from kube.apiserver.registry.pods.strategy import PodStrategy
from kube.apiserver.registry.strategy import RegistryStrategy
from kube.apiserver.registry.table import STRATEGIES


def strategy_of(row: Resource) -> RegistryStrategy:
    if (row.group, row.plural) == ("", "pods"):
        return PodStrategy(row, has_gangs=False)
    return STRATEGIES.get((row.group, row.plural), RegistryStrategy)(row)
