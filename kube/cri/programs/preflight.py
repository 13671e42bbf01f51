"""Checks that the programs, directories and modules of rules exist, before any pod needs them."""

import os
import re
import subprocess
from collections.abc import Iterable
from itertools import pairwise
from pathlib import Path
from typing import Final

from kube.apimachinery.config_files import ConfigurationError
from kube.base.logging import USER, get_logger
from kube.base.process.interpreter import can_start_python
from kube.cri.interface import RuntimeServiceError
from kube.cri.programs import entry_points
from kube.cri.programs.rule_mounts import find_host_path, list_rule_mounts
from kube.cri.programs.rules import ImageRule, split_app

_SHELL_WORD_PATTERN: Final = re.compile(r"&&?|\|\|?|\S*;|[12&]?>\S*|<|\S*\$\{?[A-Z_]\S*")


def check_rules(rules: Iterable[ImageRule], *, strict: bool = False) -> None:
    """Blocks, and raises a ConfigurationError that names every problem.

    Unless ``strict`` is set, a plain command only gets a warning, because it may be built after the start.
    """
    errors = []
    for rule in rules:
        if word := _find_shell_syntax(rule):
            get_logger(USER).warning(
                f"the rule for {rule.image} runs without a shell, so {word} is a plain argument: "
                "write sh -c '…' for a script, and $(NAME) for a variable of the pod"
            )
        if problem := _find_problem(rule):
            message = f"the rule for {rule.image} can't run: {problem}"
            if strict or rule.app or rule.host_image or rule.directory or rule.venv or rule.mounts:
                errors.append(message)
            else:
                get_logger(USER).warning(message)
    if errors:
        raise ConfigurationError("\n".join(errors))


def _find_shell_syntax(rule: ImageRule) -> str:
    scripts = {word for option, word in pairwise(rule.argv) if re.fullmatch(r"-\w*[ce]", option)}
    return next(
        (each for each in rule.argv if each not in scripts and _SHELL_WORD_PATTERN.fullmatch(each)), ""
    )


def _find_problem(rule: ImageRule) -> str:
    if rule.directory and not Path(rule.directory).is_dir():
        return f"there is no directory {rule.directory}"
    for path, source in rule.mounts.items():
        if not os.path.exists(source):  # noqa: PTH110  # os.path.exists never raises
            return f"there is no {source} to mount at {path}"
    if rule.venv and not Path(entry_points.get_python(rule)).is_file():
        return f"{rule.venv} is not a virtual environment: create it with python -m venv"
    for name in sorted(entry_points.list_references(rule)):
        if (
            name.startswith("POD_PORT")
            and name[-1].isdigit()
            and not entry_points.POD_PORT_PATTERN.fullmatch(name)
        ):
            return f"$({name}) is not a port of the pod: write it like $(POD_PORT_80)"
    return _find_program_problem(rule)


def _find_program_problem(rule: ImageRule) -> str:
    variables = {**entry_points.build_base_environment(rule, os.environ), **rule.environment}
    if rule.app:
        return _find_module_problem(rule, variables)
    if rule.command and not (rule.working_dir and "/" in rule.argv[0]):  # it may be in a volume
        mounts = list_rule_mounts(rule)
        try:
            entry_points.find_executable(
                find_host_path(rule.argv[0], mounts) or rule.argv[0],
                variables,
                rule.directory,
                lambda path: find_host_path(path, mounts) or path,
            )
        except RuntimeServiceError as error:
            return str(error)
    return ""


def _find_module_problem(rule: ImageRule, variables: dict[str, str]) -> str:
    if not can_start_python():
        return "a packaged application can't start Python: use a coroutine function or a command"
    if rule.working_dir or rule.mounts:  # the module may exist only in the pod
        return ""
    command = (
        entry_points.get_python(rule),
        entry_points.BOOTSTRAP_SCRIPT,
        "--check",
        split_app(rule.app)[0],
    )
    try:
        done = subprocess.run(  # noqa: S603  # the user configured this program
            command,
            env=variables | entry_points.build_import_path_variable(),
            cwd=rule.directory or None,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )
    except (OSError, ValueError) as error:
        return str(error)
    if not done.returncode:
        return ""
    return done.stderr.decode(errors="replace").strip() or f"{command[0]} exited with {done.returncode}"
