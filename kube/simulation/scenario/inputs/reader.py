"""Reads a scenario file, and says where a mistake is and what is allowed instead. Pure."""

from itertools import chain

from kube.apimachinery import config_files
from kube.simulation.scenario.inputs import values
from kube.simulation.scenario.inputs.definition import Scenario


def read(data: bytes, source: str) -> Scenario:
    """Raises ConfigFileError, which calls the file ``source``."""
    scenario = config_files.read(data, source, Scenario, values.decode)
    # Other nodes than those of the groups are known only when the files have been loaded.
    failures = (
        [] if scenario.origin else [each for each in scenario.missing_nodes(()) if "failures" in each[0]]
    )
    for steps, why in chain(scenario.contradictions(), failures):
        raise config_files.fault(data, source, steps, why)
    return scenario
