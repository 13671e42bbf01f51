"""Decides which rules need containers. A cluster without a named runtime chooses ``process`` for them."""

import os
from contextlib import suppress
from typing import Final

from kube.cri.interface import RuntimeServiceError
from kube.cri.programs import entry_points
from kube.cri.programs.processes.hook_setup import is_python_command
from kube.cri.programs.references import HOST
from kube.cri.programs.rule_mounts import find_host_path, list_rule_mounts
from kube.cri.programs.rules import ImageRule

WITHOUT_ISOLATION: Final = (
    '--runtime simulated, or runtime="simulated" in Python, runs the programs without isolation'
)


def needs_container(rule: ImageRule) -> bool:
    """Returns whether a rule can start a program that the Python hook does not cover. Reads the program's file."""
    if rule.host_image:
        return True
    command = [rule.image.removeprefix(HOST)] if rule.image.startswith(HOST) else rule.argv
    if not command:
        return False
    variables = {**entry_points.build_base_environment(rule, os.environ), **rule.environment}
    program = find_host_path(command[0], list_rule_mounts(rule)) or command[0]
    with suppress(RuntimeServiceError):  # a program that is not built yet is judged by its name
        program = entry_points.find_executable(program, variables, rule.directory)
    return not is_python_command([program, *command[1:]])
