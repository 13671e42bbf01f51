"""Parses a scenario file. Errors give the location and the allowed values. Does no I/O."""

from itertools import chain

from kube.apimachinery import config_files
from kube.scenarios.inputs import values
from kube.scenarios.inputs.definition import Scenario


def read(data: bytes, source: str) -> Scenario:
    """Parses and validates a scenario. Raises ConfigFileError, with ``source`` as the file name."""
    scenario = config_files.decode_file(data, source, Scenario, values.decode_custom_value)
    # If the scenario starts from a cluster dump, its node selectors are checked later, once the dump's nodes
    # are loaded.
    failures = (
        []
        if scenario.origin
        else [each for each in scenario.find_unmatched_selectors(()) if "failures" in each[0]]
    )
    for steps, why in chain(scenario.find_contradictions(), failures):
        raise config_files.build_error_at_field_path(data, source, steps, why)
    return scenario
