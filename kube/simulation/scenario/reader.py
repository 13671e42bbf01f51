"""Reads a scenario file, and says where a mistake is and what is allowed instead. Pure."""

from itertools import chain

from kube.apimachinery import config_files
from kube.simulation.scenario import values
from kube.simulation.scenario.definition import Scenario


def read(data: bytes, source: str) -> Scenario:
    """Raises ConfigFileError, which calls the file ``source``."""
    scenario = config_files.read(data, source, Scenario, values.decode)
    # The nodes of a snapshot are known only when it has been loaded.
    for steps, why in chain(scenario.contradictions(), () if scenario.origin else scenario.missing_nodes(())):
        raise config_files.fault(data, source, steps, why)
    return scenario
